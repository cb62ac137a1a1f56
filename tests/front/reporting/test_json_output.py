"""`--json`, `--summary`, witnesses and `happysim graph`, through the command line."""

from __future__ import annotations

import argparse
import subprocess
import sys
from collections.abc import Iterator
from typing import Any

import pytest

from happysim import shrink
from happysim.front.cli import parser
from happysim.front.commands.try_app import time_budget
from happysim.trace import minimize
from tests.support.json_output import document_of, strict_json
from tests.support.project import Project

NOISY = """
import atexit, os, subprocess, sys
print("on import")
os.write(1, b"to the descriptor\\n")
subprocess.run([sys.executable, "-S", "-c", "print('from a child')"])
atexit.register(print, "at exit")

@always(counting)
def small(world):
    return world["a"].n < 2 or 'two "\\n\\ud800'
"""
MIXED = """
import pytest

@always(counting)
def fine(world):
    return True

@bounded(max_depth=2)
def shallow():
    return counting()

@bounded(max_worlds=2)
def short():
    return counting()

@bounded(by=uniform(1, runs=2), unknown_passes=True)
def sampled():
    return counting()

within_a_bound, undecided, allowed = fine.over(shallow), fine.over(short), fine.over(sampled)
left_out = pytest.mark.skip(reason="later")(fine.over(counting, name="b"))
"""
BLOCKED = """
import asyncio
from happysim import World, always, program

async def waits():
    await asyncio.Event().wait()

def alone():
    return World.of(program("ann", waits))

@always(alone)
def fine(world):
    return True
"""
APP = """
import asyncio

stock = [1]

async def app(scope, receive, send):
    if scope["type"] != "http":
        return
    print("a request")
    is_left = stock[0] > 0
    await asyncio.sleep(0.01)
    stock[0] -= is_left
    status = 404 if scope["path"] == "/none" else 200 if is_left else 409
    await send({"type": "http.response.start", "status": status, "headers": []})
    await send({"type": "http.response.body", "body": b""})
"""


def run_json(project: Project, *words: str) -> tuple[dict[str, Any], dict[str, Any]]:
    """Return the document, and its results by name."""
    said = project.run(*words, "--json")
    document = document_of(said.out)
    assert document["exit_code"] == said.code
    return document, {each["name"]: each for each in document["results"]}


@pytest.mark.slow
def test_a_counterexample_is_structured_and_its_trace_replays(lock: Project) -> None:
    document, results = run_json(lock, "check", "--save", "traces")
    assert (document["command"], document["status"]) == ("check", "failed")
    holds, broken = results["tokens_reach_the_store_in_order"], results["unfenced"]
    assert (holds["verdict"]["kind"], holds["verdict"]["exhaustive"]) == ("holds", True)
    assert (holds["run"], holds["trace"], holds["file"]) == (None, None, "properties/lock.py")
    assert broken["verdict"]["reason"] == "the store took [2, 1]"
    last = broken["run"]["steps"][-1]
    assert (last["number"], last["kind"], last["event"]) == (7, "deliver", "Write(token=1)")
    assert last["changes"] == [
        {"node": "store", "field": "writes", "before": "[2]", "after": "[2, 1]"}
    ]
    assert lock.run("replay", broken["trace"]).code == 1
    assert (results["caught"]["status"], results["caught"]["verdict"]["kind"]) == (
        "passed",
        "broken",
    )


def test_the_run_in_the_document_is_the_shrunk_one_that_was_saved(lock: Project) -> None:
    target = "properties/lock.py::unfenced"
    _, results = run_json(lock, "check", target, "--by", "uniform", "--save", "traces")
    saved = (lock.root / results["unfenced"]["trace"]).read_text().splitlines()
    choices = [line.partition(" @ ")[0] for line in saved if " @ " in line]
    assert [step["choice"] for step in results["unfenced"]["run"]["steps"]] == choices


def test_the_time_limit_applies_to_shrinking(
    lock: Project, monkeypatch: pytest.MonkeyPatch
) -> None:
    def with_no_time(verdict, *, seconds, **options):
        assert seconds == 500
        return shrink(verdict, seconds=1e-9, **options)

    monkeypatch.setattr(minimize, "shrink", with_no_time)
    target = "properties/lock.py::unfenced"
    _, results = run_json(lock, "check", target, "--by", "uniform", "--seconds", "500")
    assert "time limit" in results["unfenced"]["verdict"]["notes"][0]


def test_bounds_unknowns_and_skips_are_fields(project: Project) -> None:
    project.count("mixed.py", MIXED)
    document, results = run_json(project, "check", "mixed.py")
    assert document["status"] == "inconclusive"
    assert {
        name: (each["status"], each["verdict"] and each["verdict"]["exhaustive"])
        for name, each in results.items()
    } == {
        "fine": ("passed", True),
        "within_a_bound": ("passed", False),
        "undecided": ("inconclusive", False),
        "allowed": ("passed", False),
        "left_out": ("skipped", None),
    }
    assert (results["fine"]["counts"]["states"], results["fine"]["counts"]["depth"]) == (4, 4)
    assert "2" in results["within_a_bound"]["verdict"]["bounds"]
    assert results["undecided"]["details"]["stopped"] == "worlds"


@pytest.mark.slow
def test_stdout_is_one_document_whatever_the_code_prints(project: Project) -> None:
    project.count("noisy.py", NOISY)
    command = [sys.executable, "-m", "happysim", "check", "noisy.py", "--json"]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    (result,) = document_of(done.stdout)["results"]
    assert (done.returncode, result["verdict"]["reason"]) == (1, 'two "\n\\ud800')
    for text in "on import", "to the descriptor", "from a child", "at exit":
        assert text in done.stderr


@pytest.mark.parametrize(
    ("source", "words", "message"),
    [
        ("", ["check", "missing.py"], "no such file"),
        ("", ["check", "--runs", "0"], "at least 1"),
        ("", ["try"], "required"),
        ("", ["history", "check", "--nonsense", "x"], "--nonsense"),
        ("raise SystemExit(0)", ["check", "bad.py"], "SystemExit"),
        ("import pytest; pytest.importorskip('not_there')", ["check", "bad.py"], "not_there"),
        ("bad = always(counting)(lambda world: 1 / 0)", ["check", "bad.py"], "ZeroDivision"),
    ],
)
def test_an_error_is_a_document_too(
    project: Project, source: str, words: list[str], message: str
) -> None:
    project.count("bad.py", source)
    document, results = run_json(project, *words)
    assert (document["status"], document["exit_code"]) == ("error", 2)
    assert message in document["errors"][0]["message"]
    assert {each["status"] for each in results.values()} <= {"error"}


@pytest.mark.parametrize(
    "source",
    ["raise KeyboardInterrupt", "@always(counting)\ndef stop(world):\n    raise KeyboardInterrupt"],
)
def test_an_interrupt_is_a_document_too(project: Project, source: str) -> None:
    project.count("stop.py", source)
    document, results = run_json(project, "check", "stop.py")
    assert (document["interrupted"], document["exit_code"]) == (True, 3)
    assert {each["status"] for each in results.values()} <= {"inconclusive"}


def test_try_has_a_result_for_each_trial(project: Project, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(time_budget, "_RUNS", (1,))
    monkeypatch.setattr(time_budget.TimeBudget, "_search", lambda *_, **__: None)
    project.write("shop.py", APP)
    requests = "--request", "POST /buy", "--request", "GET /none"
    document, results = run_json(project, "try", "shop:app", *requests, "--overlaps", "0")
    assert document["status"] == "failed"
    race = results["POST /buy, twice at once"]
    assert (race["verdict"]["kind"], race["details"]["trial"]) == ("broken", "twice")
    assert race["details"]["steps"]
    assert (project.root / race["trace"]).is_file()
    assert results["GET /none"]["status"] == "inconclusive"


def test_a_deadlock_is_called_a_deadlock(project: Project) -> None:
    project.write("blocked.py", BLOCKED)
    diagram, table = project.run("check", "blocked.py").out.split("replay: ")
    assert "deadlock: program ann" in " ".join(table.split())
    assert "deadlock: program ann" in diagram
    assert run_json(project, "check", "blocked.py")[1]["fine"]["verdict"]["deadlock"]
    assert "deadlock: program ann" in project.run("graph", "blocked.py").out


@pytest.mark.slow
@pytest.mark.parametrize("policy", ["bfs", "uniform", "simulated"])
def test_a_witness_is_drawn_and_saved_on_request(lock: Project, policy: str) -> None:
    words = "check", "properties/lock.py::both_clients_write", "--by", policy
    if policy == "simulated":
        lock.edit("properties/lock.py", ("writes) == 2", "writes) == 1"))
    assert "Write(token=1)" not in lock.run(*words).out
    assert "Write(token=1)" in lock.run(*words, "--show").out
    _, results = run_json(lock, *words, "--save", "traces")
    said = lock.run("replay", results["both_clients_write"]["trace"])
    assert said.code == 0
    assert "as recorded" in said.out


@pytest.mark.slow
def test_a_summary_comes_last_and_hides_only_plain_passes(lock: Project) -> None:
    lock.count("properties/mixed.py", MIXED)
    said = lock.run("check", "--summary")
    lines = [" ".join(line.split()) for line in said.out.splitlines()]
    listed = {line.split()[0] for line in said.out.splitlines() if line.strip()}
    assert said.code == 1
    assert {"unfenced", "undecided", "left_out"} <= listed
    assert not {"fine", "allowed", "caught", "both_clients_write"} & listed
    assert [line.split()[0] for line in lines[-6:-2:2]] == [
        "properties/lock.py",
        "properties/mixed.py",
    ]
    assert lines[-5:-2:2] == [
        "3 passed, 1 failed, 0 inconclusive",
        "2 passed, 0 failed, 1 inconclusive, 1 skipped; 1 sampled, no violation; 1 within a bound",
    ]
    assert lines[-1].startswith("5 passed, 1 failed, 1 inconclusive, 1 skipped; 1 sampled, no vio")


def test_show_exports_only_the_run_even_if_it_has_diverged(lock: Project) -> None:
    trace = str(lock.trace())
    lock.edit("properties/lock.py", ("class Client", "print('noise')\nclass Client"))
    lock.edit(
        "properties/lock.py", ("self.holder = None  #", "self.holder, self.token = None, 5  #")
    )
    said = lock.run("show", trace, "--format", "itf")
    assert strict_json(said.out)["states"][1]["#meta"]["action"].startswith("deliver c")
    assert said.err
    assert lock.run("show", trace, "--format", "mermaid").out.startswith("sequenceDiagram\n")


def test_graph_writes_only_dot_to_stdout(project: Project) -> None:
    project.count("two.py", f"print('noise')\n{MIXED}")
    said = project.run("graph", "two.py::counting", "--max-states", "2")
    assert (said.code, said.out[:7]) == (0, "digraph")
    assert "truncated at 2 states" in said.err
    said = project.run("graph", "two.py")
    assert (said.code, said.out) == (2, "")
    assert "FILE::NAME" in said.err


def commands_of(top: argparse.ArgumentParser) -> Iterator[argparse.ArgumentParser]:
    yield top
    for action in top._actions:
        if isinstance(action, argparse._SubParsersAction):
            for command in action.choices.values():
                yield from commands_of(command)


def test_every_command_and_option_has_help() -> None:
    missing = []
    for command in commands_of(parser()):
        missing += [command.prog] * (not command.description)
        options = [e for e in command._actions if not isinstance(e, argparse._SubParsersAction)]
        missing += [f"{command.prog}: {each.dest}" for each in options if not each.help]
    assert not missing
