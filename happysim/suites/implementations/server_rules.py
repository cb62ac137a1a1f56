"""Invariants and goals that read the servers of a log, of a consensus or of an election."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Mapping
from typing import Any, NamedTuple

from happysim.errors import ScenarioError
from happysim.invariants.accessors import Accessor, Accessors, shown
from happysim.spec.witness import Witness
from happysim.suites.implementations.commit_counters import commit_counter
from happysim.suites.protocols.stuck import Goal
from happysim.worlds.past import Past
from happysim.worlds.world import World

_COMMAND = re.compile(r"c\d+-(\d+)")
# The commands of a client from this serial on are seldom sent before the faults stop.
_LATE = 3
# As many commits as it takes two clients to get there, if the commands do not show.
LATE_UNSEEN = 2 * _LATE - 1


def _serial(value: Any) -> int:
    """Return the number in a client's command, such as 2 for "c1-2", or 0 for any other value."""
    found = _COMMAND.fullmatch(value) if isinstance(value, str) else None
    return int(found[1]) if found else 0


def commands_in(read: Accessors, role: str, node: Any) -> dict[Any, Any]:
    """Return the commands that the accessor for `role` gives for `node`, by their index.

    Raises `ScenarioError` for anything else, because whole entries may differ in a correct log.
    """
    log = read.read(role, node)
    advice = (
        "give the commands in order, with None for an entry that has none, as in "
        "`lambda node: [entry.command for entry in node.log[: node.commit_index]]`"
    )
    if isinstance(log, set | frozenset | str) or not isinstance(log, Iterable):
        raise ScenarioError(
            f"{read.invariant}: {role}= gave {shown(log)} for {node.name}; {advice}"
        )
    found = dict(log.items() if isinstance(log, Mapping) else enumerate(log))
    for entry in found.values():
        if entry is not None and not all(map(_serial, _batch(entry))):
            raise ScenarioError(
                f"{read.invariant}: {role}= gave the entry {shown(entry)} for {node.name}, which "
                f"is not a command of a client; {advice}"
            )
    return found


def _batch(entry: Any) -> Iterable[Any]:
    return entry if type(entry) in (tuple, list) else (entry,)


def leader_completeness(read: Accessors) -> Goal:
    """Return Raft's Leader Completeness, for the roles `committed`, `log`, `term` and `leads`."""

    def leader_completeness(world: World) -> bool | str:
        """A leader has every entry that was committed in its term or before."""
        for leader in map(world.__getitem__, leaders(read, world)):
            log, term = commands_in(read, "log", leader), read.read("term", leader)
            # A log that is given by index may have been compacted, even to nothing.
            is_whole = not isinstance(read.read("log", leader), Mapping)
            live = [e for e in world.nodes() if read.has("committed", e) and read.has("term", e)]
            for other in (each for each in live if read.read("term", each) <= term):
                for index, entry in commands_in(read, "committed", other).items():
                    is_due = is_whole or (log and index >= min(log))
                    if is_due and (index not in log or log[index] != entry):
                        lacked = "an entry that has no command" if entry is None else shown(entry)
                        return (
                            f"{leader.name} leads term {shown(term)} without {lacked}, which "
                            f"{other.name} has committed at index {shown(index)}"
                        )
        return True

    return leader_completeness


class _Commits(NamedTuple):
    """What a server has committed since its last crash, which a snapshot may have removed since.

    `unseen` counts the commits that left no command in its log, and `counter` is the last
    `commit_counter` of such a log.
    """

    has_late: bool = False
    unseen: int = 0
    counter: int | None = None


def log_goals(
    read: Accessors, committed: Accessor, serial: int = _LATE, commits: int = LATE_UNSEEN
) -> dict[str, Goal]:
    """Return the goals of a replicated log, whose clients never stop submitting.

    The load goes on because a new leader of plain Raft commits old entries only with a new one.
    A command is new from the number `serial` on. If none shows, so many `commits` count instead.
    """

    def with_commits(known: _Commits, node: Any) -> _Commits:
        if known.has_late or not read.has("committed", node):
            return _Commits(known.has_late and bool(node.is_up))
        entries = commands_in(read, "committed", node).values()
        serials = [_serial(each) for entry in entries for each in _batch(entry)]
        # A compacted log may keep one empty entry in place of its snapshot.
        if any(serials) or len(entries) > 1:
            return _Commits(max(serials, default=0) >= serial)
        counter = commit_counter(committed, node)
        unseen = known.unseen + (known.counter is not None and counter > known.counter)
        return _Commits(True) if unseen >= commits else _Commits(False, unseen, counter)

    late = Past(_Commits(), with_commits, name=read.invariant, programs=True)

    @late.reader
    def never_stuck(world: World) -> bool | str:
        """Once faults stop and messages are timely, new commands are committed."""
        is_moving = any(late.of(world, each).has_late for each in world.nodes())
        return is_moving or "no new command is committed"

    @late.reader
    def replicas_catch_up(world: World) -> bool | str:
        """Once all faults have ended, every server commits new commands."""
        behind = [e.name for e in world.nodes() if e.is_up and not late.of(world, e).has_late]
        # Before the servers have started, none is up, and so none is behind.
        return (
            f"no new command is committed on {', '.join(behind)}" if behind else never_stuck(world)
        )

    return {"never_stuck": never_stuck, "replicas_catch_up": replicas_catch_up}


def some_server(name: str, lack: str, *tests: Callable[[World, Any], Any]) -> Witness:
    """Return the evidence `name`: a state in which each of `tests` is true of some server."""
    return Witness(
        lambda world: all(any(test(world, each) for each in world.nodes()) for test in tests),
        lack,
        name=name,
    )


def decision(read: Accessors, node: Any) -> str | None:
    """Return the value that `node` has decided, or None. Raises `ScenarioError` for a wrapper."""
    value = read.read("decided", node)
    if value is not None and not (isinstance(value, str) and value):
        raise ScenarioError(
            f"{read.invariant}: decided= gave {shown(value)} for {node.name}; give the string that "
            "a client has proposed, or None before a decision"
        )
    return value


def consensus_rules(read: Accessors) -> tuple[Goal, Goal]:
    """Return the invariant `validity` and the goal `never_stuck`, for the role `decided`."""

    def decisions(world: World) -> dict[str, str]:
        found = {
            each.name: decision(read, each) for each in world.nodes() if read.has("decided", each)
        }
        return {name: value for name, value in found.items() if value is not None}

    def validity(world: World) -> bool | str:
        """Only a proposed value is decided."""
        for name, value in decisions(world).items():
            if not _serial(value):
                return f"{name} decided {shown(value)}, which no client has proposed"
        return True

    def with_decision(has_decided: bool, node: Any) -> bool:
        is_up = bool(node.is_up) if has_decided else read.has("decided", node)
        return is_up and (has_decided or decision(read, node) is not None)

    # Remembered until the next crash, because a server may discard an instance that has ended.
    decided = Past(False, with_decision, name=read.invariant, programs=True)

    @decided.reader
    def never_stuck(world: World) -> bool | str:
        """Once faults stop and messages are timely, a server decides."""
        return any(decided.of(world, each) for each in world.nodes()) or "no server has decided"

    return validity, never_stuck


def leaders(read: Accessors, world: World) -> list[str]:
    """Return the names of the servers that lead."""
    return [e.name for e in world.nodes() if read.has("leads", e) and read.read("leads", e)]


def has_leader(read: Accessors, world: World) -> bool:
    """Return whether a server leads."""
    return bool(leaders(read, world))


def has_commit(read: Accessors, world: World) -> bool:
    """Return whether a server has committed a client's command."""
    servers = (each for each in world.nodes() if read.has("committed", each))
    return any(any(commands_in(read, "committed", each).values()) for each in servers)


def has_decision(read: Accessors, world: World) -> bool:
    """Return whether a server has decided."""
    return any(read.has("decided", each) and decision(read, each) for each in world.nodes())


def single_leader(read: Accessors) -> Goal:
    """Return the invariant of an election with a lease, for the role `leads`."""

    def single_leader(world: World) -> bool | str:
        """At most one server leads at any time."""
        leading = leaders(read, world)
        return len(leading) < 2 or f"{' and '.join(leading)} lead at the same time"

    return single_leader


def election_goals(read: Accessors) -> tuple[Goal, Goal]:
    """Return `never_stuck` for the role `leads`, and `followers_agree` for `leader` too."""

    def never_stuck(world: World) -> bool | str:
        """Once faults stop and messages are timely, a server leads."""
        return bool(leaders(read, world)) or "there is no leader"

    def followers_agree(world: World) -> bool | str:
        """Once all faults have ended, one server leads, and the others follow it."""
        leading = leaders(read, world)
        if len(leading) != 1:
            return f"{' and '.join(leading)} all lead" if leading else "there is no leader"
        for each in (e for e in world.nodes() if e.is_up and e.name not in leading):
            followed = read.read("leader", each) if read.has("leader", each) else None
            if followed is not None and followed not in [e.name for e in world.nodes()]:
                raise ScenarioError(
                    f"{read.invariant}: leader= gave {shown(followed)} for {each.name}; give the "
                    "name of a server, or None"
                )
            if followed != leading[0]:
                return f"{leading[0]} leads, but {each.name} follows {followed or 'nobody'}"
        return True

    return never_stuck, followers_agree
