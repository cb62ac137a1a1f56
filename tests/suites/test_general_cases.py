"""A shipped suite catches the bugs that the general suite of its kind catches."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from happysim import (
    DistributedLock,
    Faults,
    MultiPaxosNode,
    PaxosNode,
    RaftNode,
    Timing,
    action,
    check,
    explore,
    suites,
)
from happysim.front.cli import main
from happysim.protocols.lock import AcquireLock
from tests.support.tables import slow_case

slow = pytest.mark.slow


class WantsNewerAndLonger(RaftNode):
    def vote(self, host, sender, request):
        if request.last_index >= self.log.last_index:
            super().vote(host, sender, request)
        elif not self.has_leader():
            self.observe_term(host, request.term)


class Filling(MultiPaxosNode):
    """Ignores clients once its log has 40 entries."""

    def serve(self, host, client, request):
        if len(self.log) < 40:
            super().serve(host, client, request)


def is_broken(suite: suites.Suite, member: str) -> bool:
    return explore(suite[member].scenario, suite[member])[suite[member]].broken


@slow
def test_the_raft_suite_finds_logs_that_reject_each_other() -> None:
    suite = suites.raft(WantsNewerAndLonger, effort="thorough")
    assert is_broken(suite, "never_stuck[leader_changes]")


@slow
def test_the_suite_of_a_log_finds_that_it_fills_up() -> None:
    assert is_broken(suites.multi_paxos(Filling), "never_stuck[long_run]")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "member"),
    [
        ("raft", "state_machine_safety[3_nodes_interrupted]"),
        ("multi_paxos", "never_stuck[leader_changes]"),
        ("flexible_paxos", "state_machine_safety[4_nodes_interrupted]"),
        ("paxos", "agreement[3_nodes_interrupted]"),
        ("election", "never_stuck[ring_leader_changes]"),
    ],
)
def test_a_general_case_has_the_seed_of_its_suite_and_no_timing(name: str, member: str) -> None:
    make = getattr(suites, name)
    suite = make(seed=7)
    assert suite[member].scenario.bounds.by.seed == 7
    assert not suite.left_out
    assert member not in [each.name for each in make(timing=Timing())]


class RetryIsANewHold(DistributedLock):
    def ask(self, command, timeout, to):
        is_acquire = isinstance(command, AcquireLock)
        return super().ask(AcquireLock(command.lock) if is_acquire else command, timeout, to)


@pytest.mark.parametrize("kind", [RetryIsANewHold, slow_case(DistributedLock)])
def test_a_retried_acquire_must_be_one_hold(kind: type) -> None:
    verdict = check(suites.lock(kind)["retry_is_one_hold[retries]"])
    assert verdict.broken == (kind is RetryIsANewHold)


ENDLESS = """
from happysim import Node, World, action, smt
from happysim.invariants import monotonic
from happysim.suites import Case, Suite

class Counter(Node):
    n: int = 0

    @action
    def up(self, host):
        self.n += 1

checks = {"grows": lambda scenario: monotonic(scenario, "n")}
by = smt(steps_max=5, search=False)
mine = Suite("c", [Case("proof", lambda: World.of(Counter("a")), checks, by, unknown_passes=True)])
"""


def test_a_proof_that_is_too_large_is_left_out(pytester: pytest.Pytester, capsys: Any) -> None:
    pytester.makepyfile(endless=ENDLESS)
    assert main(["check", "endless.py", "-v"]) == 0
    assert "the suite leaves out this proof" in capsys.readouterr().out


@pytest.mark.parametrize("make", [suites.election, suites.paxos])
def test_faults_that_a_protocol_cannot_survive_leave_out_its_recovery(make: Any) -> None:
    suite = make(faults=Faults(crashes=3, restarts=0))
    assert "never_stuck" not in suite.invariants
    assert "recover" in suite.left_out["given_faults"]


@pytest.mark.parametrize("command", ["made up", "", {"key": 1}], ids=repr)
def test_a_command_of_no_client_violates_validity(command: Any) -> None:
    class Inventing(MultiPaxosNode):
        @action(when=lambda self: self.chosen > 0 and self.log[0].command != command)
        def corrupt(self, host):
            self.log[0] = replace(self.log[0], command=command)

    verdict = check(suites.multi_paxos(Inventing)["validity[3_nodes_interrupted]"])
    assert verdict.reason.endswith(f"committed {command!r}, which no client has sent")


def test_a_decision_that_is_not_a_string_violates_validity() -> None:
    class Inventing(PaxosNode):
        @action(when=lambda self: isinstance(self.chosen, str))
        def corrupt(self, host):
            self.chosen = 7

    verdict = check(suites.paxos(Inventing)["validity[3_nodes_interrupted]"])
    assert verdict.reason.endswith("decided 7, which no client has proposed")
