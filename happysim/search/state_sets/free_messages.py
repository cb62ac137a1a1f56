"""The mode in which some kinds of message are *free*: in flight from the start, and forever.

No step needs to send a free message, so more steps are silent. Above all, a stale request whose
only effect is a free refusal is dead, and boxes no longer differ in which of those they hold.

The free messages are those of the chosen kinds that any step has been seen to send, including the
replies to requests that were dropped. A pass counts only if it has seen no new one. Then each real
run is a run of this mode, without its steps that change nothing. So a proof stands, but a violation
or a witness counts only if it replays. The mode also resets dead fields; see `dead_fields.py`.
"""

from __future__ import annotations

import math
from collections.abc import Hashable, Mapping, Sequence
from typing import Any

from happysim.kernel.state_sets.contract import NONE, Start, Step
from happysim.kernel.state_sets.process import Arc
from happysim.search.state_sets.checks import Check
from happysim.search.state_sets.dead_fields import FieldReset, is_flag
from happysim.search.state_sets.declined import Declined
from happysim.search.state_sets.local_graph import LocalGraph, Transition
from happysim.search.state_sets.model import Mode
from happysim.step.local_step import is_response
from happysim.step.script_process import ScriptProcess
from happysim.worlds.world import World

# Resetting dead fields only merges states, so it deserves most of the work even without free kinds.
_GAIN_OF_RESETS = 2


class Refuted(Declined):
    """A `FreeMode` has assumed too much. `weaker` is the mode to try in its place."""

    def __init__(self, weaker: FreeMode) -> None:
        super().__init__("a free message or a dead field has allowed too many runs")
        self.weaker = weaker


class FreeMode(Mode):
    """The messages of `kinds` are free, and `resets` resets the dead fields of some processes.

    `kinds` maps each result of `kind_of` to the factor by which it has saved boxes in a trial.
    """

    omits_steps = True

    def __init__(
        self,
        graph: LocalGraph,
        is_loose: bool,
        kinds: Mapping[Hashable, float],
        resets: Mapping[int, FieldReset],
    ) -> None:
        super().__init__(graph, is_loose)
        self.kinds = kinds
        self.resets = resets
        # Its forks share these, because they share the answers about dead messages.
        self.free: set[int] = set()
        self._splits: dict[tuple[int, ...], tuple[tuple[int, ...], tuple[int, ...]]] = {}

    @property
    def gain(self) -> float:
        """The factor by which it is expected to save work."""
        gain = math.prod(self.kinds.values())
        if self.resets:
            gain *= _GAIN_OF_RESETS
        return gain

    def transitions(self, slot: int, state: int, message: int) -> list[Transition]:
        graph = self.graph
        transitions = graph.transitions(slot, state, message)
        reset = self.resets.get(slot)
        if reset is not None:
            reset.fields.note_steps(state, message, transitions)
        kept = []
        for real in transitions:
            transition = real
            if reset is not None and real.after not in (NONE, state):
                transition = Transition(reset.of(real.after), *real[1:])
            if transition.after != state or transition.change or self._split(real.sends)[1]:
                kept.append(transition)
            else:
                # The request may now be dropped as dead, so its reply must be in flight.
                self.free.update(real.sends)
        return kept

    def is_live(self, slot: int, state: int, message: int) -> bool:
        # All boxes have a free message, so dropping it saves none, and may cost another pass.
        return message in self.free or super().is_live(slot, state, message)

    def sent(self, messages: tuple[int, ...]) -> tuple[int, ...]:
        free, others = self._split(messages)
        self.free.update(free)
        return others

    def _split(self, messages: tuple[int, ...]) -> tuple[tuple[int, ...], tuple[int, ...]]:
        """Return those of `messages` that are free, and the others."""
        split = self._splits.get(messages)
        if split is None:
            free = [message for message in messages if kind_of(self.graph, message) in self.kinds]
            others = [message for message in messages if message not in free]
            split = tuple(free), tuple(others)
            self._splits[messages] = split
        return split

    def start_of(self, world: World) -> Start:
        start = super().start_of(world)
        return start._replace(repeating=tuple(sorted(self.free.union(start.repeating))))

    def check_fields(self, checks: Sequence[Check]) -> None:
        resets = {}
        for slot, reset in self.resets.items():
            for check in checks:
                reset.fields.note_checked(check.fields_read(slot))
            resets[slot] = reset.corrected()
        if resets != self.resets:
            raise Refuted(FreeMode(self.graph, self.is_loose, self.kinds, resets))

    def reset_fields(self, slot: int) -> int:
        return self.resets[slot].mask if slot in self.resets else 0

    def completed(self, start: Start, arcs: list[Arc]) -> list[Arc]:
        """Let each client make its first request at once, if that is free and `arcs` needs it."""
        delivered = self.free.intersection(arc.message for arc in arcs)
        for slot, process in enumerate(self.graph.tables.processes):
            if not isinstance(process, ScriptProcess):
                continue
            for call in self.graph.transitions(slot, start.states[slot], NONE):
                if delivered.intersection(call.sends) and not call.change:
                    step = Step(call.after, call.sends, False, NONE, 0, False, False, call.effect)
                    others = [arc for arc in arcs if arc.step.effect is not call.effect]
                    arcs = [Arc(needs=0, after=NONE, message=NONE, step=step), *others]
        return arcs

    def check_run(self, first: World, arcs: Sequence[Arc]) -> None:
        graph = self.graph
        in_flight = graph.messages_in(first)
        missing = []
        for arc in arcs:
            if arc.message in self.free and arc.message not in in_flight:
                missing.append(arc.message)
            elif arc.message in self.free and not self.repeats[graph.source(arc.message)]:
                in_flight.remove(arc.message)
            if arc.step.effect is not None:
                in_flight += graph.sent_by(arc.step.effect)
        if missing:
            kinds = dict(self.kinds)
            del kinds[kind_of(graph, missing[-1])]
            raise Refuted(FreeMode(graph, self.is_loose, kinds, self.resets))


def kind_of(graph: LocalGraph, message: int) -> Hashable:
    """Return the class of `message`, with the values of its Boolean and enumerated fields."""
    frozen: Any = graph.tables.envelopes.values[graph.envelope(message)].message
    if is_response(frozen):
        return (frozen[0],)
    return (frozen[0], *filter(is_flag, frozen[1:]))
