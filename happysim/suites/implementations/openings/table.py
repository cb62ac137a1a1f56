"""The openings, in their order. Slow servers get only the first few."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import NamedTuple

from happysim.suites.implementations.openings.cluster import MOMENT, Role
from happysim.suites.implementations.openings.steps import (
    HEARTBEAT,
    AwaitCampaign,
    AwaitCluster,
    AwaitLeader,
    AwaitStepDown,
    AwaitSuspicion,
    AwaitVotes,
    Kill,
    Links,
    LinksIfAllowed,
    PauseLeader,
    Read,
    ReleaseLate,
    Restart,
    Resume,
    SendWrite,
    Step,
    Wait,
    Write,
)
from happysim.suites.implementations.subject import Subject

OLD = Role.OLD
NEW = Role.NEW
REST = Role.REST
FOLLOWERS = Role.FOLLOWERS
ALL = Role.ALL
_HEAL = Links()
_HOLD_ALL = Links(late=[(ALL, ALL)])
# The timeouts to wait for what only a bug brings about.
_UNLIKELY = 1


def _has_peers(subject: Subject) -> bool:
    return subject.size > 1


def _has_majority(subject: Subject) -> bool:
    return subject.minority > 0


def _writes(subject: Subject) -> bool:
    return bool(subject.spec.service.writers)


def _replicates(subject: Subject) -> bool:
    return _has_majority(subject) and _writes(subject)


def _reads(subject: Subject) -> bool:
    return _has_peers(subject) and bool(subject.spec.service.readers)


def _has_leases(subject: Subject) -> bool:
    return subject.spec.deaths is not None


class Opening(NamedTuple):
    """One run. A counterexample shows its `name`. `when` says whether it suits the protocol.

    If it `keeps_order`, all latencies are equal, so no message overtakes one that was held back.
    If it `has_races`, the threads of programs are delayed and preempted at random.
    """

    name: str
    steps: Sequence[Step]
    when: Callable[[Subject], bool] = _has_majority
    keeps_order: bool = False
    has_races: bool = False


_DEPOSE = AwaitCluster(), Links(cut_off=OLD), AwaitLeader(FOLLOWERS)
# `OLD` gets the longer log, and the others get the newer one.
_DIVERGE = (
    AwaitCluster(),
    Links(cut_off=OLD),
    SendWrite(OLD),
    SendWrite(OLD),
    AwaitLeader(FOLLOWERS),
    Write(NEW),
)
# Both followers ask for the vote of `OLD` in the same term.
_TWO_CANDIDATES = AwaitCluster(), _HOLD_ALL, AwaitCampaign(FOLLOWERS), AwaitCampaign(REST)
_SECOND_WINS = AwaitLeader(REST, _UNLIKELY), Read(ALL, MOMENT)
# Whatever was lost now shows, in a read or in the place of a new entry.
_USE_ALL = Wait(), Read(ALL), AwaitLeader(ALL), Write(ALL), Read(ALL)

OPENINGS = (
    Opening(
        "a read at the old leader follows a write at the new one",
        # The first read raises an error if the write only seemed to succeed, for lack of
        # `no_effect=`.
        [*_DEPOSE, Read(NEW, MOMENT), Read(OLD), Read(FOLLOWERS), _HEAL, *_USE_ALL],
        _reads,
    ),
    Opening(
        "the old leader returns with its own entries as the new one is cut off",
        [
            *_DIVERGE,
            Links(cut_off=NEW),
            AwaitStepDown(),
            AwaitLeader(OLD, _UNLIKELY),
            Read(OLD),
            Write(OLD, _UNLIKELY),
        ],
        _replicates,
    ),
    Opening(
        "the new leader is cut off before anyone hears of it",
        [
            AwaitCluster(),
            Links(cut_off=OLD),
            AwaitVotes(),
            Links(cut_off=NEW, apart=(OLD, REST)),
            SendWrite(NEW),
            AwaitCampaign(REST),
            Links(apart=(NEW, ALL)),
            AwaitLeader(REST, 2),
            Write(REST, 2),
            _HEAL,
            Wait(HEARTBEAT),
            Read(ALL),
        ],
    ),
    Opening(
        "the old leader campaigns with a longer but older log",
        [
            *_DIVERGE,
            Links(apart=(OLD, NEW)),
            AwaitStepDown(),
            Links(apart=(OLD, ALL)),
            AwaitCampaign(OLD),
            _HOLD_ALL,
            AwaitSuspicion(),
            Links(apart=(NEW, ALL)),
            Wait(),
            Read(OLD),
            AwaitLeader(OLD, _UNLIKELY),
            Write(OLD, _UNLIKELY),
        ],
        _replicates,
    ),
    Opening(
        "two followers campaign at once",
        [*_TWO_CANDIDATES, Links(apart=(NEW, REST)), AwaitLeader(FOLLOWERS), *_SECOND_WINS],
    ),
    Opening("all servers restart", [AwaitCluster(), Restart(ALL), *_USE_ALL], bool),
    Opening(
        "one server gets two requests at once",
        [
            AwaitCluster(),
            *[SendWrite(OLD), SendWrite(OLD), Read(OLD, 0), Read(OLD), Wait(HEARTBEAT)],
            *_USE_ALL,
        ],
        _writes,
        has_races=True,
    ),
    Opening(
        "a follower falls behind and campaigns",
        [
            AwaitCluster(),
            Links(cut_off=NEW),
            Write(OLD),
            Read(NEW, MOMENT),
            Links(apart=(NEW, ALL)),
            AwaitCampaign(NEW),
            Links(cut_off=OLD),
            Wait(),
            Read(NEW),
            AwaitLeader(FOLLOWERS),
            Write(FOLLOWERS),
        ],
        _replicates,
    ),
    Opening(
        "votes arrive in the candidate's next election",
        [
            AwaitCluster(),
            _HOLD_ALL,
            AwaitCampaign(FOLLOWERS),
            Links(late=[(ALL, NEW), (OLD, REST)]),
            Wait(),
            Links(apart=(NEW, ALL)),
            AwaitCampaign(NEW),
            Links(late=[(NEW, ALL)]),
            Wait(),
            Links(apart=(NEW, ALL)),
            AwaitLeader(REST, 3),
        ],
    ),
    Opening(
        "a voter restarts between two candidates",
        [
            *_TWO_CANDIDATES,
            Links(apart=(REST, ALL)),
            AwaitLeader(NEW, 2),
            Links(apart=(FOLLOWERS, ALL)),
            Restart(OLD),
            Links(apart=(NEW, ALL)),
            *_SECOND_WINS,
        ],
    ),
    Opening(
        "the leader is cut off as it commits, and the new one gets a read at once",
        [
            AwaitCluster(),
            SendWrite(OLD, is_answered=True),
            Links(cut_off=OLD),
            AwaitVotes(),
            Links(cut_off=NEW, apart=(OLD, REST)),
            Read(NEW, MOMENT),
            Links(apart=(OLD, ALL)),
            Read(FOLLOWERS),
            Write(FOLLOWERS),
        ],
        _replicates,
    ),
    Opening(
        "late replies and retries reach the old leader during a read",
        [
            AwaitCluster(),
            Links(late=[(OLD, NEW)]),
            Read(NEW, MOMENT),
            Links(apart=(OLD, NEW)),
            Wait(0.5),
            Links(late=[(FOLLOWERS, OLD)]),
            Read(OLD, 0),
            Wait(),
            Links(apart=(OLD, ALL)),
            Write(FOLLOWERS),
            Read(OLD, MOMENT),
            Links(apart=(OLD, REST), late=[(OLD, NEW)]),
            Wait(),
            _HEAL,
            Wait(),
        ],
        _reads,
        keeps_order=True,
    ),
    Opening(
        "a lease ends during its release",
        [AwaitCluster(), ReleaseLate(), Wait(), Read(OLD)],
        _has_leases,
    ),
    Opening(
        "the leader is cut off, and comes back",
        [*_DEPOSE, SendWrite(OLD), Write(NEW), _HEAL, AwaitStepDown(), *_USE_ALL],
        _has_peers,
    ),
    Opening(
        "the leader pauses until it is replaced",
        [
            AwaitCluster(),
            PauseLeader(),
            LinksIfAllowed(late=[(FOLLOWERS, OLD)]),
            AwaitLeader(FOLLOWERS),
            Write(NEW),
            Read(OLD, MOMENT),
            SendWrite(OLD),
            Resume(),
            Wait(),
            _HEAL,
            *_USE_ALL,
        ],
        _has_peers,
    ),
    Opening(
        "the leader restarts",
        [AwaitCluster(), SendWrite(OLD, is_answered=True), Restart(OLD), *_USE_ALL],
        _has_peers,
    ),
    Opening(
        "the leader dies as it commits",
        [
            AwaitCluster(),
            SendWrite(OLD, is_answered=True),
            Kill(OLD),
            AwaitVotes(),
            Wait(),
            Read(FOLLOWERS),
            Write(FOLLOWERS),
        ],
        _has_majority,
    ),
)

# After each of these, the servers that are up must elect a leader.
FAILOVERS = (
    Opening(
        "the leader dies after a follower has missed two elections",
        [
            AwaitCluster(),
            Links(cut_off=NEW),
            *[Restart(OLD), AwaitLeader(ALL), Wait()] * 2,
            Kill(OLD),
        ],
    ),
    Opening(
        "the leader dies, and the followers split the vote",
        [
            AwaitCluster(),
            Kill(OLD),
            Links(apart=(NEW, REST)),
            AwaitCampaign(FOLLOWERS),
            AwaitCampaign(REST),
        ],
    ),
)
