"""The scenarios that are searched. A message can wait forever, which covers partitions and cuts.

Each public function builds the `Case` of a row of `scenarios.py`. Under a timing, and so for
programs, `Environment.suite_of` turns a search for safety violations into timed runs.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from typing import Any

from happysim.model.faults import Faults, unlimited
from happysim.model.network import causal
from happysim.model.site import OLD_PACE
from happysim.search.strategies.portfolio import portfolio
from happysim.spec.liveness.fairness import eventual_synchrony
from happysim.spec.property_decorators import eventually
from happysim.suites.implementations.bare_quorums import QuorumsThenGuided
from happysim.suites.implementations.clients import Client, paced
from happysim.suites.implementations.interrupted_rounds import InterruptedRounds
from happysim.suites.implementations.leader_changes import FaultsAtWork, LeaderChanges
from happysim.suites.implementations.reconnections import Reconnections
from happysim.suites.implementations.subject import Subject
from happysim.suites.names import server_names
from happysim.suites.protocols.checks import checks_of
from happysim.suites.protocols.stuck import TRANSIENT, is_tolerated, recovery_case
from happysim.suites.suite import Case, Check
from happysim.worlds.world import World

_CRASHES = Faults(crashes=2, unsynced_loss=True, duplicates=1)
# The quick guided runs of up to three servers, and of clients that choose their servers.
_RUNS, _ROAMING_RUNS = 2000, 600
# The quick runs of interrupted rounds, and their steps for each server.
_INTERRUPTED_RUNS, _INTERRUPTED_STEPS = 150, 20
# A run of reconnections has so many steps for each server, in which about three connections end.
_RECONNECTION_STEPS = 40
_RECONNECTION_RUNS = 120
_RECONNECTION_FAULTS = Faults(crashes=2, unsynced_loss=True, resets=unlimited)
# The steps of an election's run with bare majorities, for each server. Two rounds fit into them.
_ELECTION_STEPS = 8
# The quick runs of leader changes, and their most steps for each server.
_LEADER_RUNS, _LEADER_STEPS = 40, 50
# The quick runs with one leader that follow a search for dead states.
_TERMS = 16
# The states of a quick search: about eight steps of three servers without faults. The portfolio
# visits so few breadth first, without any runs.
_STATES = 30_000
# The depth of that search for one or two servers. Their states may form one endless chain, on which
# the invariants record each term, so the time would grow with the square of the states.
_DEPTH_OF_FEW = 2_000
# The calls of each client in a timed run.
_TIMED_CALLS = 12

# -- safety --------------------------------------------------------------------------------------


def without_faults(subject: Subject, name: str) -> Case:
    """Return guided runs of racing clients, without faults."""
    size = subject.size
    clients = subject.spec.racing(size, False)
    case = _guided(subject, name, size, clients, Faults())
    if case.startup:
        case = replace(case, startup=case.startup._replace(reads=subject.spec.reads))
    has_rounds = subject.tested.name == "consensus" or not (clients or subject.env.timing)
    return _with_quorums(case, size) if has_rounds else case


def with_faults(subject: Subject, name: str, size: int = 0) -> Case:
    """Return guided runs of racing clients, with crashes. `size` overrides that of `subject`."""
    size = size or subject.size
    return _guided(subject, name, size, subject.spec.racing(size, True), _crashes(subject))


def elections(subject: Subject, name: str, size: int = 0) -> Case:
    """Like `with_faults`, without clients, whose steps would distract from bugs of elections."""
    case = _guided(subject, name, size or subject.size, (), _crashes(subject))
    case = case if size else _with_quorums(case, subject.size, steps_each=_ELECTION_STEPS)
    return replace(case, checks=_of_elections(subject))


def roaming(subject: Subject, name: str) -> Case:
    """Return guided runs of clients that choose a server for each operation."""
    clients = [replace(each, chooses=True) for each in subject.spec.racing(subject.size, False)]
    return _guided(subject, name, subject.size, clients, Faults(), _ROAMING_RUNS)


def first_elections(subject: Subject, name: str) -> Case:
    """Return a breadth-first search, because guided runs can miss a bug of a few steps.

    It has neither clients nor faults, which would cost it depth.
    """
    tested, states = subject.tested, subject.env.runs(_STATES)
    make = partial(tested.world, subject.size, (), False, tested.network, Faults())
    checks = _of_elections(subject)
    case = Case(name, make, checks, portfolio(workers=1), max_worlds=states, unknown_passes=True)
    return replace(case, max_depth=_DEPTH_OF_FEW) if subject.size < 3 else case


def interrupted(subject: Subject, name: str) -> Case:
    """Return runs in which the rounds of one server overlap."""
    tested, size, runs = subject.tested, subject.size, subject.env.runs(_INTERRUPTED_RUNS)
    clients = subject.spec.proposing(size)
    make = partial(tested.world, size, clients, False, tested.network, _crashes(subject))
    by = InterruptedRounds(1, runs, _INTERRUPTED_STEPS * size, tuple(server_names(size)))
    return Case(name, make, subject.safety, by)


def reconnections(subject: Subject, name: str) -> Case:
    """Return runs in which connections end while they carry messages."""
    tested = subject.tested
    size = subject.size
    faults = subject.env.budget(_RECONNECTION_FAULTS)
    make = partial(tested.world, size, subject.spec.retrying(size), False, tested.network, faults)
    runs = subject.env.runs(_RECONNECTION_RUNS)
    by = Reconnections(1, runs, _RECONNECTION_STEPS * max(size, 3), tuple(server_names(size)))
    return Case(name, make, subject.safety, by)


def _guided(
    subject: Subject,
    name: str,
    size: int,
    clients: Sequence[Client],
    faults: Faults,
    runs: int = _RUNS,
) -> Case:
    if subject.env.timing:
        # They must still be calling when the first lease has run out.
        clients = [replace(each, calls_max=_TIMED_CALLS, times_out=True) for each in clients]
    tested, polls = subject.tested, subject.poll_seconds

    def make(exact_sleeps: bool = False) -> World:
        calling = [*map(paced, clients)] if tested.has_programs and not OLD_PACE.get() else clients
        seconds = 0 if exact_sleeps else polls
        return tested.world(size, calling, False, tested.network, faults, poll_seconds=seconds)

    by = subject.env.guided(runs // (1 if clients else 3) // (1 if size <= 3 else 4))
    return Case(name, make, subject.safety, by, startup=subject.startup(clients, size=size))


def _with_quorums(case: Case, size: int, **options: Any) -> Case:
    """Let runs with bare majorities precede the guided runs of `case`."""
    guided: Any = case.by
    by = QuorumsThenGuided(1, guided.runs, workers=1, servers=server_names(size), **options)
    return replace(case, by=by) if size > 2 else case


def _crashes(subject: Subject) -> Faults:
    # An ordered link can lose a message only by a fault.
    drops = 0 if subject.tested.network in (None, causal()) else 2
    return subject.faults(replace(_CRASHES, drops=drops))


def _of_elections(subject: Subject) -> dict[str, Check]:
    return {name: e for name, e in subject.safety.items() if name == "single_leader_per_term"}


# -- progress ------------------------------------------------------------------------------------


def recovery(subject: Subject, name: str) -> Case:
    """Return a search for dead states after the user's faults, or else after faults that end."""
    return _recovery(subject, name, subject.faults(TRANSIENT))


def permanent_crashes(subject: Subject, name: str) -> Case:
    """Return a search for dead states in which a minority stays down."""
    faults = replace(subject.faults(TRANSIENT), crashes=subject.minority + 1, restarts=1)
    return _recovery(subject, name, faults)


def permanent_cuts(subject: Subject, name: str) -> Case:
    """Return a search for dead states in which up to two one-way cuts last."""
    return _recovery(subject, name, replace(subject.faults(TRANSIENT), cuts=2, mends=0))


def leader_changes(subject: Subject, name: str) -> Case:
    """Return runs in which two or three servers lead in turn, and then one crashes."""
    env, size = subject.env, subject.size
    case = _recovery(subject, name, env.budget(Faults(crashes=1, restarts=0, drops=unlimited)))
    by = LeaderChanges(1, env.runs(_LEADER_RUNS), _LEADER_STEPS * size, tuple(server_names(size)))
    return Case(name, case.make, {"never_stuck": case.checks["never_stuck"]}, by)


def _recovery(subject: Subject, name: str, faults: Faults) -> Case:
    tested, size, goals = subject.tested, subject.size, subject.goals
    make = partial(tested.world, size, subject.spec.retrying(size), True, tested.network)
    goals = goals if is_tolerated(faults, 0, 0) else {"never_stuck": goals["never_stuck"]}
    checks = checks_of(partial(eventually, fair=eventual_synchrony()), **goals)
    case = recovery_case(subject.env, name, make, checks, faults)
    by: Any = case.by
    runs = FaultsAtWork(1, subject.env.runs(_TERMS), _LEADER_STEPS * size, (*server_names(size),))
    return case if subject.env.timing else replace(case, by=replace(by, planned=runs))
