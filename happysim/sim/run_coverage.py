"""Coverage of simulated runs: which handlers ran, and which branches they took."""

from __future__ import annotations

import inspect
import sys
from collections.abc import Iterable, Iterator, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from functools import partial
from types import CodeType, FrameType

from happysim.model.actions import action_name
from happysim.model.choice import Choice, Kind
from happysim.model.message_class import declared_class
from happysim.model.timer import is_named
from happysim.sandbox.ownership import Owner, Ownership, owner_of_file
from happysim.sim.runtime.node import LiveNode
from happysim.spec.coverage import Coverage
from happysim.spec.coverage.branches import Arcs, tracing
from happysim.spec.coverage.goals import (
    Lacks,
    branch_goals,
    handler_goal,
    home_of_handler,
    node_classes,
    traced_files,
)
from happysim.step.process import NodeProcess
from happysim.worlds.tables.tables import Tables


@dataclass
class RunCoverage:
    """The handler and branch coverage of simulated runs. Workers can pickle it and send it."""

    declared: Coverage = field(default_factory=Coverage)
    traced: dict[str, Arcs] = field(default_factory=dict)

    def tracing(self, tables: Tables, ownership: Ownership) -> AbstractContextManager[object]:
        """Trace the lines that handlers execute in this context, but not those of properties."""
        entries = {code for _, process in node_classes(tables) for code in _entries(process)}
        if tables.has_programs:
            entries.add(sys.modules["asyncio"].Handle._run.__code__)

        def is_in_handler(frame: FrameType | None) -> bool:
            while frame is not None and frame.f_code not in entries:
                frame = frame.f_back
            return frame is not None

        return tracing(traced_files(ownership), self.traced, is_in_handler)

    def note(self, tables: Tables, schedule: Iterable[Choice]) -> None:
        """Record the messages, timers and actions in the `schedule` of a run."""
        happened: dict[tuple[str, Kind], set[str]] = {}
        for choice in schedule:
            happened.setdefault((choice.node, choice.kind), set()).add(choice.what)
        for _, process in node_classes(tables):
            self.declared |= Coverage(dict(_declared(process, happened)))

    def add(self, other: RunCoverage) -> None:
        """Merge the coverage of `other` into this one."""
        self.declared |= other.declared
        for file, arcs in other.traced.items():
            for line, following in arcs.items():
                self.traced.setdefault(file, {}).setdefault(line, set()).update(following)

    @property
    def whole(self) -> Coverage:
        """The coverage report."""
        return self.declared | Coverage(dict(branch_goals(self.traced)))


def actions_taken(nodes: Sequence[LiveNode]) -> dict[str, bool]:
    """Map the title of each user-defined action of `nodes` to whether it ran or is due to run."""
    declared = {(live.kind, name): False for live in nodes for name in live.guards}
    for live in nodes:
        due = ((live.kind, action_name(step)) for step in live.actions)
        declared |= dict.fromkeys((*live.taken, *due), True)
    found: dict[str, bool] = {}
    for (kind, name), was_enabled in declared.items():
        title, file, _ = home_of_handler(kind, name)
        if owner_of_file(file) not in (Owner.ENGINE, Owner.PROTOCOL):
            found[title] = found.get(title, False) or was_enabled
    return dict(sorted(found.items()))


def _entries(process: NodeProcess) -> Iterator[CodeType]:
    """Yield the code objects of the handlers and guards of `process`."""
    declared = process.kind.happysim_handlers
    names = ("on_start", *declared.messages.values(), *declared.timers.values(), *declared.actions)
    guards = (each for action in declared.actions.values() for each in (action.when, action.over))
    for function in (*(getattr(process.kind, name) for name in names), *guards):
        if not function:
            continue
        for each in (function, inspect.unwrap(function)):
            if isinstance(code := getattr(each, "__code__", None), CodeType):
                yield code


def _declared(process: NodeProcess, happened: dict[tuple[str, Kind], set[str]]) -> Lacks:
    def texts(*kinds: Kind) -> set[str]:
        return {text for kind in kinds for text in happened.get((process.name, kind), ())}

    declared, goal = process.kind.happysim_handlers, partial(handler_goal, process.kind)
    arrived = {*map(declared_class, texts(Kind.DELIVER, Kind.DUPLICATE))}
    for message, name in declared.messages.items():
        # Two stages, because in a search a message can arrive without being handled.
        stages = dict.fromkeys(("never arrives", "is never handled"), message.__name__ in arrived)
        yield from goal("messages", name, message.__name__, stages)
    for timer, name in declared.timers.items():
        has_fired = any(is_named(text, [timer]) for text in texts(Kind.FIRE))
        yield from goal("timers", name, f"the timer {timer}", {"never fires": has_fired})
    taken = {*map(action_name, texts(Kind.ACT))}
    for name in declared.actions:
        yield from goal("actions", name, "the action", {"is never taken": name in taken})
