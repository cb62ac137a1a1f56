"""What the runs of a suite count, and what follows if evidence is missing or a thread dies."""

import asyncio
import random
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

import pytest

from happysim import Faults, World, always, check, explore, program, simulated, suites
from happysim.errors import ScenarioError
from happysim.model.uncaught import Fate, Uncaught
from happysim.notes import Evidence, NoteKind
from happysim.sans_io import connect
from tests.support.tables import slow_case
from tests.support.useless_servers import safety, suite


def report_on(member, **options):
    return explore(member.scenario, member, **options)


def member_of(made, invariant, scenario):
    return next(e for e in made if e.name.startswith(f"{invariant}[") and scenario in e.name)


def test_a_job_that_fails_unread_is_a_warning_only_if_it_does_in_most_runs():
    job = Uncaught("TimeoutError", "", Fate.JOB)
    assert [Evidence(4, raised={job: runs}).uncaught for runs in (2, 3)] == [[], [job]]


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
    assert verdict.reason.startswith("no node ever decided, in any scenario; likely cause:")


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


def test_a_dead_thread_is_the_first_cause_of_a_stall():
    verdict = check(suite("leader_election", "threads", "threads die").never_stuck)
    assert verdict.broken
    assert verdict.notes[0].startswith("likely cause: KeyError (useless_servers.py")


def test_a_dead_thread_is_named_if_its_program_ends_in_the_first_run():
    def main():
        threading.Thread(target=lambda: {}["lost"]).start()

    made = suites.leader_election(lambda name, peers: program(name, main), leads=lambda p: False)
    with pytest.raises(ScenarioError, match=r"has ended(.|\n)*likely cause: KeyError"):
        check(made)


async def fail():
    raise KeyError("lost")


async def drops_a_task():
    asyncio.create_task(fail())  # noqa: RUF006
    await asyncio.sleep(100)


async def holds_a_task(seconds=100):
    task = asyncio.create_task(fail())
    await asyncio.sleep(seconds)
    await asyncio.gather(task, return_exceptions=True)
    await asyncio.sleep(100)


async def awaits_it_in_some_runs():
    await holds_a_task(random.choice((1, 100)))


def holds_a_job():
    job = ThreadPoolExecutor().submit(lambda: {}["lost"])
    time.sleep(100)
    return job


@pytest.mark.slow
@pytest.mark.parametrize("main", [drops_a_task, holds_a_task, holds_a_job, awaits_it_in_some_runs])
def test_a_simulation_warns_of_a_failed_task_unless_some_run_awaits_it(main):
    prop = always(lambda: World.of(program("p", main)))(lambda world: True)
    verdict = check(prop, by=simulated(runs=6, until=5, workers=1))
    said = [each for each in verdict.notes if each.kind is NoteKind.UNHANDLED]
    assert len(said) == (main is not awaits_it_in_some_runs)
    assert all("in 6 of 6 runs" in each and "KeyError: 'lost'" in each for each in said)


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
