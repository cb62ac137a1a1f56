"""Invariants and goals that read the servers of a log, of a consensus or of an election."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from typing import Any

from happysim.errors import ScenarioError
from happysim.invariants.accessors import Accessors, shown
from happysim.suites.protocols.stuck import Goal
from happysim.worlds.past import Past
from happysim.worlds.world import World

_COMMAND = re.compile(r"c\d+-(\d+)")
# The commands of a client from this serial on are seldom sent before the faults stop.
_LATE = 3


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
        live = [each for each in world.nodes() if each.is_up]
        for leader in (each for each in live if read.read("leads", each)):
            log, term = commands_in(read, "log", leader), read.read("term", leader)
            # A log that is given by index may have been compacted, even to nothing.
            is_whole = not isinstance(read.read("log", leader), Mapping)
            for other in (each for each in live if read.read("term", each) <= term):
                for index, entry in commands_in(read, "committed", other).items():
                    is_due = is_whole or (log and index >= min(log))
                    if is_due and (index not in log or log[index] != entry):
                        return (
                            f"{leader.name} leads term {shown(term)} without {shown(entry)}, which "
                            f"{other.name} has committed at index {shown(index)}"
                        )
        return True

    return leader_completeness


def log_goals(read: Accessors) -> dict[str, Goal]:
    """Return the goals of a replicated log, whose clients never stop submitting.

    The load goes on because a new leader of plain Raft commits old entries only with a new one.
    """

    def with_commands(has_late: bool, node: Any) -> bool:
        if not node.is_up or has_late:
            return bool(node.is_up)
        entries = commands_in(read, "committed", node).values()
        return any(_serial(each) >= _LATE for entry in entries for each in _batch(entry))

    # Remembered until the next crash, because a snapshot may remove the command from the log.
    late = Past(False, with_commands, name=read.invariant)

    @late.reader
    def never_stuck(world: World) -> bool | str:
        """Once faults stop and messages are timely, new commands are committed."""
        return any(late.of(world, each) for each in world.nodes()) or "no new command is committed"

    @late.reader
    def replicas_catch_up(world: World) -> bool | str:
        """Once all faults have ended, every server commits new commands."""
        behind = [each.name for each in world.nodes() if each.is_up and not late.of(world, each)]
        return not behind or f"no new command is committed on {', '.join(behind)}"

    return {"never_stuck": never_stuck, "replicas_catch_up": replicas_catch_up}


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
        found = {each.name: decision(read, each) for each in world.nodes() if each.is_up}
        return {name: value for name, value in found.items() if value is not None}

    def validity(world: World) -> bool | str:
        """Only a proposed value is decided."""
        for name, value in decisions(world).items():
            if not _serial(value):
                return f"{name} decided {shown(value)}, which no client has proposed"
        return True

    def never_stuck(world: World) -> bool | str:
        """Once faults stop and messages are timely, a server decides."""
        return bool(decisions(world)) or "no server has decided"

    return validity, never_stuck


def election_goals(read: Accessors) -> tuple[Goal, Goal]:
    """Return `never_stuck` for the role `leads`, and `followers_agree` for `leader` too."""

    def leaders(world: World) -> list[str]:
        return [each.name for each in world.nodes() if each.is_up and read.read("leads", each)]

    def never_stuck(world: World) -> bool | str:
        """Once faults stop and messages are timely, a server leads."""
        return bool(leaders(world)) or "there is no leader"

    def followers_agree(world: World) -> bool | str:
        """Once all faults have ended, one server leads, and the others follow it."""
        leading = leaders(world)
        if len(leading) != 1:
            return f"{' and '.join(leading)} all lead" if leading else "there is no leader"
        for each in (e for e in world.nodes() if e.is_up and e.name not in leading):
            followed = read.read("leader", each)
            if followed is not None and followed not in [e.name for e in world.nodes()]:
                raise ScenarioError(
                    f"{read.invariant}: leader= gave {shown(followed)} for {each.name}; give the "
                    "name of a server, or None"
                )
            if followed != leading[0]:
                return f"{leading[0]} leads, but {each.name} follows {followed or 'nobody'}"
        return True

    return never_stuck, followers_agree
