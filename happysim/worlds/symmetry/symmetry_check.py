"""Checks that symmetric processes behave alike, which makes symmetry reduction sound.

For every local state, event and swap, stepping and then swapping must give the same result as
swapping and then stepping. The steps of images are computed by running the handlers, and are
checked in turn. So the check covers the whole orbit of every state that a search visits.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

from happysim.content.overriding import overriding
from happysim.errors import ScenarioError
from happysim.step.process import NodeProcess
from happysim.worlds.state_texts import state_texts
from happysim.worlds.symmetry.symmetry import advice_on_calls
from happysim.worlds.tables.rows import Effect

if TYPE_CHECKING:
    from happysim.worlds.symmetry.symmetry import Symmetry
    from happysim.worlds.tables.tables import Tables

# An effect as a value that ignores the order of sends to different processes.
_Content = tuple[Any, ...]


class SymmetryCheck:
    """Checks that each new local step commutes with every swap of two symmetric processes."""

    def __init__(self, tables: Tables, symmetry: Symmetry) -> None:
        self.tables, self.symmetry = tables, symmetry
        # Steps that are computed but not yet compared. They stay here until a search relies on
        # symmetry, so that a replay need not run each handler once per permutation.
        self._waiting: list[tuple[int, int, int | None]] = []
        self._at_once = self._running = False

    def note(self, slot: int, state: int, envelope: int | None) -> None:
        """Queue newly computed steps of process `slot` from `state`, to check them for symmetry.

        They deliver message number `envelope`, or no message if that is None. Inside `at_once`,
        they are checked now, and an asymmetry raises `ScenarioError`.
        """
        self._waiting.append((slot, state, envelope))
        # The step of an image is compared after the comparison that computed it has finished.
        if self._at_once and not self._running:
            self._compare_all()

    @contextmanager
    def at_once(self) -> Iterator[None]:
        """Within this block, compare each step as soon as it is computed."""
        with overriding(self, "_at_once", True):
            self._compare_all()
            yield

    def _compare_all(self) -> None:
        """Compare the queued steps. Raise `ScenarioError` with the details of any asymmetry."""
        with overriding(self, "_running", True):
            while self._waiting:
                step = self._waiting.pop()
                try:
                    self._compare(*step)
                except BaseException:
                    # After any interruption, the next search must compare this step again.
                    self._waiting.append(step)
                    raise

    def _compare(self, slot: int, state: int, envelope: int | None) -> None:
        symmetry = self.symmetry
        effects = self._effects(slot, state, envelope)
        for swap in range(len(symmetry.swaps)):
            to = symmetry.slot(swap, slot)
            arrived = None if envelope is None else symmetry.envelope(swap, envelope)
            after = self._effects(to, symmetry.state(swap, slot, state), arrived)
            mine = Counter(self._content(each, swap) for each in effects)
            theirs = Counter(self._content(each) for each in after)
            if mine != theirs:
                self._raise_asymmetry(swap, slot, state, effects, after)

    def _effects(self, slot: int, state: int, envelope: int | None) -> list[Effect]:
        if envelope is not None:
            known = self.tables.delivery_effects(slot, state, envelope)
            return [*known, *self.tables.ignored_effects(slot, state, envelope)]
        own, faults = self.tables.own_effects(slot, state)
        return [*own, *faults]

    def _content(self, effect: Effect, swap: int | None = None) -> _Content:
        """Return a handler's `effect` as a comparable value.

        If `swap` is given, that pair of symmetric processes is exchanged in it.
        """
        if effect.raised is not None:
            return (-1, "raises", effect.cost)
        state, own = effect.state, effect.own
        batches = {to: self.tables.batches.values[batch] for to, batch in effect.sends}
        records = self.tables.record_batches.values[effect.record]
        if swap is not None:
            symmetry, slot = self.symmetry, self.tables.slot_of[effect.choice.node]
            state = symmetry.state(swap, slot, state)
            own = tuple(symmetry.envelope(swap, each) for each in own)
            batches = {symmetry.slot(swap, to): symmetry.batch(swap, b) for to, b in effect.sends}
            records = symmetry.records(swap, effect.record)
        if self.tables.network.kind != "ordered":
            own = tuple(sorted(own))
            batches = {to: tuple(sorted(batch)) for to, batch in batches.items()}
        elif self.tables.tracks_connections:  # A node posts notices to several of its own queues.
            own = tuple(sorted(own, key=self.tables.envelopes.queue_of))
        return state, own, tuple(sorted(batches.items())), records, effect.cost

    def _raise_asymmetry(
        self, swap: int, slot: int, state: int, effects: list[Effect], after: list[Effect]
    ) -> None:
        tables = self.tables
        one, other = (tables.names[each] for each in self.symmetry.swaps[swap])
        theirs = [self._content(each) for each in after]
        wrong = next((each for each in effects if self._content(each, swap) not in theirs), None)
        if wrong is None:
            # The image has all these steps and more, so report the difference from its side.
            slot, state = self.symmetry.slot(swap, slot), self.symmetry.state(swap, slot, state)
            effects, after = after, effects
            theirs = [self._content(each) for each in after]
            missing = (each for each in effects if self._content(each, swap) not in theirs)
            wrong = next(missing, effects[0])
        if tables.faults.atlas is not None and wrong.choice.kind.is_fault and wrong.choice.what:
            raise ScenarioError(
                f"{one} and {other} are declared symmetric, but Faults(atlas=...) allows the step "
                f"`{wrong.choice}` for only one of them; remove symmetric= or atlas="
            )
        node = tables.names[slot]
        texts = state_texts(tables.processes[slot], tables.states[slot].values[state])
        held = ", ".join(f"{field}={text:.60}" for field, text in texts)
        wanted = self._content(wrong, swap)
        to = self.symmetry.slot(swap, slot)
        # Compare only with steps of the same cost: a fault is unrelated to an ordinary step.
        alike = [each for each in theirs if each[-1] == wanted[-1]]
        nearest = max(alike, key=lambda each: _alike(each, wanted), default=None)
        before = self.symmetry.state(swap, slot, state)
        raise ScenarioError(
            f"{one} and {other} are declared symmetric, but {_made_of(tables, slot)} "
            "treats them differently:\n"
            f"  in the state {node} = ({held:.600})\n"
            f"  there is the step `{wrong.choice}`;\n"
            f"  with {one} and {other} swapped {self._difference(to, before, wanted, nearest)}\n"
            "  A step may compare names for equality only. Anything that depends on their order (a "
            "list of names, the largest, the first peer) breaks symmetry"
            f"{advice_on_calls(tables)}."
        )

    def _difference(self, slot: int, before: int, wanted: _Content, found: _Content | None) -> str:
        """Describe how the real step `found` differs from the step `wanted` that symmetry predicts.

        Both are steps of process `slot` from the local state `before`. `found` is None if there is
        no matching step.
        """
        tables = self.tables
        node = tables.names[slot]
        if found is None:
            missed = "" if wanted[0] < 0 else self._first_difference(slot, wanted[0], before)
            return f"{node} has no matching step{missed and f'; {missed}'}"
        if wanted[0] < 0 or found[0] < 0:
            return f"{node} {'raises' if found[0] < 0 else 'does not raise'}, unlike before"
        if wanted[0] != found[0] and (differs := self._first_difference(slot, wanted[0], found[0])):
            return differs
        if wanted[1:3] != found[1:3]:
            should, does = (self._sent_text(each) for each in (wanted, found))
            return f"{node} should send {should:.200}, but sends {does:.200}"
        if wanted[3] != found[3]:
            return f"the history should record {wanted[3]!r:.80}, but records {found[3]!r:.80}"
        return f"{node} has different steps than expected"

    def _first_difference(self, slot: int, wanted: int, found: int) -> str:
        """Describe the first field whose text differs between two local states, or return ""."""
        name, state_text = self.tables.names[slot], self.tables.state_text
        pairs = zip(state_text(slot, wanted), state_text(slot, found), strict=False)
        for (field, text), (_, instead) in pairs:
            if text != instead:
                return f"{name}.{field} should become {text:.80}, but is {instead:.80}"
        return ""

    def _sent_text(self, effect: _Content) -> str:
        tables = self.tables
        batches = [batch for _, batch in effect[2] if batch[:1] != ("cut",)]
        sent = [
            f"{tables.names[tables.envelopes.values[each].target]} "
            f"{tables.envelopes.values[each].text}"
            for batch in [effect[1], *batches]
            for each in batch
        ]
        return ", ".join(sent) or "nothing"


def _made_of(tables: Tables, slot: int) -> str:
    process = tables.processes[slot]
    return process.kind.__name__ if isinstance(process, NodeProcess) else f"script {process.name}"


def _alike(one: _Content, other: _Content) -> int:
    if len(one) != len(other):
        return -1
    return sum(here == there for here, there in zip(one, other, strict=True))
