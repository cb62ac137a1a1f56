"""Answers a kernel's questions for one mode and one bound. It implements `SetModel`."""

from __future__ import annotations

import copy
import math
from collections.abc import Collection, Iterator, Sequence
from functools import partial

from happysim.kernel.state_sets.contract import NONE, Start, Step
from happysim.kernel.state_sets.process import Arc
from happysim.search.exhaustive.message_liveness import MessageLiveness
from happysim.search.runs import work as prices
from happysim.search.state_sets.checks import Check
from happysim.search.state_sets.declined import Declined
from happysim.search.state_sets.local_graph import LocalGraph, Transition
from happysim.search.state_sets.region import Region
from happysim.step.script_process import ScriptProcess
from happysim.worlds.client_history.impossible import is_impossible
from happysim.worlds.tables.tables import Tables
from happysim.worlds.world import World

# The arguments of `Model.steps`.
Question = tuple[int, int, int, bool]


def repeats_all(tables: Tables) -> bool:
    """Return whether the network of `tables` can deliver each message any number of times."""
    return tables.network.kind == "duplicating" or tables.faults.duplicates == math.inf


class Mode:
    """Which messages of `graph` may repeat, and which are known to be live under that rule.

    If it `is_loose`, all messages of nodes may. Those of client scripts do not, because a repeated
    request is a violation in most protocols. `FreeMode` extends it.
    """

    # Whether it leaves out steps that change nothing.
    omits_steps = False

    def __init__(self, graph: LocalGraph, is_loose: bool) -> None:
        self.graph, self.is_loose = graph, is_loose
        # By process: whether all that it sends may repeat.
        self.repeats = [
            repeats_all(graph.tables) or (is_loose and not isinstance(each, ScriptProcess))
            for each in graph.tables.processes
        ]
        slots = range(graph.count)
        self.liveness = [MessageLiveness(partial(self._has_effect, slot)) for slot in slots]

    def fork(self) -> Mode:
        """Return a copy for one attempt, which needs its own record of the messages it drops."""
        other = copy.copy(self)
        other.liveness = [liveness.fork() for liveness in self.liveness]
        return other

    def _has_effect(self, slot: int, state: int, message: int) -> bool:
        self.graph.work += prices.SET_MESSAGE
        return bool(self.transitions(slot, state, message))

    def transitions(self, slot: int, state: int, message: int) -> list[Transition]:
        """Return those of the graph's transitions that it takes."""
        return self.graph.transitions(slot, state, message)

    def is_live(self, slot: int, state: int, message: int) -> bool:
        """See `SetModel`."""
        return self.liveness[slot].is_live(state, message)

    def sent(self, messages: tuple[int, ...]) -> tuple[int, ...]:
        """Note that a step sends `messages`. Return those that a kernel must put in flight."""
        return messages

    def check_fields(self, checks: Sequence[Check]) -> None:
        """Raise `Declined` if it has reset a field that a step or one of `checks` reads."""

    def reset_fields(self, slot: int) -> int:
        """Return a mask of the fields of process `slot` that it resets in some local states."""
        return 0

    def completed(self, start: Start, arcs: list[Arc]) -> list[Arc]:
        """Return the run `arcs` from `start`, with steps that send messages which it assumes."""
        return arcs

    def check_run(self, first: World, arcs: Sequence[Arc]) -> None:
        """Raise `Declined` if the run `arcs` from `first` needs a message that it has assumed."""

    def learn_from(self, other: Mode) -> None:
        """Take over the local steps that `other` has seen, which saves passes."""
        for own, known in zip(self.liveness, other.liveness, strict=True):
            own.note_all(known)

    def start_of(self, world: World) -> Start:
        """Return the initial state `world` for a kernel."""
        graph = self.graph
        messages = graph.messages_in(world)
        return Start(
            states=graph.states_of(world),
            once=tuple([each for each in messages if not self.repeats[graph.source(each)]]),
            repeating=tuple([each for each in messages if self.repeats[graph.source(each)]]),
            crashes_left=graph.shared.crashes_left(world),
            shared=graph.shared.of_start(world),
        )

    def ask_open_questions(self) -> Iterator[None]:
        """Make the handler calls that `learn` needs, and yield after each."""
        for each in self.liveness:
            yield from each.ask_open_questions()

    def learn(self) -> bool:
        """Return whether no message that was dropped as dead could have had an effect."""
        self.graph.work += prices.SET_EDGE * sum(each.size for each in self.liveness)
        settled = [each.learn() for each in self.liveness]
        return all(settled)


class Model:
    """The steps of `mode` inside `region`, and the `checks` on them.

    It counts work only for questions that are new, because kernels differ in what they cache.
    """

    def __init__(self, mode: Mode, region: Region, checks: Sequence[Check]) -> None:
        self._mode, self._region, self._checks = mode, region, checks
        self._graph = graph = mode.graph
        self._steps: dict[Question, list[Step]] = {}
        # The messages that its steps send, in order of discovery.
        self.messages: dict[int, None] = {}
        self.target = graph.target

    @property
    def questions(self) -> Collection[Question]:
        """The distinct calls of `steps` so far."""
        return self._steps.keys()

    def work(self) -> int:
        """See `SetModel`."""
        return self._graph.work

    def steps(self, slot: int, state: int, message: int, is_pending: bool) -> Sequence[Step]:
        """See `SetModel`."""
        key = slot, state, message, is_pending
        if key not in self._steps:
            self._graph.work += prices.SET_STEPS
            steps = self._computed_steps(*key)
            self._mode.liveness[slot].note(state, (each.after for each in steps if each.after))
            self._steps[key] = steps
        return self._steps[key]

    def _computed_steps(self, slot: int, state: int, message: int, is_pending: bool) -> list[Step]:
        graph, steps = self._graph, []
        for after, sends, change, crashes, effect in self._transitions(slot, state, message):
            is_loop = after == state and not (change or crashes or is_pending)
            repeats = self._mode.repeats[slot] or is_loop or any(map(graph.may_repeat, sends))
            is_exit = after == NONE or self._region.exit_of(slot, after) is not None
            unfree = sends
            if sends and not is_exit:
                self.messages.update(dict.fromkeys(sends))
                unfree = self._mode.sent(sends)
            step = Step(after, unfree, repeats, change, crashes, is_pending, is_exit, effect)
            steps.append(step)
            if is_pending and graph.tables.faults.duplicates and effect and not is_exit:
                with_copy = graph.shared.change_of(effect, "duplicates")
                steps.append(step._replace(change=with_copy, consumes=False))
        return steps

    def _transitions(self, slot: int, state: int, message: int) -> list[Transition]:
        """Return the graph's transitions, and the crashes inside handlers that `Growth` cuts."""
        transitions = self._mode.transitions(slot, state, message)
        if self._region.growth is None or not self._graph.tables.faults.crashes:
            return transitions
        cut_fields = set()
        for transition in transitions:
            cut = None if transition.after == NONE else self._region.exit_of(slot, transition.after)
            if cut is not None and cut.excess is not None:
                quantity, _ = cut.excess
                cut_fields.add(quantity.path[0])
        for field in sorted(cut_fields):
            transitions = transitions + self._graph.hidden_crashes(slot, state, message, field)
        return transitions

    def is_live(self, slot: int, state: int, message: int) -> bool:
        """See `SetModel`."""
        return self._mode.is_live(slot, state, message)

    def drop(self, slot: int, state: int, message: int) -> None:
        """See `SetModel`."""
        self._mode.liveness[slot].drop(state, message)

    def changed(self, shared: int, change: int) -> int:
        """See `SetModel`. Raises `Declined` if only a repeated message may be at fault."""
        after = self._graph.shared.changed(shared, change)
        history = -1 if after == NONE else self._graph.shared.history(after)
        if history >= 0 and is_impossible(self._graph.tables.histories.values[history]):
            if self._mode.is_loose or self._mode.omits_steps:
                raise Declined("a repeated message makes the history impossible")
            if self._graph.network.is_weaker:
                raise Declined("messages out of order make the history impossible")
        return after

    def class_of(self, check: int, slot: int, before: int, after: int) -> int:
        """See `SetModel`."""
        return self._checks[check].class_of(slot, before, after)

    def evaluate(self, check: int, classes: Sequence[int]) -> int:
        """See `SetModel`."""
        return self._checks[check].evaluate(classes)
