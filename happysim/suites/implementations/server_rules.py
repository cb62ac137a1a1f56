"""Invariants and goals that read the servers of a log, of a consensus or of an election."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import lru_cache, wraps
from typing import Any, NamedTuple

from happysim.errors import ScenarioError
from happysim.invariants.accessors import Accessor, Accessors, shown
from happysim.sandbox.function_marks import FunctionMark
from happysim.spec.evidence import Sometimes
from happysim.spec.witness import Witness
from happysim.suites.implementations.clients import Client
from happysim.suites.implementations.commit_counters import commit_counter
from happysim.suites.protocols.stuck import Goal
from happysim.worlds.past import Past
from happysim.worlds.world import World

# On an accessor of a shipped suite. If it gives a strange value, the server is wrong and not the
# accessor, so `validity` reports it.
IS_SHIPPED: FunctionMark[bool] = FunctionMark("happysim_is_shipped", default=False)
_COMMAND = re.compile(r"(c\d+)-(\d+)")
# The commands of a client from this serial on are seldom sent before the faults stop.
_LATE = 3
# As many commits as it takes two clients to get there, if the commands do not show.
LATE_UNSEEN = 2 * _LATE - 1
# A log repeats every command if it repeats so many of its first.
_ALL_REPEATED = 12
# Leaders keep changing if a run without faults has so many elections.
_ELECTIONS_MANY = 4
# The index and the entry of each commit of a server, with the term that it was in then.
_Dated = tuple[tuple[Any, Any, Any], ...]


@lru_cache(maxsize=4096)
def _parsed(text: str) -> tuple[str, int]:
    """Return the client and the number of a command, such as c1 and 2 for "c1-2", or "" and 0."""
    found = _COMMAND.fullmatch(text)
    return (found[1], int(found[2])) if found else ("", 0)


def _serial(value: Any) -> int:
    """Return the number in a client's command, or 0 for any other value."""
    return _parsed(value)[1] if isinstance(value, str) else 0


def _was_sent(world: World, value: str) -> bool:
    """Return whether a client has sent `value`, which is the request of its call of that number."""
    client, number = _parsed(value)
    return value == f"{client}-{number}" and number > 0 and world.has_called(client, number)


def _is_shipped(read: Accessors) -> bool:
    return any(map(IS_SHIPPED.of, read.given_accessors))


def commands_in(read: Accessors, role: str, node: Any) -> dict[Any, Any]:
    """Return the commands that the accessor for `role` gives for `node`, by their index.

    Raises `ScenarioError` if a user's accessor gives anything else, because whole entries may
    differ in a correct log.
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
    if _is_shipped(read):
        return found
    for entry in found.values():
        if entry is not None and not (_serial(entry) or all(map(_serial, _batch(entry)))):
            raise ScenarioError(
                f"{read.invariant}: {role}= gave the entry {shown(entry)} for {node.name}, which "
                f"is not a command of a client. Either the server has corrupted a command, or the "
                f"accessor is wrong: {advice}"
            )
    return found


def _batch(entry: Any) -> Iterable[Any]:
    return entry if type(entry) in (tuple, list) else (entry,)


def _all_committed(read: Accessors, world: World) -> Iterator[tuple[str, list[Any]]]:
    """Yield the name of each server that is up, and the commands that it has committed."""
    for node in world.nodes():
        if read.has("committed", node):
            log = commands_in(read, "committed", node)
            entries = [entry for entry in log.values() if entry is not None]
            yield node.name, [command for entry in entries for command in _batch(entry)]


def _committed(read: Accessors, world: World) -> Iterator[tuple[str, list[str]]]:
    """Yield the same as `_all_committed`, without values that are not strings."""
    for name, commands in _all_committed(read, world):
        yield name, [command for command in commands if isinstance(command, str)]


def log_validity(read: Accessors) -> Goal:
    """Return the invariant `validity` of a log, for the role `committed`."""

    def validity(world: World) -> bool | str:
        """Only a command that a client has sent is committed."""
        checked: set[str] = set()
        for name, commands in _all_committed(read, world):
            for command in commands:
                is_text = isinstance(command, str)
                if not (is_text and (command in checked or _was_sent(world, command))):
                    return f"{name} committed {shown(command)}, which no client has sent"
            checked.update(commands)
        return True

    return validity


def no_duplicates(read: Accessors) -> Goal:
    """Return the invariant of a log that detects repeated commands, for the role `committed`."""

    def no_duplicates(world: World) -> bool | str:
        """No command is committed twice."""
        for name, commands in _committed(read, world):
            if len(set(commands)) < len(commands):
                command, times = Counter(commands).most_common(1)[0]
                return f"{name} committed {shown(command)} {times} times, and it was sent once"
        return True

    return no_duplicates


def not_all_duplicates(read: Accessors) -> Goal:
    """Return `no_duplicates` for a run without faults, of a log that may repeat some commands.

    A correct log may: if the network duplicates a request, or a server forwards one again.
    """

    def no_duplicates(world: World) -> bool | str:
        """Without faults, not every command is committed twice."""
        for name, commands in _committed(read, world):
            first = [*Counter(commands).values()][:_ALL_REPEATED]
            if len(first) == _ALL_REPEATED and min(first) > 1:
                return (
                    f"{name} committed each of its first {_ALL_REPEATED} commands more than once, "
                    "though each was sent once and there was no fault; if your state machine "
                    "skips repeats, pass exactly_once=False"
                )
        return True

    return no_duplicates


def repeated_commands(read: Accessors) -> Sometimes:
    """Return the evidence that a run without faults has committed a command twice."""
    invariant = no_duplicates(read)
    advice = (
        "a command was committed twice in a run without faults; pass exactly_once=True if that is "
        "a bug, and otherwise exactly_once=False"
    )

    def has_repeat(world: World) -> bool:
        return invariant(world) is not True

    return Sometimes("repeated commands", has_repeat, 0, is_incidental=True, hint=advice)


def leader_completeness(read: Accessors) -> Goal:
    """Return Raft's Leader Completeness, for the roles `committed`, `log`, `term` and `leads`."""

    def with_commits(known: _Dated, node: Any) -> _Dated:
        if not (read.has("committed", node) and read.has("term", node)):
            return known
        indexes = {index for index, _, _ in known}
        new = [e for e in commands_in(read, "committed", node).items() if e[0] not in indexes]
        term = read.read("term", node) if new else None
        return (*known, *((index, entry, term) for index, entry in new)) if new else known

    # A server may crash, compact its log or move on to a later term before the next leader shows.
    commits: Past[_Dated] = Past((), with_commits, name=read.invariant, programs=True)

    @commits.reader
    def leader_completeness(world: World) -> bool | str:
        """A leader has every entry that was committed in its term or before."""
        for leader in map(world.__getitem__, leaders(read, world)):
            log, term = commands_in(read, "log", leader), read.read("term", leader)
            # A log that is given by index may have been compacted, even to nothing.
            is_whole = not isinstance(read.read("log", leader), Mapping)
            first = min(log, default=None)
            for other in world.nodes():
                for index, entry, committed_in in commits.of(world, other):
                    is_due = committed_in <= term and (is_whole or (log and index >= first))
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


def decision(read: Accessors, node: Any) -> Any:
    """Return the value that `node` has decided, or None. Raises `ScenarioError` for a wrapper."""
    value = read.read("decided", node)
    if value is not None and not (isinstance(value, str) and value) and not _is_shipped(read):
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
            # A client proposes its first value in every call.
            if _serial(value) != 1 or not _was_sent(world, value):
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


def has_committed_last(read: Accessors, world: World, client: Client) -> bool:
    """Return whether a server has committed the last command that `client` has sent."""
    for _, commands in _committed(read, world):
        serials = [serial for name, serial in map(_parsed, commands) if name == client.name]
        if serials and not world.has_called(client.name, max(serials) + 1):
            return True
    return False


def term_of(read: Accessors, node: Any) -> Any:
    """Return the term of `node`, or None if it has none."""
    try:
        return read.read("term", node) if read.has("term", node) else None
    except ScenarioError:  # Only a leader must have one, and an invariant reads that.
        return None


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


def leader_lasts(read: Accessors) -> Goal:
    """Return a goal for the role `leads`, which must stay true. Then the leader stays the same."""

    def leader_lasts(world: World) -> bool | str:
        """Once faults stop and messages are timely, one server leads for good."""
        leading = leaders(read, world)
        if len(leading) == 1:
            return True
        return f"the cluster never settles on one leader; at one time {_not_one(leading)}"

    return leader_lasts


def _not_one(leading: list[str]) -> str:
    return f"{' and '.join(leading)} all lead" if leading else "there is no leader"


def counting_elections(read: Accessors, goal: Goal) -> tuple[Goal, Sometimes]:
    """Return `goal` for a run without faults, and the evidence that its leaders keep changing."""

    def with_election(known: tuple[bool, int], node: Any) -> tuple[bool, int]:
        has_led, elections = known
        leads = read.has("leads", node) and bool(read.read("leads", node))
        return leads, elections + (leads and not has_led)

    elected = Past((False, 0), with_election, name=read.invariant, programs=True)

    def keeps_changing(world: World) -> bool:
        return sum(elected.of(world, node)[1] for node in world.nodes()) >= _ELECTIONS_MANY

    @elected.reader
    @wraps(goal)
    def counting(world: World) -> bool | str:
        return goal(world)

    advice = (
        "the leader kept changing in a run without faults; pass stable=True to require one that "
        "lasts, or stable=False if yours need not"
    )
    return counting, Sometimes(
        "unstable leaders", keeps_changing, 0, is_incidental=True, hint=advice
    )


def election_goals(read: Accessors) -> tuple[Goal, Goal]:
    """Return `never_stuck` for the role `leads`, and `followers_agree` for `leader` too."""

    def never_stuck(world: World) -> bool | str:
        """Once faults stop and messages are timely, a server leads."""
        return bool(leaders(read, world)) or "there is no leader"

    def followers_agree(world: World) -> bool | str:
        """Once all faults have ended, one server leads, and the others follow it."""
        leading = leaders(read, world)
        if len(leading) != 1:
            return _not_one(leading)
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
