"""A replay shows what each step printed and logged, once, and the values of watched expressions."""

from __future__ import annotations

import logging
import re

import pytest

from tests.support.json_output import document_of
from tests.support.project import Project


def output_of(project: Project, trace: object, *options: str) -> list[tuple[int, str, str]]:
    said = project.run("replay", str(trace), "--json", *options)
    (result,) = document_of(said.out)["results"]
    found = [(each["step"], each["stream"], each["text"]) for each in result["details"]["output"]]
    # The text has each line too, and no other copy of it.
    for _, stream, text in found:
        assert said.err.count(f"{stream}: {text}\n") == sum(each[2] == text for each in found)
        assert not re.search(f"^{re.escape(text)}$", said.err, re.MULTILINE)
    return found


def test_handlers_and_scripts_print_once_under_their_steps(shop: Project) -> None:
    assert output_of(shop, shop.trace("shop.py")) == [
        (0, "stdout", "start 0"),
        (0, "stdout", "enter"),
        (2, "stderr", "extra 10"),
        (2, "log", "WARNING shop: sold 11"),
        (3, "stdout", "got 11"),
        (5, "stderr", "extra 10"),
        (5, "log", "WARNING shop: sold 23"),
    ]


@pytest.mark.usefixtures("short_replays")
def test_a_trace_that_passes_now_shows_its_output_too(shop: Project) -> None:
    trace = shop.trace("shop.py")
    shop.edit("shop.py", ("limit = 23", "limit = 99"))
    assert (3, "stdout", "got 11") in output_of(shop, trace)


def test_debug_records_are_shown_unless_logging_is_configured(
    shop: Project, monkeypatch: pytest.MonkeyPatch
) -> None:
    trace = shop.trace("shop.py")
    shop.edit("shop.py", ("log.warning", "log.debug"))
    assert "log" not in [stream for _, stream, _ in output_of(shop, trace)]
    monkeypatch.setattr(logging.getLogger(), "handlers", [])
    assert (2, "log", "DEBUG shop: sold 11") in output_of(shop, trace)
    assert logging.getLogger().level == logging.WARNING


BLINKING = """
from happysim import *

class Lamp(Node):
    boots: int = durable(0)

    def on_start(self, host):
        self.boots += 1
        host.sync()
        print("boot", self.boots)
        host.set_timer("tick", seconds=1)

    @on.timer("tick")
    def tick(self, host):
        print("tick")
        host.set_timer("tick", seconds=1)

def lamp():
    return World.of(Lamp("a"))

def crashing():
    return World.of(Lamp("a"), faults=Faults(crashes=1, restarts=1))

@bounded(by=simulated(runs=1, until=10))
def timed():
    return lamp()

@always(timed)
def early(world):
    return world.now_seconds < 3

@eventually(lamp)
def reboots(world):
    return world["a"].boots == 2

@always(crashing)
def boots_once(world):
    return world["a"].boots < 2
"""


@pytest.mark.slow
@pytest.mark.parametrize(
    ("prop", "options", "expected"),
    [
        ("early", [], ["boot 1", "tick", "tick", "tick"]),
        ("early", ["--in-time"], ["boot 1", "tick", "tick", "tick"]),
        ("reboots", [], ["boot 1", "tick"]),
        ("boots_once", [], ["boot 1", "boot 2"]),
    ],
)
def test_equal_steps_restarts_and_cycles_print_each_time(
    project: Project, prop: str, options: list[str], expected: list[str]
) -> None:
    project.write("lamp.py", BLINKING)
    found = output_of(project, project.trace(f"lamp.py::{prop}"), *options)
    assert [text for _, _, text in found] == expected
    assert len({step for step, _, _ in found}) == len(expected)


@pytest.mark.slow
def test_tasks_print_and_log_once(shop: Project) -> None:
    found = output_of(shop, shop.trace("sums.py::with_tasks"))
    assert found[:2] == [(1, "stdout", "read a 0"), (1, "stdout", "read b 0")]
    assert sorted(text for step, _, text in found if step > 1) == [
        "WARNING sum: wrote a",
        "WARNING sum: wrote b",
    ]


@pytest.mark.slow
def test_preempted_threads_print_once(shop: Project) -> None:
    found = output_of(shop, shop.trace("sums.py::with_threads"))
    assert sorted(text for _, _, text in found) == ["read a", "read b"]


def test_a_watch_is_shown_for_each_state_and_its_errors_are_not_fatal(shop: Project) -> None:
    watches = "--watch", "len(world.nodes(Shop))", "--watch", "22 // shop.sold"
    said = shop.run("replay", str(shop.trace("shop.py")), *watches)
    assert said.code == 1
    assert said.out.count("watch: len(world.nodes(Shop)) = 1") == 6
    values = re.findall(r"watch: 22 // shop.sold (?:= |raised )(\w+)", said.out)
    assert values == ["ZeroDivisionError"] * 2 + ["2"] * 3 + ["0"]


def test_a_watch_that_is_not_an_expression_is_rejected(shop: Project) -> None:
    said = shop.run("replay", "any.trace", "--watch", "x =")
    assert said.code == 2
    assert "'x =' is not a Python expression" in said.err


DEADLOCK = """
import logging, threading
from happysim import World, no_deadlock, program

class Guarded:
    lock = threading.Lock()

    def __repr__(self):
        with self.lock:
            return "guarded"

def main():
    with Guarded.lock:
        logging.getLogger("app").warning("%r", Guarded())

ends = no_deadlock(lambda: World.of(program("main", main)))
"""


def test_a_saved_failure_in_a_log_call_replays(project: Project) -> None:
    project.write("guarded.py", DEADLOCK)
    said = project.run("replay", str(project.trace("guarded.py")))
    assert said.code == 1
    assert "as recorded" in said.out


LOGS_AND_FAILS = """
import logging
from happysim import World, no_deadlock, program

def main():
    logging.getLogger("app").warning("once")
    raise ValueError

ends = no_deadlock(lambda: World.of(program("main", main)))
"""


def test_a_replay_shows_each_record_of_a_program_once(project: Project) -> None:
    project.write("fails.py", LOGS_AND_FAILS)
    said = project.run("replay", str(project.trace("fails.py")))
    assert (said.out + said.err).count("log: WARNING app: once") == 1


LOGS_BELOW_THE_LEVEL = """
import asyncio, logging, random
from happysim import World, no_deadlock, program

log = logging.getLogger("sampled")
log.filters[:] = [lambda record: random.choice([True, True]) and record.created > 0]

async def main():
    await asyncio.gather(asyncio.to_thread(int), asyncio.to_thread(int))
    log.info("detail")
    await asyncio.sleep(1)
    raise ValueError

ends = no_deadlock(lambda: World.of(program("main", main)))
"""


def test_the_further_records_of_a_replay_do_not_change_its_run(
    project: Project, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(logging.getLogger("sampled"), "filters", [])
    project.write("details.py", LOGS_BELOW_THE_LEVEL)
    trace = project.trace("details.py")
    monkeypatch.setattr(logging.getLogger(), "handlers", [])
    said = project.run("replay", str(trace))
    assert "as recorded" in said.out
    assert "log: INFO sampled: detail" in said.out + said.err
