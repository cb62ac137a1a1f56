"""The invariants of single-decree Paxos. Sections are those of Lamport, *Paxos made simple*."""

from __future__ import annotations

from dataclasses import dataclass
from functools import lru_cache
from typing import Any

from happysim.model.quorums import majority
from happysim.protocols.paxos import PaxosNode
from happysim.spec.objects import SequentialObject
from happysim.suites.protocols.paxos_rules import Phases, Vote, not_chosen, shown, unsafe_proposal
from happysim.worlds.past import Past
from happysim.worlds.world import World


@dataclass(frozen=True)
class WriteOnceRegister(SequentialObject):
    """The specification of consensus: the first proposal sets the value, and all return it."""

    initial: Any = None

    def apply(self, state: Any, operation: Any) -> tuple[Any, Any]:
        """Return the value as both the next state and the result."""
        value = operation.value if state is None else state
        return value, value


def nodes_of(world: World) -> tuple[Any, ...]:
    """Return all Paxos nodes, up or down."""
    return world.nodes(PaxosNode)


@lru_cache(maxsize=16)
def _majorities(*names: str) -> Phases:
    return Phases(names, majority(*names), majority(*names))


def _phases(world: World) -> Phases:
    return _majorities(*(node.name for node in nodes_of(world)))


def _with_vote(votes: tuple[Any, ...], node: Any) -> tuple[Any, ...]:
    accepted = node.accepted
    return votes if accepted is None or accepted in votes else (*votes, accepted)


_VOTES: Past[tuple[Any, ...]] = Past((), _with_vote, of=PaxosNode, name="votes")


def validity(world: World) -> bool | str:
    """Only a proposed value is learned or returned to a client (section 2.1)."""
    proposed = [node.proposal for node in nodes_of(world) if node.proposal is not None]
    proposed += [each.operation.value for _, calls in world.history.lanes for each in calls]
    learned = [node.chosen for node in nodes_of(world) if node.chosen is not None]
    for value in (*learned, *(each.result for each in world.history.completed)):
        if value not in proposed:
            return f"{value!r} was chosen, but nobody proposed it"
    return True


def learned_is_chosen(world: World) -> bool | str:
    """A node learns only a value that a majority accepted and every majority would report."""
    nodes = nodes_of(world)
    learned = [(node.name, node.chosen) for node in nodes if node.chosen is not None]
    if not learned:
        return True
    accepted = {n.name: Vote(last.ballot, last.value) for n in nodes if (last := n.accepted)}
    for name, value in learned:
        if why := not_chosen(_phases(world), accepted, value):
            return f"{name} learned {value!r}, but {why}"
    return True


@_VOTES.reader
def safe_proposals(world: World) -> bool | str:
    """A ballot has one value, and no lower ballot can ever choose another (Lamport's P2).

    It records every vote, so it also covers chosen values that no node has learned.
    """
    nodes = nodes_of(world)
    votes = [(n.name, each.ballot, each.value) for n in nodes for each in _VOTES.of(world, n)]
    if not votes:
        return True
    return unsafe_proposal(_phases(world), {n.name: n.promised for n in nodes}, votes) or True


def promises_are_kept(before: World, after: World) -> bool | str:
    """An acceptor accepts nothing below its promise, and never retracts a promise or a vote.

    This is Lamport's P1a.
    """
    for node in nodes_of(before):
        now = after[node.name]
        if now.promised < node.promised:
            return f"{node.name} went back from {shown(node.promised)} to {shown(now.promised)}"
        if now.accepted != node.accepted and (
            now.accepted is None or now.accepted.ballot < node.promised
        ):
            return f"{node.name} had promised {shown(node.promised)}, and accepted {now.accepted}"
        if node.chosen not in (None, now.chosen):
            return f"{node.name} had learned {node.chosen!r}, and now has {now.chosen!r}"
    return True


def tallies_are_accurate(world: World) -> bool | str:
    """A proposer counts only acceptors that have responded to its current ballot."""
    nodes = {node.name: node for node in nodes_of(world)}
    for name, node in nodes.items():
        for peer in sorted(node.promised_by):
            if peer not in nodes or nodes[peer].promised < node.ballot:
                return f"{name} counts {peer}, which has not promised {shown(node.ballot)}"
        if node.value is None:
            continue
        for peer in sorted(node.accepted_by):
            accepted = nodes[peer].accepted if peer in nodes else None
            if accepted is None or accepted.ballot < node.ballot:
                return f"{name} counts {peer}, which has not accepted {shown(node.ballot)}"
    return True


def quorum_suffices(world: World) -> bool | str:
    """A proposer proceeds as soon as a majority has responded, even if that is only itself."""
    is_majority = _phases(world).electing.holds
    for node in nodes_of(world):
        if node.chosen is None:
            responded = node.promised_by if node.value is None else node.accepted_by
            if is_majority(responded):
                return f"{node.name} still waits, although {', '.join(sorted(responded))} responded"
    return True


def retry_is_scheduled(world: World) -> bool | str:
    """An undecided live node will retry if it has a value, and will ask for the decision.

    It need not ask if `catch_up_seconds` is None.
    """
    for node in nodes_of(world):
        if node.is_up and node.chosen is None:
            has_value = node.proposal is not None or node.accepted is not None
            if has_value and "retry" not in node.timers:
                return f"{node.name} has a value and no decision, but will never retry"
            if node.catch_up_seconds is not None and "catch up" not in node.timers:
                return f"{node.name} has no decision, but will never ask for it"
    return True


def learners_respond(world: World) -> bool | str:
    """A node that knows the decision has responded to all its clients, whichever node decided."""
    for node in nodes_of(world):
        if node.chosen is not None and node.waiting:
            return f"{node.name} knows {node.chosen!r}, but {node.waiting[0].client} still waits"
    return True
