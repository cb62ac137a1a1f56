"""The single node that runs all programs of a search, because they share one clock.

Beside nodes or scripts, and in a simulation, each program has its own node: see `members.py`.
"""

from __future__ import annotations

import atexit
import re
import weakref
from collections.abc import Iterator, Sequence
from dataclasses import replace
from inspect import ismethod
from typing import Any, ClassVar

from happysim.content.freeze import Frozen, freeze, thaw
from happysim.errors import HappysimError, ScenarioError
from happysim.model.choice import BUDGETS
from happysim.model.faults import Faults
from happysim.model.host import Host
from happysim.model.node import Node, durable, on
from happysim.model.note import Note, joined
from happysim.model.program_control import Branched
from happysim.model.program_form import BY_HASH, ENDLESS, ON_LINKS, ONE_NODE, TIMED
from happysim.model.program_node import Preemptions, ProgramNode, RunPhase
from happysim.model.site import OLD_PACE
from happysim.model.submission import Submission
from happysim.programs.config import US_PER_S, ProgramConfig, in_one_world
from happysim.programs.internal_errors import own_errors_rejected
from happysim.programs.schedulers.members import joint, timed
from happysim.programs.schedulers.search.branches import branches
from happysim.programs.schedulers.search.global_state import Visited
from happysim.programs.schedulers.search.pauses import PausingSearch
from happysim.programs.schedulers.search.picks import Picks
from happysim.programs.schedulers.search.program_search import BEGINS, ProgramSearch
from happysim.programs.schedulers.search.transition import Transition
from happysim.programs.schedulers.search.with_servers import ServerSearch, faults_with_servers
from happysim.programs.servers.server_cache import ServerCache
from happysim.programs.servers.server_view import ServerView
from happysim.programs.states.local_state import LocalState
from happysim.programs.states.views.program_view import ProgramView
from happysim.sandbox.forking import THREAD_CLEANERS

# The name of the node of several programs.
SEVERAL = "programs"


# Runs must be closed before they are garbage collected, or their `finally` blocks would change real
# globals. A finalizer cannot do that, because it may run at any line.
_SEARCHES: dict[ProgramSearch, weakref.ref[type]] = {}


@atexit.register
def _close_runs(of_all: bool = True) -> None:
    for search, node in list(_SEARCHES.items()):
        is_held = node() is not None or any(e.has_outside_views for e in search.caches.values())
        if of_all or not is_held:
            search.close()
            del _SEARCHES[search]
        elif any(each.has_threads for each in search.caches.values()):
            search.close()  # Its paused instances are only a cache, and they hold OS threads.


THREAD_CLEANERS.append(lambda: _close_runs(of_all=False))


def _of_the_only(name: str) -> property:
    return property(lambda self: getattr(self.happysim_member(self.name), name))


class Program(ProgramNode, Node):
    """The state of all programs: the position of their tasks, and the enabled events.

    Each event is one step, and one choice of the search.
    """

    happysim_is_searched: ClassVar[bool] = True
    happysim_is_costly: ClassVar[bool] = True
    happysim_config: ClassVar[ProgramConfig]
    _search: ClassVar[ProgramSearch]

    tasks: tuple[str, ...] = ()
    state: str = ""
    options: tuple[str, ...] = (BEGINS,)

    def on_start(self, host: Host) -> None:
        host.set_timer("next", seconds=0)

    @on.timer("next")
    def go_on(self, host: Host) -> None:
        """Choose one enabled event, and run the programs until the scheduler must choose again."""
        picks = Picks(host, self._search.mode)
        visited, transition = self._after(self.name, self.state, vars(self).get("disks", ()), picks)
        vars(self).update(zip(self.happysim_fields, map(thaw, self._fields(visited)), strict=True))
        if "disks" in vars(self):
            host.sync()
        for record in transition.records:
            host._record_for(*record)
        if visited.options:
            host.set_timer("next", seconds=visited.wait)

    @classmethod
    def happysim_branches(cls, name: str, fields: tuple[Frozen, ...]) -> Iterator[Branched]:
        """Yield each successor of the node with the frozen `fields`, like `go_on` but faster.

        Each is (text of the choices, new fields or the exception, client history records, seconds
        until the next event or None).
        """
        state: Any = fields[1]
        disks = thaw(fields[-1]) if not state and "disks" in cls.happysim_fields else ()
        for branch in branches():
            try:
                visited, transition = cls._after(
                    name, state, disks, Picks(branch, cls._search.mode)
                )
            except HappysimError:
                raise
            except Exception as error:
                yield ", ".join(branch.texts), error, (), None
            else:
                wait = visited.wait if visited.options else None
                yield ", ".join(branch.texts), cls._fields(visited), transition.records, wait

    @classmethod
    def _after(cls, name: str, state: str, disks: Any, picks: Picks) -> tuple[Visited, Transition]:
        search = cls._search
        with own_errors_rejected(name):
            if not state:
                return search.begin(disks, picks)
            return search.after(state, search.event(state, picks), picks)

    @classmethod
    def _fields(cls, visited: Visited) -> tuple[Frozen, ...]:
        """Return this node's field values, as immutable data, in the global state `visited`."""
        parts, programs = [], visited.state.shown
        options = (tuple, *visited.options)
        if not cls.happysim_members:
            return freeze(programs[0].tasks), visited.name, options
        found: list[Frozen] = [(tuple,), visited.name, options]
        for cache, local in zip(cls._search.caches.values(), programs):  # noqa: B905
            if local.frozen is None:
                local.frozen = freeze(local.tasks), local.name, cache.down(local.disk).name
            parts.append(local.frozen)
            found += local.frozen[:2]
        if len(found) < len(cls.happysim_fields):
            found.append((tuple, *[each[2] for each in parts]))
        return tuple(found)

    def happysim_phase(self) -> RunPhase:
        return self._search.phase_of(self.state)

    def happysim_locals(self) -> Sequence[LocalState]:
        """Return the current local states of the programs, once they have started."""
        return self._search.known[self.state].state.programs if self.state else ()

    def happysim_is_between_lines(self) -> bool:
        return any(local.is_between_lines for local in self.happysim_locals())

    def happysim_preemptions(self) -> list[Preemptions]:
        return [local.default_preemptions for local in self.happysim_locals()]

    def happysim_is_between_callbacks(self) -> bool:
        return any(local.is_between_callbacks for local in self.happysim_locals())

    def happysim_neglected(self) -> tuple[Note, ...]:
        return tuple(note for local in self.happysim_locals() for note in local.neglected)

    def happysim_cycle(self) -> Iterator[tuple[Frozen, ...]]:
        return map(self._fields, self._search.cycle_of(self.state))

    def happysim_member(self, name: str) -> Any:
        """Return a read-only view of the program `name`."""
        search = self._search
        cache = search.caches[name]
        first = search.first[list(search.caches).index(name)]
        if field := self.happysim_members.get(name):
            local = cache.known.get(getattr(self, f"{field}_state"), first)
            if isinstance(cache, ServerCache):
                return ServerView(cache, local)
            return ProgramView(cache, local)
        return ProgramView(
            cache, search.known[self.state].state.programs[0] if self.state else first
        )

    @property
    def happysim_is_plain(self) -> bool:
        """Whether this program, which is not yet in a world, runs a plain function on a thread."""
        return self.happysim_config.is_plain

    @property
    def happysim_allows(self) -> frozenset[str]:
        """The words of `allows=` of this program, which is not yet in a world."""
        return self.happysim_config.allows

    def happysim_serve(self, submission: Submission | None, poll_seconds: float = 0) -> None:
        config = self.happysim_config
        # Accessors and `submit` need the object behind a target such as `server.run`.
        target = config.target.__self__ if ismethod(config.target) else config.target
        served = replace(
            config, target=target, daemon=True, submission=submission, has_own_machine=True
        )
        if not OLD_PACE.get():
            served = replace(served, skips_switches=True, poll_us=round(poll_seconds * US_PER_S))
        vars(self)["happysim_config"] = served

    def happysim_faults(self) -> tuple[dict[str, float], tuple[tuple[str, ...], ...]]:
        """Return the programs' remaining fault budgets, and the sides of their partition."""
        search = self._search
        global_state = search.known[self.state].state if self.state else None
        spent, side = (global_state.spent, global_state.side) if global_state else ((), ())
        budgets = [*zip(BUDGETS, search.faults.budgets, strict=True)]
        budgets.append(("pauses", search.faults.pauses))
        left = {name: budget - spent.count(name) for name, budget in budgets if budget}
        far = tuple(name for name in search.caches if name not in side)
        return left, (side, far) if side else ()

    app, arguments, globals = map(_of_the_only, ("app", "arguments", "globals"))
    read, result, is_done, files = map(_of_the_only, ("read", "result", "is_done", "files"))

    @classmethod
    def happysim_held_fixed(cls) -> Sequence[str]:
        return cls._search.assumptions()

    @classmethod
    def happysim_gap(cls) -> str:
        return joined(cls._search.notes.gaps)

    @classmethod
    def happysim_join(
        cls, processes: tuple[Any, ...], faults: Faults, allows: frozenset[str], form: str
    ) -> tuple[tuple[Any, ...], Faults]:
        """Return `processes` with their programs turned into nodes, and the remaining faults.

        Those are the faults that the world injects itself, rather than the programs' scheduler.
        `form` says whether the world is simulated, or must keep all programs in one node.
        """
        given = [each for each in processes if isinstance(each, Program)]
        others = [each for each in processes if not isinstance(each, Program)]
        nodes = [each.name for each in others if isinstance(each, Node)]
        names = tuple(each.name for each in given)
        _check_names(names, [getattr(each, "name", "") for each in others], faults)
        servers = [each.name for each in given if each.happysim_config.server is not None]
        is_timed = form in (TIMED, ON_LINKS, BY_HASH)
        if servers:
            faults = faults_with_servers(faults, servers, names, bool(others), is_timed)
        elif faults.pauses and others and not is_timed:
            raise ScenarioError(
                "Faults(pauses=...) needs a world of programs and servers alone, because nodes and "
                "scripts are untimed; remove it, or give the world a timing="
            )
        if is_timed or (others and form != ONE_NODE):
            return _as_members(processes, faults, allows, form), faults
        # A single program without a disk is an ordinary node, and crashes like one.
        is_node = len(given) == 1 and not (given[0].happysim_config.folder or faults.pauses)
        lossy = Faults(faults.drops, faults.duplicates, droppable=faults.droppable)
        inner = lossy if is_node else faults
        if is_node:
            outer = faults if others else replace(faults, drops=0, duplicates=0)
        else:
            outer = _of_nodes(faults, nodes) if others else Faults()
        configs = [each.happysim_config for each in given]
        world = {"faults": inner, "allows": allows, "may_crash": bool(faults.crashes)}
        made = _node(in_one_world(configs, **world, is_endless=form == ENDLESS), is_node)
        others.insert(processes.index(given[0]), made)
        return tuple(others), outer


def _as_members(
    processes: tuple[Any, ...], faults: Faults, allows: frozenset[str], form: str
) -> tuple[Any, ...]:
    by_name = {getattr(each, "name", ""): each for each in processes}
    names = tuple(name for name, each in by_name.items() if isinstance(each, Program))
    configs = in_one_world(
        [by_name[name].happysim_config for name in names],
        faults=faults,
        allows=allows,
        is_on_links=form == ON_LINKS,
        orders_by_hash=form == BY_HASH,
        others=tuple(name for name in by_name if name not in names),
        scripts=tuple(name for name, each in by_name.items() if not isinstance(each, Node)),
        is_endless=form == ENDLESS,
    )
    search, made = (timed if form in (TIMED, ON_LINKS, BY_HASH) else joint)(configs)
    _close_runs(of_all=False)
    _SEARCHES[search] = weakref.ref(type(made[0]))
    return tuple(made.pop(0) if isinstance(each, Program) else each for each in processes)


def _check_names(names: Sequence[str], others: Sequence[str], faults: Faults) -> None:
    known = [*names, *others]
    for name in names:
        if known.count(name) > 1 or (name == SEVERAL and len(names) > 1):
            raise ScenarioError(f"the name {name!r} is used twice; give each program a unique name")
    for name in (*faults.crashable, *(each for side in faults.splits for each in side)):
        if name not in known:
            raise ScenarioError(f"Faults(...): {name!r} is not a node or program in this world")
    restored = [name for name in names if name in (faults.crashable or names)]
    if faults.restores and restored:
        raise ScenarioError(
            f"Faults(restores=...): {restored[0]!r} is a program, and only the disk of a node can "
            "be restored; use stales= or wipes=, or list only nodes in crashable="
        )
    for name, _ in faults.upgrades:
        if name in names:
            raise ScenarioError(
                f"Faults(upgrades=...): {name!r} is a program; only nodes can be upgraded"
            )


def _of_nodes(faults: Faults, nodes: Sequence[str]) -> Faults:
    """Restrict `faults` to the ordinary `nodes`, leaving out programs, as older traces expect."""
    sides = [tuple(name for name in side if name in nodes) for side in faults.splits]
    faults = replace(faults, splits=tuple(filter(None, sides)))
    if sides and not faults.splits:
        faults = replace(faults, partitions=0, heals=0)
    if crashable := tuple(name for name in nodes if name in (faults.crashable or nodes)):
        return replace(faults, crashable=crashable)
    kept = ("drops", "duplicates", "partitions", "heals", "splits", "ignores_unknown")
    return Faults(droppable=faults.droppable, **{name: getattr(faults, name) for name in kept})


def _node(configs: Sequence[ProgramConfig], is_node: bool) -> Program:
    timing = PausingSearch if configs[0].faults.pauses else ProgramSearch
    search = (ServerSearch if configs[0].servers else timing)(configs, renumbers=True)
    members: dict[str, str] = {}
    for at, config in enumerate(() if is_node else configs):
        field = re.sub(r"\W|^(?=\d)", "_", config.name, flags=re.ASCII)
        members[config.name] = f"{field}_{at}" if field in members.values() else field
    fields: dict[str, Any] = {}
    for field in members.values():
        fields |= {f"{field}_tasks": (), f"{field}_state": ""}
    if any(each.folder for each in configs):
        fields["disks"] = durable(())
    held = {"_search": search, "happysim_members": members, "__module__": __name__}
    held["happysim_control"] = search
    held["happysim_hidden"] = frozenset(
        {"state", "disks", *(f"{field}_state" for field in members.values())}
    )
    kind: Any = type(
        "Program", (Program,), {**held, **fields, "__annotations__": dict.fromkeys(fields, Any)}
    )
    _close_runs(of_all=False)
    _SEARCHES[search] = weakref.ref(kind)
    made: Program = kind(configs[0].name if is_node else SEVERAL)
    return made
