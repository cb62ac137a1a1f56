"""The rules of Paxos for one slot, which single-decree Paxos and Multi-Paxos share.

**Source**: Lamport, *Paxos made simple*, 2001, section 2.2, and the invariants `OneValuePerBallot`
and `VotesSafe` of his TLA+ module `Voting`. Quorums may differ by phase, as in Howard, Malkhi and
Spiegelman, *Flexible Paxos*, 2016.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from functools import lru_cache
from itertools import combinations
from typing import Any, NamedTuple

from happysim.model.quorums import Quorums
from happysim.protocols.ballot import Ballot


class Vote(NamedTuple):
    """An acceptor has accepted `value` in `ballot`."""

    ballot: Ballot
    value: Any


class Phases(NamedTuple):
    """The acceptors' names, and the quorums of phase 1 (`electing`) and phase 2 (`choosing`)."""

    names: tuple[str, ...]
    electing: Quorums
    choosing: Quorums


def shown(ballot: Ballot) -> str:
    """Return `ballot` as text for the description of a violation."""
    return f"ballot {tuple(ballot)}"


def unsafe_proposal(
    phases: Phases, promised: Mapping[str, Ballot], votes: Iterable[tuple[str, Ballot, Any]]
) -> str:
    """Return why one of the `votes` ever cast in a slot is unsafe, or "" if all are safe.

    A vote is an acceptor, a ballot and a value. It is safe if its ballot has no other value, a
    quorum has promised that ballot, and no lower ballot has chosen another value or still can.
    `promised` has each acceptor's highest promise, and `phases` the quorums.
    """
    ballots: dict[Ballot, tuple[Any, list[str]]] = {}
    for name, ballot, value in votes:
        first, voters = ballots.setdefault(ballot, (value, []))
        if value != first:
            return f"in {shown(ballot)}, {voters[0]} accepted {first!r} and {name} {value!r}"
        voters.append(name)
    if not ballots:
        return ""
    highest = max(ballots)
    backers = [name for name in phases.names if promised[name] >= highest]
    if not phases.electing.holds(backers):
        return f"{shown(highest)} has a proposal, but only {_listed(backers)} promised it"
    for lower, higher in combinations(sorted(ballots), 2):
        (value, voters), (later, _) = ballots[lower], ballots[higher]
        if value == later:
            continue
        willing = [name for name in phases.names if name in voters or promised[name] <= lower]
        if phases.choosing.holds(willing):
            return (
                f"{shown(higher)} proposes {later!r}, but {_listed(willing)} have chosen "
                f"{value!r} in {shown(lower)}, or still can"
            )
    return ""


def not_chosen(phases: Phases, accepted: Mapping[str, Vote], value: Any) -> str:
    """Return why `value` could still be overruled, or "" if it is chosen for good.

    `accepted` has each acceptor's last vote. A quorum of phase 2 must hold `value`, and it must be
    the highest vote in each quorum of phase 1. The first is not enough, because votes that were
    cast in different ballots can still be overruled.
    """
    holders = [name for name, vote in accepted.items() if vote.value == value]
    if not phases.choosing.holds(holders):
        return f"no quorum still holds it: it is the last vote of {_listed(holders)}"
    if len(holders) == len(accepted):
        return ""
    for quorum in _minimal_quorums(phases.names, phases.electing):
        votes = [accepted[name] for name in quorum if name in accepted]
        best = max(votes, key=lambda vote: vote.ballot, default=None)
        if best is None or best.value != value:
            report = "nothing" if best is None else f"{best.value!r} of {shown(best.ballot)}"
            return f"{_listed(quorum)} would report {report}"
    return ""


@lru_cache(maxsize=64)
def _minimal_quorums(names: tuple[str, ...], quorums: Quorums) -> list[tuple[str, ...]]:
    found: list[tuple[str, ...]] = []
    for size in range(1, len(names) + 1):
        for group in combinations(names, size):
            if quorums.holds(group) and not any(set(each) <= set(group) for each in found):
                found.append(group)
    return found


def _listed(names: Iterable[str]) -> str:
    return ", ".join(names) or "nobody"
