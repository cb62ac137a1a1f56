"""What the runs of a suite count, and what follows if evidence is missing or a thread dies."""

import random
import threading
from dataclasses import replace

import pytest

from happysim import Faults, check, explore, program, suites
from happysim.errors import ScenarioError
from happysim.front.verification import verify_alone
from happysim.notes import Evidence, NoteKind
from happysim.sans_io import connect
from tests.support.tables import slow_case
from tests.support.useless_servers import safety, suite


def report_on(member, **options):
    return explore(member.scenario, member, **options)


def member_of(made, invariant, scenario):
    return next(e for e in made if e.name.startswith(f"{invariant}[") and scenario in e.name)


def test_evidence_adds_up():
    total = Evidence(2, {"commits": 1}) + Evidence(3, {"crashes": 2, "commits": 3})
    assert str(total) == "commits 4, crashes 2 (runs observed: 5)"


@pytest.mark.parametrize(
    ("style", "invariant", "scenario", "fault"),
    [
        ("nodes", "single_leader_per_term", "nodes_given_faults", "crashes"),
        slow_case("nodes", "single_leader_per_term", "interrupted", "crashes"),
        slow_case("nodes", "single_leader_per_term", "random_faults", "crashes"),
        slow_case("nodes", "never_stuck", "given_faults", "recoveries"),
        slow_case("timing", "single_leader_per_term", "nodes_given_faults", "crashes"),
        slow_case("timing", "never_stuck", "given_faults", "recoveries"),
        slow_case("asyncio", "single_leader_per_term", "random_faults", "crashes"),
    ],
)
def test_each_engine_counts_its_runs(style, invariant, scenario, fault):
    made = suite("replicated_log", style, faults=Faults(crashes=1))
    found = report_on(member_of(made, invariant, scenario), max_worlds=600).evidence
    assert found.counts["changes of leader"] == 0
    assert all(0 < found.counts[each] <= found.runs for each in ("elections", fault))


@pytest.mark.slow
@pytest.mark.parametrize("scenario", ["nodes_given_faults", "interrupted", "random_faults"])
def test_the_counts_do_not_depend_on_the_workers(scenario):
    made = safety("replicated_log", "nodes", nodes=2, faults=Faults(crashes=1))
    member = member_of(made, "single_leader_per_term", scenario)
    one, two = (replace(member.scenario.bounds.by, runs=4, workers=n) for n in (1, 2))
    assert report_on(member, by=one).evidence == report_on(member, by=two).evidence


@pytest.mark.slow
def test_missing_evidence_gets_four_times_the_work_but_not_past_a_limit_of_the_user():
    def runs(flaw, **options):
        member = member_of(safety("consensus", "nodes", flaw), "agreement", "nodes_given_faults")
        by = member.scenario.bounds.by
        options |= {"by": replace(by, runs=int(by.runs))} if options.pop("own_runs", 0) else {}
        return report_on(member, **options).runs / by.runs

    assert (runs(""), runs("never elects")) == (1, 4)
    assert runs("never elects", own_runs=True) == 1
    assert runs("never elects", max_worlds=100) < 1


def test_a_suite_without_evidence_is_unknown_with_a_cause():
    verdict = check(safety("consensus", "nodes", "never elects").validity, max_worlds=200)
    assert "no node ever decided, in any scenario; likely cause:" in str(verdict)
    assert 'pass allows=["vacuous:validity"] to the suite' in str(verdict)
    accepting = safety("consensus", "nodes", "never elects", allows=["vacuous:validity"])
    assert not check(accepting.validity, max_worlds=200).doubts


def test_each_invariant_of_a_scenario_gets_its_own_doubt():
    made = safety("consensus", "nodes", "never elects")
    verdicts, _ = verify_alone([*made.agreement, *made.validity], {"max_worlds": 50})
    assert all(verdict.doubts for verdict in verdicts)


@pytest.mark.slow
def test_no_server_has_caught_up_before_any_has_started():
    class Alone:
        def __init__(self, name):
            self.name, self.log, self.timeout = name, [], random.randint(1, 2)

        def receive(self, message): ...

        def submit(self, command):
            self.log += [command] if self.name == "n1" and len(self.log) < 4 else []

    server = connect(lambda name, send: Alone(name), receive="receive")
    made = suites.replicated_log(server, submit="submit", committed="impl.log", faults=Faults())
    assert check(made["replicas_catch_up[given_faults]"], max_worlds=1500).broken


def test_a_dead_thread_is_a_violation():
    verdict = check(suite("leader_election", "threads", "threads die").never_stuck)
    assert verdict.broken
    assert "raised KeyError" in verdict.reason


def test_an_accepted_dead_thread_is_the_first_cause_of_a_stall():
    made = suite("leader_election", "threads", "threads die", allows=["raises:KeyError"])
    verdict = check(made.never_stuck)
    assert verdict.broken
    assert verdict.notes[0].startswith("likely cause: KeyError (useless_servers.py")


def test_an_accepted_dead_thread_is_named_if_its_program_ends_in_the_first_run():
    def main():
        threading.Thread(target=lambda: {}["lost"]).start()

    def server(name, peers):
        return program(name, main, allows=["raises:KeyError"])

    with pytest.raises(ScenarioError, match=r"has ended(.|\n)*likely cause: KeyError"):
        check(suites.leader_election(server, leads=lambda p: False))


@pytest.mark.slow
def test_no_ops_are_not_commits():
    class Idle:
        def __init__(self):
            self.log = [None]

        def submit(self, command): ...

    made = suites.replicated_log(connect(Idle), submit="submit", committed="impl.log", nodes=1)
    report = report_on(member := made["logs_agree[1_nodes]"], max_worlds=50)
    assert not report.evidence.counts["commits"]
    assert any(each.kind is NoteKind.VACUOUS for each in report.notes_on(member))
