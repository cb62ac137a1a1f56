"""The learner: it applies chosen commands in slot order, and asks for those that it lacks.

**Source**: Lamport, *Paxos made simple*, 2001, section 3; van Renesse and Altinbuken, *Paxos
made moderately complex*, 2015 (commands applied once).

**Assumes**, **Deviates**: see `server.py`.
"""

from __future__ import annotations

from itertools import takewhile
from typing import TYPE_CHECKING

from happysim.model.host import Host
from happysim.protocols.ballot import Ballot
from happysim.protocols.machine import Answers, deduplicate, execute
from happysim.protocols.multi_paxos import clients
from happysim.protocols.multi_paxos.messages import Chosen, Entry, Missing

if TYPE_CHECKING:
    from happysim.protocols.multi_paxos.server import MultiPaxosNode


def commit_accepted(node: MultiPaxosNode, host: Host) -> None:
    """Commit the slots that a quorum has accepted, in order, up to the first gap."""
    before = node.chosen
    while node.is_quorum(host, node.phase_2, node.accepted_by.get(node.chosen + 1, ())):
        commit(node, host)
    if node.chosen > before:
        node.set_progress_timer(host)


def learn(node: MultiPaxosNode, host: Host, ballot: Ballot, chosen: int) -> None:
    """Commit up to the slot `chosen`, while the entries here are from the leader's `ballot`.

    An entry from an older ballot may have been replaced, so the rest is requested with `Missing`.
    """
    while node.chosen < chosen and node.is_of(node.chosen + 1, ballot):
        commit(node, host)
    if node.chosen < chosen:
        node.send(host, ballot.name, Missing(node.chosen))


def handle_missing(node: MultiPaxosNode, host: Host, sender: str, question: Missing) -> None:
    """Send `sender` the chosen entries that it lacks, up to the first gap in this log."""
    entries = up_to_gap(node.log[question.chosen : node.chosen])
    if entries:
        node.send(host, sender, Chosen(question.chosen + 1, entries))


def up_to_gap(log: list[Entry | None]) -> tuple[Entry, ...]:
    """Return the entries of `log` before the first missing one."""
    return tuple(entry for entry in takewhile(bool, log) if entry is not None)


def replay_log(node: MultiPaxosNode) -> None:
    """Replay the chosen entries after a restart.

    If the disk has lost a record, replay stops at the gap, and the server asks for the rest later.
    """
    node.chosen = len(up_to_gap(node.log[: node.chosen]))
    for slot in range(1, node.chosen + 1):
        apply(node, slot)


def handle_chosen(node: MultiPaxosNode, host: Host, news: Chosen) -> None:
    """Commit the chosen entries of `news` that extend this server's committed prefix.

    A local entry of a higher ballot is kept, because it has the same command.
    """
    for slot, entry in enumerate(news.entries, news.first):
        if slot == node.chosen + 1:
            mine = node.at(slot)
            if mine is None or mine.ballot < entry.ballot:
                node.keep(host, slot, entry)
            commit(node, host)
    # On a leader, this may have filled a gap.
    commit_accepted(node, host)


def commit(node: MultiPaxosNode, host: Host) -> None:
    """Commit the next slot: apply its command, and respond to its client if this is the leader."""
    node.chosen += 1
    node.accepted_by.pop(node.chosen, None)
    answers = apply(node, node.chosen)
    if node.is_leader:
        for operation, result in answers:
            node.answer(host, operation, result)


def apply(node: MultiPaxosNode, slot: int) -> Answers:
    """Apply the command in `slot`, unless it was applied in an earlier slot.

    Return the responses that are due, as (operation, result) pairs.
    """
    entry = node.at(slot)
    if entry is None or entry.operation is entry.command is None:
        return ()
    operation = entry.operation
    if operation is not None:
        clients.drop_held(node, operation)
        is_new, answers = deduplicate(node.sessions, operation, entry.serial)
        if not is_new:
            return answers
    node.state, answers = execute(
        node.machine,
        node.state,
        node.sessions,
        entry.command,
        operation,
        entry.serial,
        position=slot,
    )
    return answers
