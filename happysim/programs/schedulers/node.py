"""The single node that runs all programs of a search, because they share one clock.

Beside nodes or scripts, and in a simulation, each program has its own node: see `members.py`.
"""

from __future__ import annotations

import atexit
import re
import weakref
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Any, ClassVar

from happysim.content.freeze import Frozen, freeze, thaw
from happysim.errors import HappysimError, ScenarioError
from happysim.model.choice import BUDGETS, Faults
from happysim.model.host import Host
from happysim.model.node import ONE_NODE, TIMED, Node, durable, on
from happysim.model.note import joined
from happysim.model.program_control import Branched
from happysim.model.program_node import ProgramNode
from happysim.programs.blame import own_errors_rejected
from happysim.programs.config import ProgramConfig, in_one_world
from happysim.programs.schedulers.members import joint, timed
from happysim.programs.schedulers.search.branches import branches
from happysim.programs.schedulers.search.pauses import PausingSearch
from happysim.programs.schedulers.search.picks import Picks
from happysim.programs.schedulers.search.program_search import BEGINS, ProgramSearch, Reached
from happysim.programs.schedulers.search.transition import Transition
from happysim.programs.schedulers.search.with_servers import ServerSearch, faults_with_servers
from happysim.programs.servers.states import ServerStates
from happysim.programs.states.view import ProgramView

# The name of the node of several programs.
SEVERAL = "programs"


# Runs must be closed before they are garbage collected, or their `finally` blocks would change real
# globals. A finalizer cannot do that, because it may run at any line.
_SYSTEMS: dict[ProgramSearch, weakref.ref[type]] = {}


@atexit.register
def _close_runs(of_all: bool = True) -> None:
    for system, node in list(_SYSTEMS.items()):
        if of_all or node() is None:
            system.close()
            del _SYSTEMS[system]
        elif any(each.has_threads for each in system.states.values()):
            system.close()  # Its paused runs are only a cache, and they hold OS threads.


def _of_the_only(name: str) -> property:
    return property(lambda self: getattr(self.happysim_member(self.name), name))


class Program(ProgramNode, Node):
    """The state of all programs: the position of their tasks, and the enabled events.

    Each event is one step, and one choice of the search.
    """

    happysim_is_searched: ClassVar[bool] = True
    happysim_is_costly: ClassVar[bool] = True
    happysim_config: ClassVar[ProgramConfig]
    _system: ClassVar[ProgramSearch]

    tasks: tuple[str, ...] = ()
    state: str = ""
    options: tuple[str, ...] = (BEGINS,)

    def on_start(self, host: Host) -> None:
        host.set_timer("next", seconds=0)

    @on.timer("next")
    def go_on(self, host: Host) -> None:
        """Take one event, and run the programs until the next choice."""
        picks = Picks(host, self._system.mode)
        reached, change = self._after(self.name, self.state, vars(self).get("disks", ()), picks)
        vars(self).update(zip(self.happysim_fields, map(thaw, self._fields(reached)), strict=True))
        if "disks" in vars(self):
            host.sync()
        for record in change.records:
            host._record_for(*record)
        if reached.options:
            host.set_timer("next", seconds=reached.wait)

    @classmethod
    def happysim_branches(cls, name: str, fields: tuple[Frozen, ...]) -> Iterator[Branched]:
        """Yield each outcome of `go_on`, without the cost of a host and of thawing the node."""
        state: Any = fields[1]
        disks = thaw(fields[-1]) if not state and "disks" in cls.happysim_fields else ()
        for branch in branches():
            try:
                reached, change = cls._after(name, state, disks, Picks(branch, cls._system.mode))
            except HappysimError:
                raise
            except Exception as error:
                yield ", ".join(branch.texts), error, (), None
            else:
                wait = reached.wait if reached.options else None
                yield ", ".join(branch.texts), cls._fields(reached), change.records, wait

    @classmethod
    def _after(cls, name: str, state: str, disks: Any, picks: Picks) -> tuple[Reached, Transition]:
        system = cls._system
        with own_errors_rejected(name):
            if not state:
                return system.begin(disks, picks)
            return system.after(state, system.event(state, picks), picks)

    @classmethod
    def _fields(cls, reached: Reached) -> tuple[Frozen, ...]:
        """Return the frozen fields in a state, in their order of declaration."""
        parts, programs = [], reached.moment.programs
        options = (tuple, *reached.options)
        if not cls.happysim_members:
            return freeze(programs[0].tasks), reached.name, options
        found: list[Frozen] = [(tuple,), reached.name, options]
        for states, local in zip(cls._system.states.values(), programs):  # noqa: B905
            if local.frozen is None:
                local.frozen = freeze(local.tasks), local.name, states.down(local.disk).name
            parts.append(local.frozen)
            found += local.frozen[:2]
        if len(found) < len(cls.happysim_fields):
            found.append((tuple, *[each[2] for each in parts]))
        return tuple(found)

    def happysim_member(self, name: str) -> Any:
        """Return a read-only view of the program `name`."""
        system = self._system
        states = system.states[name]
        first = system.first[list(system.states).index(name)]
        if field := self.happysim_members.get(name):
            local = states.known.get(getattr(self, f"{field}_state"), first)
            if isinstance(states, ServerStates):
                return states.view(local)
            return ProgramView(states, local)
        return ProgramView(
            states, system.known[self.state].moment.programs[0] if self.state else first
        )

    def happysim_faults(self) -> tuple[dict[str, float], tuple[tuple[str, ...], ...]]:
        """Return what is left of the programs' budgets, and the sides of their partition."""
        system = self._system
        moment = system.known[self.state].moment if self.state else None
        spent, side = (moment.spent, moment.side) if moment else ((), ())
        budgets = [*zip(BUDGETS, system.faults.budgets, strict=True)]
        budgets.append(("pauses", system.faults.pauses))
        left = {name: budget - spent.count(name) for name, budget in budgets if budget}
        far = tuple(name for name in system.states if name not in side)
        return left, (side, far) if side else ()

    app, arguments, globals = map(_of_the_only, ("app", "arguments", "globals"))
    read, result, is_done, files = map(_of_the_only, ("read", "result", "is_done", "files"))

    @classmethod
    def happysim_held_fixed(cls) -> Sequence[str]:
        return cls._system.assumptions()

    @classmethod
    def happysim_gap(cls) -> str:
        return joined(cls._system.remarks.gaps)

    @classmethod
    def happysim_join(
        cls, processes: tuple[Any, ...], faults: Faults, allows: frozenset[str], form: str
    ) -> tuple[tuple[Any, ...], Faults]:
        """Return `processes` with their programs turned into nodes, and the world's own faults."""
        given = [each for each in processes if isinstance(each, Program)]
        others = [each for each in processes if not isinstance(each, Program)]
        nodes = [each.name for each in others if isinstance(each, Node)]
        names = tuple(each.name for each in given)
        _check_names(names, [getattr(each, "name", "") for each in others], faults)
        servers = [each.name for each in given if each.happysim_config.server is not None]
        if servers:
            faults = faults_with_servers(faults, servers, names, bool(others), form == TIMED)
        elif faults.pauses and others and form != TIMED:
            raise ScenarioError(
                "Faults(pauses=...) needs a world of programs and servers alone, because nodes and "
                "scripts are untimed; remove it, or simulate the world with a Pause"
            )
        if form == TIMED or (others and form != ONE_NODE):
            return _as_members(processes, faults, allows, form), faults
        # A single program without a disk is an ordinary node, and crashes like one.
        is_node = len(given) == 1 and not (given[0].happysim_config.folder or faults.pauses)
        lossy = Faults(faults.drops, faults.duplicates, droppable=faults.droppable)
        inner = lossy if is_node else faults
        if is_node:
            outer = faults if others else replace(faults, drops=0, duplicates=0)
        else:
            outer = _of_nodes(faults, nodes) if others else Faults()
        starts = [each.happysim_config for each in given]
        world = {"faults": inner, "allows": allows, "may_crash": bool(faults.crashes)}
        made = _node(in_one_world(starts, **world), is_node)
        others.insert(processes.index(given[0]), made)
        return tuple(others), outer


def _as_members(
    processes: tuple[Any, ...], faults: Faults, allows: frozenset[str], form: str
) -> tuple[Any, ...]:
    by_name = {getattr(each, "name", ""): each for each in processes}
    names = tuple(name for name, each in by_name.items() if isinstance(each, Program))
    starts = in_one_world(
        [by_name[name].happysim_config for name in names],
        faults=faults,
        allows=allows,
        others=tuple(name for name in by_name if name not in names),
        scripts=tuple(name for name, each in by_name.items() if not isinstance(each, Node)),
    )
    system, made = (timed if form == TIMED else joint)(starts)
    _close_runs(of_all=False)
    _SYSTEMS[system] = weakref.ref(type(made[0]))
    return tuple(made.pop(0) if isinstance(each, Program) else each for each in processes)


def _check_names(names: Sequence[str], others: Sequence[str], faults: Faults) -> None:
    known = [*names, *others]
    for name in names:
        if known.count(name) > 1 or (name == SEVERAL and len(names) > 1):
            raise ScenarioError(f"the name {name!r} is used twice; give each program a unique name")
    for name in (*faults.crashable, *(each for side in faults.splits for each in side)):
        if name not in known:
            raise ScenarioError(f"Faults(...): {name!r} is not a node or program in this world")
    for name, _ in faults.upgrades:
        if name in names:
            raise ScenarioError(
                f"Faults(upgrades=...): {name!r} is a program; only nodes can be upgraded"
            )


def _of_nodes(faults: Faults, nodes: Sequence[str]) -> Faults:
    """Restrict `faults` to the `nodes` beside the programs, as older traces expect."""
    sides = [tuple(name for name in side if name in nodes) for side in faults.splits]
    faults = replace(faults, splits=tuple(filter(None, sides)))
    if sides and not faults.splits:
        faults = replace(faults, partitions=0, heals=0)
    if crashable := tuple(name for name in nodes if name in (faults.crashable or nodes)):
        return replace(faults, crashable=crashable)
    kept = ("drops", "duplicates", "partitions", "heals", "splits", "ignores_unknown")
    return Faults(droppable=faults.droppable, **{name: getattr(faults, name) for name in kept})


def _node(starts: Sequence[ProgramConfig], is_node: bool) -> Program:
    timing = PausingSearch if starts[0].faults.pauses else ProgramSearch
    system = (ServerSearch if starts[0].servers else timing)(starts, renumbers=True)
    members: dict[str, str] = {}
    for at, start in enumerate(() if is_node else starts):
        field = re.sub(r"\W|^(?=\d)", "_", start.name, flags=re.ASCII)
        members[start.name] = f"{field}_{at}" if field in members.values() else field
    fields: dict[str, Any] = {}
    for field in members.values():
        fields |= {f"{field}_tasks": (), f"{field}_state": ""}
    if any(each.folder for each in starts):
        fields["disks"] = durable(())
    held = {"_system": system, "happysim_members": members, "__module__": __name__}
    held["happysim_control"] = system
    held["happysim_hidden"] = frozenset(
        {"state", "disks", *(f"{field}_state" for field in members.values())}
    )
    kind: Any = type(
        "Program", (Program,), {**held, **fields, "__annotations__": dict.fromkeys(fields, Any)}
    )
    _close_runs(of_all=False)
    _SYSTEMS[system] = weakref.ref(kind)
    made: Program = kind(starts[0].name if is_node else SEVERAL)
    return made
