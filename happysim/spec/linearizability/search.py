"""The Wing and Gong search for a linearization, with Lowe's memoization, on numbered calls.

`kernel/native/src/order_search.rs` finds the same order, the same dead end and the same count.
"""

from __future__ import annotations

from happysim.spec.linearizability.calls import (
    APPEND,
    ASKED,
    CAS,
    CAS_BLIND,
    FALSE,
    READ,
    TRUE,
    WRITE,
    Calls,
    DeadEnd,
    Evaluator,
    answer,
)
from happysim.spec.linearizability.lineup import APPENDED, Configuration, Lineup
from happysim.spec.linearizability.unique_values import unique_values

# A pseudo-value that means "any value except the current one".
TO_ANY = -1
# A call that may come next (~i for the open call i), and the state after it.
Choice = tuple[int, int]


class OrderSearch:
    """A resumable depth-first search for a linearization. It ends up `done` or `refuted`."""

    def __init__(self, calls: Calls, evaluator: Evaluator) -> None:
        self.calls, self.evaluator, self.lineup = calls, evaluator, Lineup(calls)
        self.done = self.refuted = False
        self._entered = 0
        is_known = all(step[0] not in (APPEND, ASKED) for step in calls.steps)
        self._are_values = is_known and not calls.ends
        # The order so far: completed calls, and ~i for the open call i.
        self.trail: list[int] = []
        # The dead end with the most placed calls, their number, and the length of the prefix that
        # its trail shares with the current one.
        self._best, self._best_placed, self._shared = DeadEnd([], calls.initial, -1), -1, 0
        # The calls that are the deadline of an open call. They are never placed eagerly.
        self._ending = {call for completed, _ in calls.ends for call in completed}
        # For each open call: the previous open call with the same operation, or -1.
        last = dict[int, int]()
        self._twins = list[int]()
        for call, operation in enumerate(calls.open_operations):
            self._twins.append(-1 if calls.ends else last.get(operation, -1))
            last[operation] = call
        # By placed completed calls and state: the sets of open calls that earlier visits had used.
        self._visited: dict[tuple[int, int, int], tuple[int, ...]] = {}
        # The configurations with untried choices, each with the length of its trail.
        self._stack: list[tuple[Configuration, list[Choice], int]] = []
        self._enter(Configuration(0, 0, 0, calls.initial))
        self._backtrack()

    def dead_end(self) -> DeadEnd:
        """Return the longest partial linearization that could not be extended."""
        return self._best

    def unique_values(self) -> tuple[list[int], list[int]] | None:
        """Decide linearizability without a search, if each register value is written only once.

        Return (violating calls, []) or ([], a linearization), or None if that does not apply.
        """
        return unique_values(self.calls)

    def advance(self, limit: int) -> int:
        """Visit at most `limit` configurations, and return how many were visited."""
        for entered in range(limit):
            if self.done or self.refuted:
                return entered
            here, choices, length = self._stack[-1]
            call, state = choices.pop()
            del self.trail[length:]
            self._shared = min(self._shared, length)
            self.trail.append(call)
            if call < 0:
                here = here._replace(used=here.used | 1 << ~call)
            else:
                here = self.lineup.placed(here, call)
            self._enter(here._replace(state=state))
            self._backtrack()
        return limit

    def _backtrack(self) -> None:
        """Go back to the last configuration that has an untried call."""
        while not self.done and not (self._stack and self._stack[-1][1]):
            if not self._stack:
                self.refuted = True
                return
            self._stack.pop()

    def _enter(self, here: Configuration) -> None:
        """Expand the configuration `here`, after linearizing the read-only calls that match it.

        Unless it was visited before, the calls to try next are pushed on the stack.
        """
        self._entered += 1
        while True:
            if here.first == self.lineup.count:
                self.done = True
                return
            fits, observed, wrong = self._classify_candidates(here)
            if not observed:
                break
            for call in observed:
                here = self.lineup.placed(here, call)
            self.trail += observed
        if not self._visit(here):
            return
        ruled_out = self._ruled_out(here, wrong) if self.evaluator.can_rule_out else -1
        choices = self._choices(here, fits, wrong) if ruled_out < 0 else []
        if ruled_out >= 0 or not fits:
            self._record_dead_end(here, ruled_out)
        if choices:
            choices.reverse()
            self._stack.append((here, choices, len(self.trail)))

    def _classify_candidates(
        self, here: Configuration
    ) -> tuple[list[Choice], list[int], list[int]]:
        """Apply each call that may come next to the state in `here`, and classify it by result.

        Returns the matching calls with their next states, the matching read-only calls, and the
        calls whose recorded result does not match.
        """
        calls, evaluator, bits = self.calls, self.evaluator, self.lineup.bits
        fits, observed, wrong = list[Choice](), list[int](), list[int]()
        for call in self.lineup.ready[here.first]:
            if here.slots & bits[call]:
                continue
            after, result = answer(calls, evaluator, here.state, calls.operations[call])
            if result != calls.results[call]:
                wrong.append(call)
                continue
            if calls.observers[call]:
                if after != here.state:
                    evaluator.refuse_observer(here.state, call)
                if call not in self._ending:
                    observed.append(call)
                    continue
            fits.append((call, after))
        return fits, observed, wrong

    def _visit(self, here: Configuration) -> bool:
        """Mark the configuration `here` as visited; return False if a visited one subsumes it.

        That is one with the same state and completed calls, which has linearized only a subset of
        the calls that never returned.
        """
        key, used = (here.first, here.slots, here.state), here.used
        seen = self._visited.get(key, ())
        for less in seen:
            if less & ~used == 0:
                return False
        self._visited[key] = (*(more for more in seen if used & ~more), used)
        return True

    def _choices(self, here: Configuration, fits: list[Choice], wrong: list[int]) -> list[Choice]:
        """Return the (call, next state) pairs to try from `here`, one per set of equal calls.

        `fits` are the completed calls whose recorded result matches in this configuration, and
        `wrong` those whose result does not. The open call i is given as ~i.
        """
        calls, lineup = self.calls, self.lineup
        tried, choices = set[int](), list[Choice]()
        for call, after in fits:
            operation = calls.operations[call]
            if operation not in tried:
                choices.append((call, after))
                if call not in self._ending:
                    tried.add(operation)
        if calls.ends:
            tried.clear()
        helps = None
        opened = lineup.open_ready[here.first]
        if self._are_values and self._entered * opened > calls.helps_after:
            helps = self._enabling_values(here, wrong)
        for call in range(opened):
            if here.used >> call & 1 or (calls.ends and lineup.is_too_late(here, call)):
                continue
            operation, twin = calls.open_operations[call], self._twins[call]
            after, _ = answer(calls, self.evaluator, here.state, operation)
            if helps is not None and after not in helps and TO_ANY not in helps:
                continue
            is_first = twin < 0 or here.used >> twin & 1
            if after != here.state and operation not in tried and is_first:
                choices.append((~call, after))
        return choices

    def _enabling_values(self, here: Configuration, wrong: list[int]) -> set[int]:
        """Return the register values that an open call can usefully write in configuration `here`.

        They make the result of one of the `wrong` calls correct, or let an open CAS succeed. The
        set contains `TO_ANY` if any value but the current one would do.
        """
        calls, values = self.calls, set[int]()
        for call in wrong:
            (step, value, _), result = calls.steps[calls.operations[call]], calls.results[call]
            if step == READ:
                values.add(result)
            elif step != WRITE and result in (FALSE, TRUE):
                values.add(value if result == TRUE else TO_ANY)
        for call in range(self.lineup.open_ready[here.first]):
            step, value, _ = calls.steps[calls.open_operations[call]]
            if step in (CAS, CAS_BLIND) and not here.used >> call & 1:
                values.add(value)
        return values

    def _record_dead_end(self, here: Configuration, ruled_out: int) -> None:
        placed = here.first + here.slots.bit_count()
        if placed > self._best_placed:
            trail, shared = self._best.trail, self._shared
            trail[shared:] = self.trail[shared:]
            self._best = DeadEnd(trail, here.state, ruled_out)
            self._best_placed, self._shared = placed, len(trail)

    def _ruled_out(self, here: Configuration, wrong: list[int]) -> int:
        """Return a call that cannot get its recorded result after configuration `here`, or -1.

        The candidates are the `wrong` calls, whose result does not match now, and the next read.
        """
        calls = self.calls
        for call in wrong:
            step, value, _ = calls.steps[calls.operations[call]]
            if step == ASKED:
                if self.evaluator.rules_out(here.state, call, self.lineup.left(here, call)):
                    return call
            elif step == READ or (step == CAS and calls.results[call] == TRUE):
                value = calls.results[call] if step == READ else value
                if not self._can_be_found(here, call, value):
                    return call
        if self._entered > calls.looks_ahead_after:
            read = self.lineup.next_read[here.first]
            value = calls.results[read] if read >= 0 else here.state
            if value != here.state and not self._can_be_found(here, read, value):
                return read
        return -1

    def _can_be_found(self, here: Configuration, call: int, value: int) -> bool:
        """Return whether calls not yet linearized `here` can produce `value` before `call`."""
        lineup, grows = self.lineup, self.evaluator.grows
        if lineup.is_left(here, call, value):
            return True
        if not lineup.is_left(here, call, APPENDED):
            return False
        if grows(here.state, value):
            return True
        left = map(lineup.given, lineup.left(here, call))
        return any(given >= 0 and grows(given, value) for given in left)
