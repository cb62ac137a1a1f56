"""`happysim check --for` lists each kind of failure once, and says whether it is new."""

import json
import os
import shlex
import sys
from dataclasses import replace

import pytest

from happysim.cluster import job_pool
from happysim.errors import ScheduleError
from happysim.runner import long_check, seeded_jobs, series
from happysim.trace.file.format import dumps
from happysim.trace.file.storage import read
from tests.support.few_jobs import end_after_jobs

pytestmark = pytest.mark.usefixtures("short_replays")

MODEL = """
import os
from happysim import Node, World, action, always, bounded, uniform

class Dial(Node):
    count: int = 0
    is_high: bool = False

    @action
    def up(self, host):
        self.count += 1
        if self.count == 4:
            self.is_high = True
        HOOK

@bounded(by=uniform(runs=1, steps=6), unknown_passes=True)
def dials():
    return World.of(Dial("a"), Dial("b"), allows=["processes"])

@always(dials)
def sane(world):
    a, b = world["a"].count, world["b"].count
    return VERDICT
"""
TWO_BUGS = 'f"a is ahead by {a}" if a > b == 0 else b < 5 or f"b is at {b}, and a at {a}"'


@pytest.fixture(autouse=True)
def _few_small_jobs(monkeypatch):
    """End a check after some jobs, however busy the machine is."""
    end_after_jobs(monkeypatch, 5)
    monkeypatch.setattr(seeded_jobs, "_WORK_MIN", 5000)


@pytest.fixture
def one_job_here(_few_small_jobs, monkeypatch):
    """Make about as many runs in one job and without a fork, which costs less."""
    end_after_jobs(monkeypatch, 1)
    monkeypatch.setattr(seeded_jobs, "_WORK_MIN", 60_000)
    monkeypatch.setattr(job_pool, "must_stay_here", lambda: True)


def night(project, *options, verdict=TWO_BUGS, hook="pass", seed="1"):
    project.write("dials.py", MODEL.replace("VERDICT", verdict).replace("HOOK", hook))
    said = project.run("check", "dials.py", "--for", "1h", "--seed", seed, "--json", *options)
    return said, json.loads(said.out)


@pytest.mark.slow
@pytest.mark.usefixtures("one_job_here")
def test_a_finding_is_described_by_the_message_of_its_trace(project):
    path = project.root / "summary.md"
    for seed in "12":
        night(project, "--markdown", path.name, verdict='a < 2 or f"b is at {b}"', seed=seed)
        assert "b is at 0" in path.read_text()


@pytest.mark.slow
def test_each_kind_gets_its_shortest_trace_and_is_known_until_it_is_fixed(project, request):
    said, first = night(project, "--new-only", "--markdown", "summary.md")
    assert said.code == 1
    new = [each for each in first["findings"] if not each["known"]]
    kinds = {each["kind"].partition("; ")[0]: each["steps"] for each in new}
    assert kinds == {"a is ahead by {}": 1, "b is at {}, and a at {}": 5}
    assert all(each["count"] > 1 for each in first["findings"])
    assert "findings: 2 new, 0 known" in said.err
    assert (project.root / "summary.md").read_text().count("| **new** |") == 2
    assert len([*project.root.rglob("*.trace")]) == 2

    request.getfixturevalue("one_job_here")
    said, second = night(project, "--new-only", seed="2")
    assert said.code == 0
    assert [each["known"] for each in second["findings"]] == [True, True]
    assert night(project, seed="2")[0].code == 1

    said, third = night(project, "--new-only", verdict="a < 5 or 'a overflows'")
    assert said.code == 1
    assert [(each["text"], each["steps"]) for each in third["findings"]] == [("a overflows", 5)]


@pytest.mark.usefixtures("one_job_here")
def test_a_trace_that_names_its_test_is_known_if_it_fails_without_pytest(project):
    verdict = "a < 2 or 'a overflows'"
    [saved] = night(project, verdict=verdict)[1]["findings"]
    path = project.root / saved["trace"]
    path.write_text(dumps(replace(read(path), test="dials.py::any")))
    assert night(project, verdict="a + b >= 0")[1]["gone"] == []
    assert night(project, "--new-only", verdict=verdict)[0].code == 0


@pytest.mark.usefixtures("one_job_here")
def test_a_trace_that_passes_is_listed_as_gone(project):
    traces = sorted(each["trace"] for each in night(project)[1]["findings"])
    said, fixed = night(project, verdict="a + b >= 0")
    assert (said.code, fixed["findings"], sorted(fixed["gone"])) == (0, [], traces)
    assert "no longer fail" in said.err


@pytest.mark.slow
@pytest.mark.usefixtures("one_job_here")
def test_the_trace_of_a_fixed_bug_is_neither_taken_for_another_nor_replaced_by_it(project):
    [saved] = night(project, verdict="a < 4 or 'a overflows'")[1]["findings"]
    text = (project.root / saved["trace"]).read_text()
    said, second = night(project, "--new-only", verdict="b < 2 or 'b is overdrawn'")
    assert (said.code, second["gone"]) == (1, [saved["trace"]])
    said = project.run("shrink", "--update", saved["trace"])
    assert (said.code, (project.root / saved["trace"]).read_text()) == (2, text)
    assert "b is overdrawn" in said.out + said.err


@pytest.mark.usefixtures("one_job_here")
def test_a_run_that_does_not_replay_leaves_the_summary_whole(project, monkeypatch):
    def fail(*given):
        raise ScheduleError("step 3: not enabled here")

    monkeypatch.setattr("happysim.front.findings.Findings._show", fail)
    said, result = night(project)
    assert (said.code, len(result["findings"])) == (1, 2)
    assert "did not replay (step 3" in said.err


@pytest.mark.usefixtures("one_job_here")
def test_the_traces_of_other_scenarios_take_no_time(project, monkeypatch):
    night(project)
    monkeypatch.setattr("happysim.front.known_failures.replay", None)
    other = "True\n\nother = sane.over(lambda: dials())"
    project.write("dials.py", MODEL.replace("VERDICT", other).replace("HOOK", "pass"))
    said = project.run("check", "dials.py::other", "--for", "1h", "--by", "bfs", "--max-depth", "2")
    assert said.code == 0, said


@pytest.mark.usefixtures("one_job_here")
def test_a_failure_that_only_follows_another_is_no_finding(project):
    _, document = night(project, verdict="{2: 'the cause', 3: 'its effect'}.get(a, True)")
    assert [each["text"] for each in document["findings"]] == ["the cause"]


@pytest.mark.slow
def test_the_command_of_a_job_finds_all_its_kinds_again(project):
    (command,) = filter(None, (each["command"] for each in night(project)[1]["findings"][-1:]))
    said = project.run(*shlex.split(command)[1:])
    assert "a is ahead" in said.out
    assert "b is at" in said.out


def test_exitfirst_stops_at_the_first_violation(project):
    said, _ = night(project, "-x")
    assert said.code == 1
    assert len([*project.root.rglob("*.trace")]) == 1


@pytest.mark.slow
@pytest.mark.usefixtures("one_job_here")
def test_a_property_without_a_message_is_named(project):
    said, document = night(project, verdict="a != 2 and b != 5")
    assert [each["lacks_message"] for each in document["findings"]] == [True, True]
    assert "it has no message" in said.err


@pytest.mark.slow
@pytest.mark.skipif(sys.platform != "linux", reason="needs forked workers")
def test_a_job_that_dies_is_a_finding_with_its_command(project):
    dies = "self.count < 6 or __import__('signal').raise_signal(9)"
    said, document = night(project, verdict="a >= 0", hook=dies)
    (finding,) = document["findings"]
    assert said.code == 3
    assert finding["outcome"] == "died"
    assert finding["command"].endswith(f"--job {finding['job']}")
    assert document["results"][0]["details"]["jobs"]["outcomes"]["died"] == finding["count"]


@pytest.mark.slow
@pytest.mark.skipif(sys.platform != "linux", reason="needs signals")
def test_a_hang_gets_a_trace_and_is_then_known(project):
    options = {"verdict": "a >= 0", "hook": "while self.count == 6: pass"}
    said, document = night(project, "--seconds", "3", **options)
    (finding,) = document["findings"]
    assert (said.code, finding["outcome"], finding["steps"]) == (3, "hung", 6)
    assert night(project, "--seconds", "3", "--new-only", **options)[0].code == 0


@pytest.mark.slow
def test_jobs_that_are_mostly_cut_are_a_smaller_sample(project, monkeypatch):
    monkeypatch.setattr(seeded_jobs, "_WORK_MIN", 10**12)
    monkeypatch.setattr(long_check, "_JOB_SECONDS_MAX", 0.05)
    said, _ = night(project, verdict="a >= 0")
    assert said.code == 0
    assert "5 jobs (5 cut)" in said.err


@pytest.mark.slow
def test_an_error_that_only_a_worker_has_met_is_reported(project):
    verdict = f"b < 6 or os.getpid() == {os.getpid()} or 1 / 0"
    said, document = night(project, verdict=verdict)
    assert said.code == 2
    assert [each["outcome"] for each in document["findings"]] == ["raised"]
    assert "ZeroDivisionError" in document["errors"][0]["message"]


@pytest.mark.slow
def test_coverage_includes_the_jobs(project):
    hook = "if self.count == 6:\n            self.is_high = False"
    project.write("dials.py", MODEL.replace("VERDICT", "a >= 0").replace("HOOK", hook))
    assert "is never true" in project.run("check", "dials.py", "--coverage").out
    assert "is never true" not in night(project, "--coverage", verdict="a >= 0", hook=hook)[0].err


@pytest.mark.parametrize(
    ("options", "error"),
    [
        (["--new-only"], "need --for"),
        (["--for", "1s", "--markdown", "nowhere/summary.md"], "cannot be written"),
    ],
)
def test_a_wrong_option_is_rejected_before_the_night(project, options, error):
    project.write("dials.py", MODEL.replace("VERDICT", "True").replace("HOOK", "pass"))
    said = project.run("check", "dials.py", *options)
    assert said.code == 2
    assert error in said.err


@pytest.mark.usefixtures("one_job_here")
def test_it_says_so_if_a_property_has_more_kinds_than_are_listed(project, monkeypatch):
    monkeypatch.setattr(series, "KINDS_MAX", 1)
    said, document = night(project, "--new-only")
    assert (said.code, len(document["findings"])) == (1, 1)
    assert said.err.count("sane has more kinds of failure than are listed") == 1


@pytest.mark.slow
@pytest.mark.usefixtures("one_job_here")
def test_known_findings_do_not_crowd_out_a_new_one(project, monkeypatch):
    monkeypatch.setattr(series, "KINDS_MAX", 1)
    night(project, verdict='b < 5 or f"b is at {b}, and a at {a}"')
    said, document = night(project, "--new-only")
    assert (said.code, document["exit_code"]) == (1, 1)
    assert [finding["known"] for finding in document["findings"]] == [False, True]
    assert "more kinds" not in said.err
    assert night(project, "--new-only")[0].code == 0


@pytest.mark.usefixtures("one_job_here")
def test_a_night_that_misses_a_saved_bug_does_not_pass(project):
    verdict = "a < 3 or 'a overflows'"
    [saved] = night(project, verdict=verdict)[1]["findings"]
    model = MODEL.replace("VERDICT", verdict).replace("HOOK", "pass")
    project.write("dials.py", model.replace("steps=6", "steps=1"))
    said = project.run("check", "dials.py", "--for", "1h")
    assert said.code == 1
    assert f"{saved['trace']} still fails, but no run found it again" in said.flat
    assert said.flat.endswith("1 saved trace still failing")
    assert project.run("check", "dials.py", "--for", "1h", "--new-only").code == 0
