"""Decides what happens in a guided run under a `Timing`, and when.

Left alone, a cluster is healthy: messages are quick, and timers fire at a time drawn from their
range. A *move* comes right after a step, or right before one. It puts some links into trouble,
lets late messages arrive, takes an action, or injects a fault. Or it *starves* a timer: exactly
those messages wait that would reset it, which provokes a timeout and disturbs nothing else.

A run begins at an archived state, just after something rare, so most runs begin with a move.

Some runs make the classic test of a lease instead. They *isolate* a node, the *holder*, once the
messages in flight have settled. Its timers fire late and those of the others early. Clients wait
until the others have done something, and then make their calls at once. In other runs they wait for
a deadline.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from fractions import Fraction
from math import inf
from typing import Any, NamedTuple

from happysim.model.choice import Kind
from happysim.model.latency import NS_PER_S
from happysim.search.timing.deadlines import deadlines
from happysim.search.timing.steps import EXACT, RESUME, Cause, Clocks, Flight, Moment, Steps
from happysim.step.local_step import DOWN, Event
from happysim.worlds.tables.rows import DROP, DUPLICATE, NOWHERE

# The most messages that wait for a move. Beyond that, random ones are lost.
_HELD_MAX = 16
# The probabilities that a run begins with a move, and that another follows one at once.
_FIRST_MOVE, _NEXT_MOVE = 0.85, 0.4
# The probabilities of a move after any later step; a run has one of them.
_MOVES = (0.0, 0.0, 0.03, 0.1)
# The probability that a node crashes inside a handler, if it can.
_CRASH_INSIDE = 0.02
# The probabilities that a node pauses right before one of its timers fires; a run has one of them.
_PAUSES = (0.0, 0.05, 0.3)
# The messages have settled if no step follows within this many of the gaps between quick steps.
_SETTLED = 32
# The probability that the clients of a run wait for a deadline.
_WAITS = 0.3
# A run ends after this many moves in a row without a step.
_IDLE_MAX = 60

Move = Callable[[Moment, int], Moment | None]


class AdversaryState(NamedTuple):
    """The adversary's state, which a run inherits from the one that archived its first state.

    `trouble` says for some links whether their messages wait for a move, or are only slow. `times`
    has the drawn time of pending messages, timers, actions and restarts. `starved` has timers.
    `holder` is the node to isolate.
    """

    trouble: dict[tuple[int, int], bool]
    times: dict[tuple[Any, ...], float]
    starved: frozenset[tuple[int, str]] = frozenset()
    holder: int = NOWHERE


class Adversary:
    """Makes runs of `steps`, with the random floats of `draw`."""

    def __init__(
        self, steps: Steps, draw: Callable[[], float], loses_in_outages: bool = False
    ) -> None:
        self.steps, self._draw, self.state = steps, draw, AdversaryState({}, {})
        # The time between two quick steps, and how often a timer fires as early as it may.
        self._gap, self._early = 1000, 0.5
        # The processes that take an action or make a call as soon as they can.
        self._eager: list[int] = []
        # A client that retries at once would fill the run, so only so many calls are quick.
        self._calls_left = 0
        faults, kinds = steps.declared.faults, steps.world.node_classes.values()
        self._kinds = [getattr(each, "kind", None) for each in steps.tables.processes]
        self._waits = False
        acts = self._acts = any(steps.is_script) or any(
            each[0].happysim_handlers.actions for each in kinds
        )
        # Unless messages must arrive, trouble covers all that a fault of the network could do.
        rare = 1.0 if steps.must_arrive else 0.05
        hits_nodes = faults.crashes or faults.fills or faults.restarts or faults.resets
        weights: dict[Move, float] = {
            self._change_trouble: 3,
            self._starve: 3,
            self._release: 2,
            self._act: 2 if acts else 0,
            self._hit_node: 1.5 if hits_nodes else 0,
            self._pause: 0.7 if faults.pauses else 0,
            self._change_network: 2 * rare if faults.blocks_links else 0,
            self._hit_message: (1 if faults.duplicates else 0) + (rare if faults.drops else 0),
            self._lose_in_outage: 2 if loses_in_outages else 0,
        }
        self._moves = [move for move, weight in weights.items() for _ in range(round(20 * weight))]

    def _pick(self, options: Any) -> Any:
        return options[int(self._draw() * len(options))]

    def clocks(self, slow: int = NOWHERE) -> Clocks:
        """Draw a clock for each process, from the ends of the ranges."""
        timing, sides, found = self.steps.timing, (-1, 1), []
        least, most = timing.offsets
        most = least + Fraction(self.duration(), NS_PER_S) if most is None else most
        # Either one clock is at odds with all others, or each is drawn on its own.
        odd = self._pick(self.steps.nodes) if self._draw() < 0.7 else -1
        fast_side, ahead_side = self._pick(sides), self._pick(sides)
        if slow != NOWHERE:
            odd, fast_side, ahead_side = slow, -1, -1
        for slot, name in enumerate(self.steps.tables.names):
            side = 1 if slot == odd else -1 if odd >= 0 else self._pick(sides)
            offset = round((most if side == ahead_side else least) * NS_PER_S)
            drift = 1 / (1 - side * fast_side * timing.drift_of(name)) - 1
            is_exact = self.steps.is_script[slot] or not (offset or drift)
            found.append(EXACT if is_exact else (offset, drift))
        return tuple(found)

    def duration(self) -> int:
        """Draw a number of nanoseconds on the scale of a timer, or of an object's many ticks."""
        delays = [*self.steps.delays] or [NS_PER_S]
        delay = max(delays) if self._draw() < 0.4 else self._pick(delays)
        ticks = 2 ** int(8 * self._draw()) if self.steps.readers else 2
        return int(delay * self._pick((0.1, 0.3, 0.5, 1, 1, ticks)) * (0.5 + self._draw()))

    def run(self, moment: Moment, inherited: AdversaryState | None) -> Iterator[Moment]:
        """Yield the states of a run from `moment`, with the adversary's `inherited` state."""
        self._begin(inherited)
        draw, holder, pauses = self._draw, self.state.holder, self._pick(_PAUSES)
        rate, odds = (self._pick(_MOVES), _FIRST_MOVE) if holder == NOWHERE else (0.01, 0.1)
        idle = 0
        while (idle := idle + 1) < _IDLE_MAX:
            at, slot, cause = self._next(moment)
            is_timer = isinstance(cause, str) and at > moment.now + _SETTLED * self._gap
            if is_timer and holder != NOWHERE and self._go_on_isolating(moment):
                odds = 0
                continue
            if self._waits and (is_timer or cause is None) and self._aim_calls(moment, at):
                odds = 0
                continue
            after = None
            if holder != NOWHERE:
                pauses = 0.5 if slot == holder else 0.0
            if is_timer and self.steps.may_pause(moment, slot) and draw() < pauses:
                after = self.steps.pause(moment, slot, int(at) - self._gap)
            if after is None and (cause is None or draw() < odds):
                # It comes right after the last step, or else right before the next.
                soon = min(moment.now + self._gap, at)
                when = int(soon if at == inf or draw() < 0.75 else max(soon, at - self._gap))
                tries = (self._pick(self._moves)(moment, when) for _ in range(4 if cause else 20))
                after = next(filter(None, tries), None)
            odds = _NEXT_MOVE if after else rate
            if after is None and cause is None:
                return
            after = after or self._step(moment, slot, cause, int(at))
            if after is not None and after is not moment:
                moment, idle = self._with_times(after), 0
                yield moment

    def _begin(self, inherited: AdversaryState | None) -> None:
        draw, steps = self._draw, self.steps
        self._gap = min(1_000_000, max(1, min(steps.delays, default=NS_PER_S) // 10_000))
        self._early, self._calls_left = self._pick((0.1, 0.5, 0.5, 0.9)), self._pick((0, 2, 4, 8))
        inherited = inherited or AdversaryState({}, {})
        self._waits = inherited.holder != NOWHERE or (draw() < _WAITS and self._acts)
        odds = (0.1 if inherited.holder == NOWHERE else 0.0, 0) if self._waits else (0.1, 0.4)
        self._eager = [slot for slot, each in enumerate(steps.is_script) if draw() < odds[each]]
        # No step has shown the times of timers yet, so they can be drawn again.
        times = {key: at for key, at in inherited.times.items() if key[0] not in ("timer", "act")}
        is_kept = inherited.holder != NOWHERE or draw() < 0.85
        self.state = inherited._replace(times=times) if is_kept else AdversaryState({}, times)

    # -- the healthy cluster -----------------------------------------------------------------------

    def _next(self, moment: Moment) -> tuple[float, int, Any]:
        """Return the time, the process and the cause of the next step that needs no move."""
        steps, times = self.steps, self.state.times
        best: tuple[float, int, Cause | None] = inf, -1, None
        for slot, name, first, last in steps.timers(moment):
            at = last if first == last else times.get(("timer", slot, name, first))
            if at is None:
                at = times["timer", slot, name, first] = self._firing(slot, name, first, last)
            if at < best[0] or (at == best[0] < inf and self._draw() < 0.5):
                best = at, slot, name
        for each in steps.coming(moment):
            at = inf if each.has_come else times.get(each[:4], each.first + self._gap)
            if (each.is_due or at < inf) and min(at, each.last) < best[0]:
                best = min(at, each.last), each.target, each
        if moment.faults:
            best = self._earlier_restart(moment, best)
        for slot in self._eager:
            if events := steps.actions(moment, slot):
                if ("act", slot) not in times:
                    self._calls_left -= 1
                    is_quick = steps.is_script[slot] or self.state.holder != NOWHERE
                    is_quick &= self._calls_left >= 0
                    times["act", slot] = moment.now + (self._gap if is_quick else self.duration())
                if (at := times["act", slot]) < best[0]:
                    best = at, slot, self._pick(events)
        return max(best[0], moment.now), *best[1:]

    def _earlier_restart(
        self, moment: Moment, best: tuple[float, int, Cause | None]
    ) -> tuple[float, int, Cause | None]:
        """Return the first planned restart if it precedes the step `best`, and otherwise `best`."""
        steps = self.steps
        for slot in steps.nodes:
            at = self.state.times.get(("restart", slot), inf)
            if at < best[0] and steps.status(moment, slot) == DOWN:
                ways = steps.faults(moment, slot)
                if ways:
                    best = at, slot, self._pick(ways)
        return best

    def _firing(self, slot: int, name: str, first: int, last: float) -> float:
        drawn = self._draw()
        if name == RESUME or last == inf:
            at = first + self.duration()
            return last if last < at or (drawn < 0.4 and last - first < 4 * (at - first)) else at
        if self.state.holder != NOWHERE and drawn < 0.9:
            # A tie between the others would split their votes.
            soon = first + self._gap * int(_SETTLED * self._draw() ** 2)
            return last if slot == self.state.holder else min(last, soon)
        if drawn < (0.85 if (slot, name) in self.state.starved else self._early):
            return first
        return last if self._draw() < 0.7 else first + int(self._draw() * (last - first))

    def _step(self, moment: Moment, slot: int, cause: Cause, at: int) -> Moment | None:
        """Take the step that `_next` has returned, or put it off and return None."""
        _, times, starved = self.state[:3]
        if type(cause) is Flight and not (cause.is_due and at >= cause.last):
            may_wait = not cause.is_due or cause.last < inf
            if may_wait and self._should_wait(moment, cause, at):
                times[cause[:4]] = inf
                return None
        after = self._take(moment, slot, cause, at)
        if (slot, cause) in starved and self._draw() < 0.7:
            self.state = self.state._replace(starved=starved - {(slot, cause)})
        elif not isinstance(cause, Flight | str):
            key = "act" if type(cause) is Event else "restart", slot
            del times[key]
            if after and type(cause) is not Event and self._draw() < 0.8:
                self._retry(after, slot, at)
            times.update({} if after else {key: inf})
        return after

    def _retry(self, moment: Moment, slot: int, at: int) -> None:
        """Let one of the late messages to node `slot` arrive, because it has just restarted."""
        times = self.state.times
        late = {e.source: e for e in moment.flights if e.target == slot and times.get(e[:4]) == inf}
        if late:
            flight = self._pick([*late.values()])
            times[flight[:4]] = max(flight.first, at)
            self._heal(flight)

    def _heal(self, flight: Flight) -> None:
        """End the trouble between the ends of `flight`, so that a conversation can follow."""
        trouble = {k: e for k, e in self.state.trouble.items() if {*k} != {*flight[1:3]}}
        self.state = self.state._replace(trouble=trouble)

    def _should_wait(self, moment: Moment, flight: Flight, at: int) -> bool:
        """Return whether `flight` would now reset a starved timer, or be ignored, and not later."""
        steps, slot = self.steps, flight.target
        starved = [
            name
            for each, name in self.state.starved
            if each == slot and name in moment.timers[slot]
        ]
        if not starved and (flight.is_due or steps.reads_clock(flight)):
            return False
        for effect in steps.outcomes(moment, slot, flight, at)[0][:1]:
            if effect.raised is None and starved:
                kept = {*steps.tables.states[slot].values[effect.state].timers}
                if not kept.difference(each[0] for each in effect.delays).issuperset(starved):
                    return True
            return effect.idle and not (effect.delays or flight.is_due)
        return False

    def _with_times(self, moment: Moment) -> Moment:
        """Decide what becomes of the messages that the last step sent on links in trouble."""
        trouble, times = self.state[:2]
        if trouble:
            for each in reversed(moment.flights):
                if each.sent < moment.now:
                    break
                if (is_held := trouble.get(each[1:3])) is not None and each[:4] not in times:
                    slow = each.last if each.last < inf else each.first + self.duration()
                    times[each[:4]] = inf if is_held else slow
        if len(moment.flights) <= _HELD_MAX or moment.raised is not None:
            return moment
        lost = [each for each in moment.flights[:-6] if not each.is_due and self._draw() < 0.4]
        return self.steps.without(moment, lost)

    def _take(self, moment: Moment, slot: int, cause: Cause, at: int) -> Moment | None:
        if cause == RESUME:
            return self.steps.resume(moment, slot, at)
        wanted, (slot, cause) = cause, self.steps.awaited(moment, slot, cause, at)
        # Only a drop can keep a message that must arrive from doing so.
        if type(cause) is Flight and cause.is_due and (at >= cause.last or cause is not wanted):
            is_held = self.state.times.get(cause[:4]) == inf
            if is_held and (after := self.steps.drop_or_duplicate(moment, cause.number, DROP, at)):
                return after
        effects, reading = self.steps.outcomes(moment, slot, cause, at)
        if len(effects) > 1:
            crashes = self._draw() < _CRASH_INSIDE
            effects = [e for e in effects if bool(e.choice.crashing) == crashes] or effects
        if not effects:
            return None
        effect = effects[0] if len(effects) == 1 else self._pick(effects)
        return self.steps.take(moment, slot, cause, effect, at, reading)

    def _go_on_isolating(self, moment: Moment) -> bool:
        """Cut the holder off, or else maybe wake the clients. Return whether they have woken."""
        holder, steps, draw = self.state.holder, self.steps, self._draw
        if not self.state.trouble:
            side = [holder]
            peers = [each for each in steps.nodes if self._kinds[each] is self._kinds[holder]]
            if len(peers) > 2 and draw() < 0.4:
                # It is a replica, and nodes of other classes, such as clients, stay with it.
                side += [each for each in steps.nodes if each not in peers]
            links = [(one, other) for one in side for other in steps.nodes if other not in side]
            links += [each[::-1] for each in links] or [(NOWHERE, NOWHERE)]
            self.state = self.state._replace(trouble=dict.fromkeys(links, True))
        elif self._waits and (last := moment.path and moment.path.choice):
            odds = 0.6 if last.source else 0.25
            if last.node != steps.tables.names[holder] and draw() < odds:
                self._wake(moment, moment.now)
                return True
        return False

    def _aim_calls(self, moment: Moment, until: float) -> bool:
        """Maybe wake the clients at a deadline before `until`, or after a timer. Say if so."""
        times = [*deadlines(self.steps, moment, self._pick)]
        has_fired = moment.path and moment.path.choice.kind is Kind.FIRE
        if has_fired and self.state.holder == NOWHERE and self._draw() < 0.4:
            times.append(moment.now + 2 * _SETTLED * self._gap)
        times = [each for each in times if each + _SETTLED * self._gap < until]
        if not times or self._draw() < 0.4:
            return False
        self._wake(moment, self._pick(times) + self._pick((0, 0, 0, -2 * _SETTLED * self._gap)))
        return True

    def _wake(self, moment: Moment, at: int) -> None:
        """Let each process make calls or take actions from the time `at` on, in a random order."""
        self._eager, self._calls_left, self._waits = [*range(len(moment.states))], 12, False
        for slot in self._eager:
            self.state.times["act", slot] = at + self._gap * (1 + int(_SETTLED * self._draw()))

    # -- moves: each returns the next state, `moment` if it is not a step, or None -----------------

    def involved(self, moment: Moment) -> Any:
        """Draw a node: often the one that has just moved, or one that it has sent to."""
        last = self.steps.tables.slot_of.get(moment.path.choice.node) if moment.path else None
        near = [last, *(each.target for each in moment.flights[-1:])]
        near = [each for each in near if each in self.steps.nodes]
        return self._pick(near if near and self._draw() < 0.6 else self.steps.nodes)

    def _change_trouble(self, moment: Moment, at: int) -> Moment | None:
        draw, (trouble, times) = self._draw, self.state[:2]
        if not moment.flights and self.steps.deadline(moment)[0] == inf:
            return None
        slots = range(len(moment.states)) if draw() < 0.2 else self.steps.nodes
        one, other = self.involved(moment), self._pick(slots)
        out, into = [(one, each) for each in slots], [(each, one) for each in slots]
        pair = [(one, other), (other, one)]
        links = self._pick(
            (out + into, out + into, out + into, out, into, pair, pair[:1], pair[1:], [])
        )
        is_held = draw() < 0.75
        trouble = {} if draw() < 0.5 else {k: e for k, e in trouble.items() if draw() < 0.85}
        trouble |= {link: is_held for link in links if link[0] != link[1]}
        self.state = self.state._replace(trouble=trouble)
        # It may begin with the messages that are on their way, or with the next ones.
        for each in moment.flights:
            if each[1:3] in trouble and each[:4] not in times and draw() < 0.5:
                times[each[:4]] = inf if is_held else min(each.last, each.first + self.duration())
        return moment

    def _starve(self, moment: Moment, at: int) -> Moment | None:
        timers = [each for each in self.steps.timers(moment) if each[0] in self.steps.nodes]
        if not timers:
            return None
        # Of two, take the one that ends later: short timers are seldom timeouts.
        slot, name, first, _ = max(self._pick(timers), self._pick(timers), key=lambda each: each[2])
        starved = {(slot, name)}
        if self._draw() < 0.4:
            starved |= {each[:2] for each in timers if each[1] == name}
        self.state = self.state._replace(starved=frozenset(starved))
        self.state.times.pop(("timer", slot, name, first), None)
        return moment

    def _release(self, moment: Moment, at: int) -> Moment | None:
        times = self.state.times
        late = [e for e in self.steps.coming(moment) if e.has_come or e[:4] in times]
        late, slot = [each for each in late if each.first <= at <= each.last], self.involved(moment)
        late = [each for each in late if each.target == slot and self._draw() < 0.8] or late
        for _ in range(3 if late else 0):
            flight = self._pick(late) if self._draw() < 0.6 else late[-1]
            if not self._should_wait(moment, flight, at):
                break
        else:
            return None
        if self._draw() < 0.6:
            self._heal(flight)
        if self._draw() < 0.2:
            for each in late:
                times[each[:4]] = at
        return self._take(moment, flight.target, flight, at)

    def _act(self, moment: Moment, at: int) -> Moment | None:
        if self._waits and self._draw() < 0.6:
            return None
        slots = self.steps.nodes if self._waits else range(len(moment.states))
        options = [(slot, events) for slot in slots if (events := self.steps.actions(moment, slot))]
        if not options:
            return None
        slot, events = self._pick(options)
        if self.steps.is_script[slot] and slot not in self._eager and self._draw() < 0.5:
            self._eager.append(slot)
        return self._take(moment, slot, self._pick(events), at)

    def _hit_node(self, moment: Moment, at: int) -> Moment | None:
        steps = self.steps
        down = [slot for slot in steps.nodes if steps.status(moment, slot) == DOWN]
        slot = self._pick(down) if down and self._draw() < 0.8 else self.involved(moment)
        faults = steps.faults(moment, slot)
        after = self._take(moment, slot, self._pick(faults), at) if faults else None
        if after and after.path and after.path.choice.kind is Kind.CRASH:
            wait = self._gap if self._draw() < 0.6 else self.duration()
            self.state.times["restart", slot] = at + wait
        return after

    def _pause(self, moment: Moment, at: int) -> Moment | None:
        slot = self.involved(moment)
        if RESUME in moment.timers[slot]:
            return self.steps.resume(moment, slot, at)
        return self.steps.pause(moment, slot, at) if self.steps.may_pause(moment, slot) else None

    def _change_network(self, moment: Moment, at: int) -> Moment | None:
        changes = self.steps.tables.fault_budgets.network_faults(moment.fault_state)
        return self.steps.change_network(moment, self._pick(changes), at) if changes else None

    def _lose_in_outage(self, moment: Moment, at: int) -> Moment | None:
        held = [flight for flight in moment.flights if not self.steps.is_open(moment, flight)]
        return self.steps.lose_in_outage(moment, self._pick(held), at) if held else None

    def _hit_message(self, moment: Moment, at: int) -> Moment | None:
        if not moment.flights:
            return None
        flight = self._pick(moment.flights[-3:] if self._draw() < 0.7 else moment.flights)
        faults = self.steps.declared.faults
        costs = [DROP] if faults.drops else []
        cost = self._pick([*costs, DUPLICATE] if faults.duplicates else costs)
        return self.steps.drop_or_duplicate(moment, flight.number, cost, at)
