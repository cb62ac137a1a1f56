"""One run of a liveness check, and the test of whether it ends in a fair cycle.

Every counterexample is validated here, whether it comes from the graph, a random run, the shrinker
or a trace. So each depends only on its own steps. A replay checks again that the cycle closes, is
fair and never reaches the goal. If it no longer closes, the run continues fairly, in case it closes
elsewhere. A cycle that closes only modulo a view is reported after the protocol has gone round it
`ROUNDS` (32) more times without starving a message. `call_cycles.py` checks a cycle that closes
only up to the numbers of calls.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable
from typing import NamedTuple

from happysim.content.prng import Random
from happysim.model.choice import REPAIRS, Choice, Kind
from happysim.search.liveness.call_cycles import CallCycles
from happysim.search.liveness.graph import ASKED, HELD, HOT, OWED, FairnessObligations
from happysim.search.liveness.product_space import Offer, ProductSpace, State
from happysim.spec.continuation_rule import ruled_out_text
from happysim.spec.liveness.stall import Stall

# A cycle that closes only modulo a view is accepted after this many repetitions.
ROUNDS = 32
# The number of fair steps for which a hot run is extended, to see if it reaches the goal.
HOT_STEPS = 1000
# One in this many of them takes the step that has been owed longest. The others prefer messages.
_FAIR_EVERY = 16

# A run is abandoned after it returns to a good state this often with no bad state in between.
_RETURNS = 4


class Lasso(NamedTuple):
    """A liveness counterexample: a `schedule` whose last `cycle` steps can repeat forever.

    If `hot` is not 0, there is no cycle, but the goal stayed unmet for that many more fair steps.
    If those were timed, `stall` describes them.
    """

    schedule: tuple[Choice, ...]
    reason: str
    cycle: int
    hot: int = 0
    stall: Stall | None = None


class Walk:
    """One run of a liveness check, which grows step by step and detects fair cycles.

    `offers` has the enabled steps of each of its `states`.
    """

    def __init__(self, space: ProductSpace, first: State) -> None:
        self.space = space
        self.states: list[State] = []
        self.offers: list[list[Offer]] = []
        self.taken: list[Offer] = []
        # The index of the state since which the run waits, and the indexes of each key since then.
        self.since: int | None = None
        self._places: dict[Hashable, list[int]] = {}
        self._keys: list[Hashable] = []
        # The same up to the numbers of calls, if nodes make any.
        self._renamed_places: dict[Hashable, list[int]] = {}
        self._renamed_keys: list[Hashable] = []
        # The last state in which the property was false, or -1.
        self._last_bad = -1
        self._arrive(first, space.asks_at_start)

    @property
    def schedule(self) -> tuple[Choice, ...]:
        return tuple(offer.choice for offer in self.taken)

    def take(self, offer: Offer) -> bool:
        """Take the step `offer`, and return whether it was taken.

        It is not if it is a timer that must wait for messages, raises, or leaves the bounds.
        """
        if offer.is_held or offer.raised is not None:
            return False
        after = self.space.take(self.states[-1], offer)
        if after is not None:
            self.taken.append(offer)
            self._arrive(after, self.space.asks_at_start and offer.choice.is_fault)
        return after is not None

    def raising(self) -> Offer | None:
        """Return an enabled step whose handler raises, or None."""
        offers = (each for each in self.offers[-1] if not each.is_held)
        return next((each for each in offers if each.raised is not None), None)

    def choose(self, choice: Choice | str) -> bool:
        """Take `choice` if possible, and return whether it was taken."""
        offer = self.space.offer_of(self.states[-1], choice, self.offers[-1])
        return offer is not None and self.take(offer)

    def take_like(self, other: Offer, key: Hashable) -> bool:
        """Take a step with the fairness label of `other` to a state whose `cycle_key` is `key`.

        Return False if there is none.
        """
        label = self.space.variant(other)
        for offer in self.offers[-1]:
            if self.space.variant(offer) == label and offer.raised is None:
                after = self.space.take(self.states[-1], offer)
                if after is not None and self.space.cycle_key(after) == key:
                    return self.take(offer)
        return False

    def lasso(self, cycle: int) -> Lasso | None:
        """Return the run as a lasso if its last `cycle` steps are a fair cycle without the goal."""
        begin = len(self.taken) - cycle
        if self.space.is_synchronous and self.needs_timing(cycle):
            return None
        if not self._closes(begin, self._keys):
            return self._lasso_of_calls(cycle)
        starved, reset_timers = self._starved(begin), self._timer_resets(begin)
        if starved - reset_timers.keys() or (cycle and not self._can_repeat(begin)):
            return None
        reset_texts = [
            self._reset_text(timer, step)
            for timer, step in reset_timers.items()
            if timer in starved
        ]
        return Lasso(
            self.schedule, "; ".join([self._reason(cycle), *dict.fromkeys(reset_texts)]), cycle
        )

    @property
    def _call_cycles(self) -> CallCycles | None:
        return None if self.space.calls is None else CallCycles(self.space)

    def _lasso_of_calls(self, cycle: int) -> Lasso | None:
        """Like `lasso`, for a cycle whose calls have new numbers in each round."""
        begin = len(self.taken) - cycle
        cycles = self._call_cycles
        if cycles is None or not self._closes(begin, self._renamed_keys):
            return None
        if not cycles.can_repeat(self.states[begin:], self.taken[begin:]):
            return None
        return Lasso(self.schedule, self._reason(cycle), cycle)

    def renames_calls(self, cycle: int) -> bool:
        """Return whether the lasso with the last `cycle` steps closes only up to call numbers."""
        return cycle <= len(self.taken) and self._keys[-1] != self._keys[-1 - cycle]

    def needs_timing(self, cycle: int) -> bool:
        """Return whether the last `cycle` steps have a timer or a fault.

        Such a cycle may be impossible once faults have stopped and timers keep their delays.
        """
        choices = self.schedule[len(self.taken) - cycle :]
        return any(each.kind is Kind.FIRE or each.is_fault for each in choices)

    def stuttering_step(self, cycle: int) -> Choice | None:
        """Return one of the last `cycle` steps that changes nothing, if its action starves."""
        begin = len(self.taken) - cycle
        starved = self._starved(begin) if self._closes(begin, self._keys) else ()
        actions = (offer.choice for offer in self.taken[begin:] if offer.choice.kind is Kind.ACT)
        return next((each for each in actions if self.space.labels.of(each) in starved), None)

    def _closes(self, begin: int, keys: list[Hashable]) -> bool:
        """Return whether the steps from `begin` on form a cycle of `keys` without the goal."""
        if self.since is None or not self.since <= begin <= self._last_bad:
            return False
        return keys[begin] == keys[-1]

    def _starved(self, begin: int) -> set[int]:
        obligations = FairnessObligations(self.space.labels.flags)
        obligations.taken.update(offer.label for offer in self.taken[begin:])
        for offers in self.offers[begin:]:
            obligations.visit([(HELD if offer.is_held else 0, offer.label) for offer in offers])
        return obligations.starved()

    def closed(self) -> Lasso | None:
        """Return the run as a lasso if it now ends in a fair cycle without the goal, else None.

        Only the shortest few cycles through the last state, and the longest, are tried.
        """
        if self.since is None:
            return None
        places = self._places[self._keys[-1]]
        renamed = self._renamed_places.get(self._renamed_keys[-1], [])
        begins = dict.fromkeys([*reversed(places[-4:]), places[0]])
        begins |= dict.fromkeys([*reversed(renamed[-4:]), *renamed[:1]])
        return next(filter(None, (self.lasso(len(self.taken) - at) for at in begins)), None)

    def along(self, schedule: Iterable[Choice | str]) -> Lasso | None:
        """Follow `schedule`, skipping disabled choices, until a fair cycle violates the property.

        Return that lasso, or None if the schedule ends first.
        """
        found = (self.closed() for choice in schedule if self.follow(choice))
        return self.closed() or next(filter(None, found), None)

    def follow(self, choice: Choice | str) -> bool:
        """Like `choose`. If an earlier call is left out, that of `choice` has another number."""
        if self.choose(choice):
            return True
        cycles = self._call_cycles
        parsed = choice if isinstance(choice, Choice) else Choice.parse(choice)
        if cycles is None or parsed is None:
            return False
        offer = cycles.renumbered(parsed, self.offers[-1])
        return offer is not None and self.take(offer)

    def continue_fairly(self, steps: int) -> Lasso | None:
        """While the goal is unmet, take up to `steps` fair steps, and return a lasso if one closes.

        If the goal is still unmet after them, return the run without those steps and without a
        cycle, with their number in `hot`. Otherwise return None.
        """
        flags, random = self.space.labels.flags, Random(0, "draws")
        stem = self.schedule
        unmet_reason = self.space.unmet_reason(self.states[-1])
        owed_since = dict[int, int]()
        # An "eventually always" property gets as many steps again in which to become false.
        for step in range(2 * steps if self.space.stays else steps):
            if self.since is None or self.states[-1].wrong is not None or self._has_settled():
                return None
            if found := self.closed():
                return found
            if step >= steps and self._last_bad == len(self.taken):
                break
            owed = [each for each in self.offers[-1] if flags[each.label] & OWED]
            due = [each for each in owed if not each.is_held]
            if not due:
                return None
            # Break ties at random. In a fixed order, competing nodes could stay tied forever.
            random.shuffle(due)
            offer = min(due, key=lambda each: owed_since.setdefault(each.label, step))
            if step % _FAIR_EVERY:
                offer = next((each for each in due if each.choice.kind is Kind.DELIVER), due[0])
            if not self.take(offer):
                return None
            del owed_since[offer.label]
        if self.since is None or self._last_bad < len(self.taken) or self.space.is_synchronous:
            return None
        why = f"still violated after {steps:,} more fair steps, but no cycle proves it"
        return Lasso(stem, f"{unmet_reason or self.space.unmet_text}; {why}", 0, steps)

    def _has_settled(self) -> bool:
        """Return whether the run keeps returning to this state without the property being false."""
        places = self._places[self._keys[-1]]
        return len(places) > _RETURNS and places[-_RETURNS] > self._last_bad

    def _arrive(self, state: State, is_asked: bool) -> None:
        marks, at, key = self.space.marks(state), len(self.states), None
        if marks & HOT and not (self.space.stays and marks & ASKED):
            self._last_bad = at
        if not marks & HOT:
            self.since = None
        elif self.since is None and (is_asked or marks & ASKED):
            self.since, self._places = at, {}
            self._renamed_places = {}
        if self.since is not None:
            key = self.space.cycle_key(state)
            self._places.setdefault(key, []).append(at)
        renamed_key = None
        if self.since is not None and self._call_cycles is not None:
            renamed_key = self._call_cycles.cycle_key(state)
            self._renamed_places.setdefault(renamed_key, []).append(at)
        self._keys.append(key)
        self._renamed_keys.append(renamed_key)
        self.states.append(state)
        self.offers.append(self.space.offers(state))

    def _can_repeat(self, begin: int) -> bool:
        """Return whether the steps from index `begin` on can repeat forever.

        Their first and last state must have the same `cycle_key`, which need not make them equal.
        """
        space = self.space
        if space.view:
            return self._repeats(begin)
        if space.identity(self.states[begin]) == space.identity(self.states[-1]):
            return True
        if any(offer.choice.is_fault for offer in self.taken[begin:]):
            return False
        if space.is_monitor:
            return self._repeats(begin)  # A monitor's reads are not known.
        reads = (read for state in self.states[begin:] for read in space.good(state.world).reads)
        return all(read[1] not in ("inbox", "all") for read in reads)

    def _repeats(self, begin: int) -> bool:
        """Return whether the steps from index `begin` on can be taken `ROUNDS` more times, fairly.

        It is unfair if a fair step, such as one message's delivery, stays enabled but is not taken.
        """
        space = self.space.unbounded()
        again = Walk(space, self.states[-1])
        steps = [*zip(self.taken[begin:], self._keys[begin + 1 :], strict=True)] * ROUNDS
        if not all(again.take_like(offer, key) for offer, key in steps):
            return False
        owed = [{*filter(None, map(self._owed, offers))} for offers in again.offers]
        timers = [timer for offer in again.taken for timer in offer.reset_timers]
        reset_timers = {(space.labels.of(timer), timer.what) for timer in timers}
        return set.intersection(*owed) <= {*map(self._owed, again.taken), *reset_timers}

    def _timer_resets(self, begin: int) -> dict[int, int]:
        """Map the label of each timer reset after state `begin` to a step that resets it."""
        steps = enumerate(self.taken[begin:], begin + 1)
        return {
            self.space.labels.of(timer): at for at, offer in steps for timer in offer.reset_timers
        }

    def _reset_text(self, timer: int, step: int) -> str:
        label = self.space.labels.values[timer]
        name = self.space.labels.name_of(timer)
        return (
            f"step {step} resets the timer `{name}` of {label.node}, so it need not fire"
            + self.space.unless_fair("strongly_fair", name)
        )

    def _owed(self, offer: Offer) -> tuple[int, str] | None:
        """Return the fairness label and the exact message, timer or action of the step `offer`.

        Return None if no fairness applies to it.
        """
        labels, choice = self.space.labels, offer.choice
        is_exact = self.space.tracks_fresh or choice.kind is Kind.ACT
        label = offer.label if is_exact else labels.of(choice, offer.move)
        if labels.values[offer.label].aliases:
            label = labels.without_resets(offer.label)
        is_owed = labels.flags[label] & OWED and not (offer.is_held or choice.is_fault)
        return (label, choice.what) if is_owed else None

    def _reason(self, cycle: int) -> str:
        last, space = len(self.taken), self.space
        message = space.unmet_reason(self.states[self._last_bad])
        parts = [space.never_met_text(message, self.since)]
        if space.stays and cycle:
            unmet = message or space.unmet_text
            parts = [f"{unmet}: false after step {self._last_bad}, in every round"]
        steps = f"steps {last - cycle + 1} to {last}" if cycle > 1 else f"step {last}"
        if cycle:
            parts.append(f"{steps} can repeat for ever")
        else:
            cause = "no message, timer or action is left that has to happen"
            parts.append(f"the run can stop here, because {cause}")
        if self.renames_calls(cycle):
            parts[-1] += ", with new numbers for the calls"
        elif space.identity(self.states[-1]) != space.identity(self.states[last - cycle]):
            parts[-1] += ", modulo the view" if space.view else ", while messages pile up"
            if space.view or space.is_monitor:
                parts[-1] += f" (checked for {ROUNDS} more rounds)"
        for offer in self.offers[-1]:
            if not self._stays(offer.label, offer.is_held, last - cycle):
                continue
            if offer.is_held:
                parts.append(f"`{offer.choice}` is patient, and messages never stop arriving")
            elif offer.choice.kind in REPAIRS and not offer.choice.crashing:
                word = offer.choice.kind.value
                parts.append(f"no {word} has to happen{space.unless_fair('weakly_fair', word)}")
        parts.append(ruled_out_text(space.ruled_out(self.states[-1])))
        return "; ".join(dict.fromkeys(filter(None, parts)))

    def _stays(self, label: int, is_held: bool, begin: int) -> bool:
        """Return whether every state from index `begin` on has a step with the fairness `label`.

        The step must be a timer that waits for messages if `is_held`, and otherwise must not be.
        """
        return all(
            any((each.label, each.is_held) == (label, is_held) for each in offers)
            for offers in self.offers[begin:]
        )
