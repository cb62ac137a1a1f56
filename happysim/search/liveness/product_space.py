"""The product state space of one property: a world plus the extra state that the check needs.

The extra state is that of a monitor and, on a duplicating network, the set of messages that have
not arrived since they were last sent. Fairness applies only to those. Every message stays in flight
on such a network, so fairness for all of them would hide a protocol's missing retries.
An ignored delivery only takes its message out of that set, so a duplicate may still arrive. But
ignored duplicates cannot postpone a timer forever, even if their handler resets it.

"Eventually always" is reduced to weak fairness. Every state is hot, and each one in which the
function is true is `ASKED` and offers a step that no run can take. So a fair run cannot stay in
such states forever, and any fair run is a counterexample.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Hashable
from copy import copy
from functools import partial
from typing import NamedTuple

from happysim.content.freeze import freeze
from happysim.errors import NoClock
from happysim.model.choice import Choice, Kind
from happysim.model.faults import unlimited
from happysim.sandbox.panics import exception_or_panic
from happysim.sandbox.rejecting_sandbox import without_randomness
from happysim.search.liveness.graph import ASKED, HOT, OWED, PATIENT, STRONG, Graph
from happysim.search.liveness.labels import Labels
from happysim.search.liveness.monitor_state import MonitorState
from happysim.search.liveness.piled_messages import can_pile_up, key_without_piles
from happysim.search.liveness.renamed_calls import RenamedCalls
from happysim.search.property_checker import RULED_OUT, bound
from happysim.search.run_checker import moves_a_process
from happysim.spec.constraint import combined, parts_of
from happysim.spec.continuation_rule import ContinuationRule
from happysim.spec.liveness.unanswered import Watch, may_call_unrecorded
from happysim.spec.memoization.memoized_property import MemoizedProperty
from happysim.spec.property import Property, PropertyError, Sort
from happysim.spec.suite import advice
from happysim.worlds.step_lookup import find
from happysim.worlds.tables.rows import Move, is_ignored
from happysim.worlds.tables.tables import Tables
from happysim.worlds.world import World


class State(NamedTuple):
    """A world, together with the monitor's state (`memory`) if the property is a monitor.

    On a duplicating network, `fresh` has the messages that have not arrived since they were last
    sent. Fairness applies only to these.
    """

    world: World
    memory: MonitorState | Watch | None
    fresh: frozenset[int]

    @property
    def wrong(self) -> str | None:
        """The monitor's message if the last step violated it, or None."""
        return None if self.memory is None else self.memory.wrong


class Offer(NamedTuple):
    """An enabled step, as in `World.enabled`, with its fairness label.

    `reset_timers` has the timers that the step resets, which satisfies their fairness. `is_held`
    marks a timer that must wait for messages because of a `patient` rule.
    """

    choice: Choice
    slot: int
    move: Move | int
    label: int
    reset_timers: tuple[Choice, ...]
    is_held: bool = False

    @property
    def raised(self) -> str | None:
        raised = self.move.raised if isinstance(self.move, Move) else None
        return None if raised is None else raised.reason


class ProductSpace:
    """The states and fairness-labelled steps for checking one liveness property or monitor.

    Use it only inside `Tables.using_up(True)`, where delivering an ignored message is a step.
    """

    def __init__(
        self,
        prop: Property,
        tables: Tables,
        within: Callable[[World], bool] | None,
        history: bool,
        graph: Graph | None = None,
    ) -> None:
        self.prop, self.tables, self.history = prop, tables, history
        tables.include_all_crashes()
        self.labels, self.view = Labels(tables, prop, graph), prop.liveness.view
        self.is_monitor = prop.sort is Sort.MONITOR
        is_fair = prop.is_of_liveness or bool(prop.liveness.rules)
        self._keeps_messages = tables.network.kind == "duplicating"
        self.tracks_fresh = self._keeps_messages and is_fair
        awaits = any(rule.awaits for rule in prop.liveness.rules)
        self.looks_into_queues = tables.network.kind == "ordered" and awaits
        self.has_piles = can_pile_up(tables) and self.view is None
        # Whether the goal must be reached from the initial state, and again after each fault.
        self.asks_at_start = not self.is_monitor and prop.liveness.when is None
        self.stays, self.is_synchronous = prop.liveness.stays, prop.liveness.is_synchronous
        self.is_constrained, self.holds_timers = within is not None, prop.liveness.has_patience
        self.ends_when_good = self.asks_at_start and not self.stays and not any(tables.budgets)
        # Each of these predicates returns None for true.
        self.inside = MemoizedProperty("within", bound(within or (lambda world: True)))
        self.rule = ContinuationRule(tables, parts_of(within)[1])
        # A step that cannot happen must not keep a fair run from stopping or from repeating.
        self._omits_steps = is_fair and self.rule.assumption is not None
        self.good = MemoizedProperty(prop.name, partial(prop.ask, prop.function), prop.function)
        self.asks = MemoizedProperty(
            f"{prop.name} (when)", partial(prop.ask, self._when), self._when
        )
        # The flags of all states so far, as evidence that the property had something to check.
        self.seen_marks = 0
        self.oldest_wait: MemoizedProperty | None = None
        self._watch: Watch | None = None
        if (unanswered := prop.liveness.unanswered) is not None:
            kinds = [later.kind for node in tables.nodes for later in node.versions]
            if any(map(may_call_unrecorded, kinds)):
                self._watch = Watch(unanswered)
            else:
                self.oldest_wait = MemoizedProperty(f"{prop.name} (wait)", unanswered.oldest)
        # A view says itself which states are equal, and `by_rank` renames calls too.
        self.calls: RenamedCalls | None = None
        if tables.has_waiting_handlers and self.view is None and prop.is_of_liveness:
            self.calls = RenamedCalls(tables)

    def unless_fair(self, rule: str, name: str) -> str:
        """Return a clause that advises the fairness `rule` for the step `name` to the user."""
        return advice(self.prop.scenario, f", unless fair={rule}({name!r})")

    @property
    def is_of_worlds(self) -> bool:
        """True if a state is only a world, as the native explorer needs.

        Then there is no monitor, view, assumption or record of undelivered messages, and the
        enabled steps alone decide which timers must wait.
        """
        if self._omits_steps or self._watch is not None:
            return False
        return not (self.is_monitor or self.tracks_fresh or self.view or self.looks_into_queues)

    @property
    def unmet_text(self) -> str:
        """What to say of a violation if the property gives no message."""
        if self.stays:
            return "it does not stay true"
        return "hot" if self.is_monitor else "liveness violated"

    def never_met_text(self, message: str | None, since: int | None = None) -> str:
        """Say that a run misses the goal for ever, from step `since` on if that is given.

        `message` is the property's own, if it gives one.
        """
        text = message or self.unmet_text
        if not (message or self.stays or self.is_monitor):
            text += ": the goal is never reached"
        return f"{text}, from step {since} on" if since else text

    def unbounded(self) -> ProductSpace:
        """Return a copy of this space, with the same labels, that only `assuming` constrains."""
        other, assumption = copy(self), combined(None, self.rule.assumption)
        check = bound(assumption) if assumption else lambda world: None
        other.inside = MemoizedProperty("within", check)
        other.is_constrained = assumption is not None
        return other

    def first(self, world: World) -> State:
        """Return the state in which a run from `world` begins."""
        if not self.history:
            world = World(self.tables, world.cells, world.ledger, -1)
        memory: MonitorState | Watch | None = None
        fresh = set[int]()
        if self._watch is not None:
            memory = self._watch.after(world, ())
        if self.is_monitor:
            memory = MonitorState(self.prop, self.prop.function()).after(world, self.tables.names)
        if self.tracks_fresh:
            fresh.update(*(world.read(("inbox", slot)) for slot in range(len(world.cells))))
        return State(world, memory, frozenset(fresh))

    def offers(self, state: State) -> list[Offer]:
        """Return the enabled steps of `state`, in the order of `World.enabled`."""
        offers = [self._labelled(state, *step) for step in state.world.enabled()]
        if self._omits_steps:
            offers = [offer for offer in offers if not self._is_ruled_out(state, offer)]
        for at, offer in enumerate(offers):
            if self._must_wait(state, offer, offers):
                offers[at] = offer._replace(is_held=True)
        return offers if self.view is None else self._least_first(offers)

    def ruled_out(self, state: State) -> list[Choice]:
        """Return the steps that would have to happen in `state` but for the assumption."""
        if not self._omits_steps:
            return []
        offers = [self._labelled(state, *step) for step in state.world.enabled()]
        owed = [offer for offer in offers if self.labels.flags[offer.label] & OWED]
        return [offer.choice for offer in owed if self._is_ruled_out(state, offer)]

    def _is_ruled_out(self, state: State, offer: Offer) -> bool:
        if offer.raised is not None:
            return False
        # Unlike `rule.allows`, this notices a hidden crash; see `constrained_crashes.py`.
        return self.inside(self._world_after(state, offer)).wrong == RULED_OUT

    def _world_after(self, state: State, offer: Offer) -> World:
        if self._keeps_messages and is_ignored(offer.move):
            return state.world
        return state.world.take(offer.choice, offer.slot, offer.move)

    def offer_of(self, state: State, choice: Choice | str, offers: list[Offer]) -> Offer | None:
        """Return the step `choice` if it is possible in `state`. Its `offers` set its fairness."""
        found = find(state.world, choice)
        if found is None:
            return None
        offer = self._labelled(state, *found)
        offer = offer._replace(is_held=self._must_wait(state, offer, offers))
        return offer if self.view is None else self._least_first([*offers, offer])[-1]

    def _labelled(self, state: State, choice: Choice, slot: int, move: Move | int) -> Offer:
        labels = self.labels
        cell = state.world.cells[slot]
        is_copy = (
            self.tracks_fresh
            and choice.kind is Kind.DELIVER
            and self._message(choice) not in state.fresh
        )
        reset_timers: tuple[Choice, ...] = ()
        if isinstance(move, Move) and not (is_copy and move.is_ignored):
            reset_timers = labels.reset_timers(slot, cell, move)
        label = labels.of_move(
            slot, cell, choice, move, is_copy or labels.stutters(slot, cell, move)
        )
        return Offer(choice, slot, move, label, reset_timers)

    def _must_wait(self, state: State, offer: Offer, offers: list[Offer]) -> bool:
        """Return whether `offer` is a `patient` timer that waits for a message among `offers`."""
        if not self.labels.flags[offer.label] & PATIENT:
            return False
        if any(self.labels.waits_for(offer.label, other.label) for other in offers):
            return True
        return self.looks_into_queues and self._answer_is_queued(state.world, offer, offers)

    def variant(self, offer: Offer) -> int:
        """Return the fairness label of the step `offer`, extended by the timers that it resets."""
        return self.labels.variant(offer.label, offer.reset_timers)

    def take(self, state: State, offer: Offer) -> State | None:
        """Return the state after the step `offer`, or None if that violates the state constraint.

        The step's handler must not raise.
        """
        _, memory, fresh = state
        choice = offer.choice
        world = self._world_after(state, offer)
        if not self.is_inside(world):
            return None
        if memory is not None and (moves_a_process(choice) or self._watch is not None):
            memory = memory.after(world, [choice.node])
        if self.tracks_fresh:
            if choice.kind in (Kind.DELIVER, Kind.DROP):
                fresh = fresh - {self._message(choice)}
            fresh = fresh.union(self._sent(offer.move))
        return State(world, memory, fresh)

    def is_inside(self, world: World) -> bool:
        return self.inside(world).wrong is None

    def unmet_reason(self, state: State) -> str | None:
        """Return None if the goal holds in `state`, and otherwise the property's message or ""."""
        memory = state.memory
        if isinstance(memory, Watch):
            return None if memory.has_begun_again and self._must_go_on(state) else memory.text
        return self.good(state.world).wrong if memory is None else memory.hot

    def _must_go_on(self, state: State) -> bool:
        """Return whether a fair run cannot stop in `state`."""
        _ = state.world.in_flight  # This raises for a state that was made without its messages.
        try:
            labels = [self._labelled(state, *step).label for step in state.world.enabled()]
        except NoClock:  # A handler tried to read its clock, so there is a step.
            return True
        return any(self.labels.flags[label] & OWED for label in labels)

    def marks(self, state: State) -> int:
        """Return the flags of `state`: `HOT` if the goal is unmet, `ASKED` if a wait begins there.

        For "eventually always", every state is `HOT`, and `ASKED` means that the function is true.
        """
        is_hot = self.unmet_reason(state) is not None
        if self.stays:
            return HOT if is_hot else HOT | ASKED
        asks = is_hot if self.is_monitor else self.asks(state.world).wrong is None
        return self.noted_marks(is_hot, asks)

    def noted_marks(self, is_hot: bool, asks: bool) -> int:
        """Return the flags of a state with these answers, and add them to `seen_marks`."""
        marks = (HOT if is_hot else 0) | (ASKED if asks else 0)
        self.seen_marks |= marks
        return marks

    def identity(self, state: State) -> Hashable:
        """Return a key that is equal for equal states."""
        return state.world.numbers, state.memory and state.memory.content, state.fresh

    def key(self, state: State) -> Hashable:
        """Return the key by which the search merges states: all of `state`, or the user's `view`.

        A view never hides the fault budgets, the partition, or whether the goal is met or required.
        """
        if self.view is None:
            return self.identity(state)
        world = state.world
        try:
            seen = without_randomness(self.view)(world)
        except (exception_or_panic(), SystemExit) as error:
            raise PropertyError(
                f"the view of {self.prop.name} raised {type(error).__name__}: {error}"
            ) from error
        try:
            hash(seen)
        except TypeError:
            seen = freeze(seen, f"the view of {self.prop.name}")
        owed = sorted(offer.label for offer in self.offers(state)) if self.tracks_fresh else ()
        memory = state.memory and state.memory.content
        return seen, world.ledger, world.history_number, memory, self.marks(state), *owed

    def cycle_key(self, state: State) -> Hashable:
        """Return the key by which a run notices that it has returned to `state`.

        It ignores how many copies of a message wait for a crashed or partitioned node.
        """
        if not self.has_piles:
            return self.key(state)
        return key_without_piles(state.world), state.memory and state.memory.content

    def _when(self, world: World) -> bool:
        when = self.prop.liveness.when
        said = when is not None and when(world)
        if not isinstance(said, bool):
            raise PropertyError(
                f"property {self.prop.name}: when returned {said!r:.60}; return True or False"
            )
        return said

    def _answer_is_queued(self, world: World, timer: Offer, offers: list[Offer]) -> bool:
        """Return whether a message that must arrive before `timer` fires is queued for its node.

        Only links with a fair delivery among the enabled steps `offers` count.
        """
        links = {
            offer.choice.source
            for offer in offers
            if offer.slot == timer.slot
            and offer.choice.kind is Kind.DELIVER
            and self.labels.flags[offer.label] & OWED
        }
        queued = (text for source, text in world.arriving(timer.choice.node) if source in links)
        return any(self.labels.awaits(timer.label, text) for text in queued)

    def _least_first(self, offers: list[Offer]) -> list[Offer]:
        """Return `offers`, with weak fairness only for the least message of each fairness label.

        Messages are ordered by the numbers in them. Otherwise deliveries of newer messages could
        hide that one starves. No fair run is lost: if the least is never delivered, it eventually
        stays the same, unless messages are dropped infinitely often.
        """
        faults = self.tables.faults
        outages = faults.crashes, faults.fills, faults.partitions, faults.cuts
        if self.tables.loses_in_outages and unlimited in outages:
            return offers
        texts: dict[int, set[str]] = {}
        for offer in offers:
            if faults.drops == unlimited and faults.may_drop(
                offer.choice.source, offer.choice.node
            ):
                continue
            if offer.choice.kind is Kind.DELIVER and not self.labels.flags[offer.label] & STRONG:
                texts.setdefault(offer.label, set()).add(offer.choice.what)
        least = {label: min(some, key=_by_size) for label, some in texts.items() if len(some) > 1}
        return [
            offer
            if least.get(offer.label) in (None, offer.choice.what)
            else offer._replace(label=self.labels.of(offer.choice, offer.move, is_optional=True))
            for offer in offers
        ]

    def _message(self, choice: Choice) -> int:
        slots = self.tables.slot_of
        return self.tables.envelopes.with_text(
            slots[choice.source], slots[choice.node], choice.what
        )

    def _sent(self, move: Move | int) -> list[int]:
        """Return the messages that `move` sends, including those that are already in flight."""
        if not isinstance(move, Move):
            return []
        batches = self.tables.batches.values
        return [*move.own, *(message for _, batch in move.sends for message in batches[batch])]


def _by_size(text: str) -> tuple[int, str]:
    """Return a well-founded sort key for `text`, in which 9 comes before 10."""
    return sum(map(int, re.findall(r"\d+", text))), text
