"""Checked code cannot end a check as if it had passed."""

from __future__ import annotations

import os
import subprocess
import sys
from os import _exit

import pytest

from happysim import (
    HappysimError,
    Node,
    Script,
    World,
    action,
    always,
    bfs,
    check,
    program,
    suites,
    uniform,
)
from happysim.clients import sleep
from happysim.invariants import monotonic


# If one of these gets through, the code 3 fails the session.
def exits_at_once():
    os._exit(3)


def exits_by_a_global():
    _exit(3)


def exits_by_a_default(end=os._exit):
    end(3)


def executes():
    os.execv(sys.executable, [sys.executable, "-c", "raise SystemExit(3)"])


def exits():
    sys.exit(0)


def ends_pytest():
    pytest.exit("done", returncode=0)


def skips():
    pytest.skip("done")


def xfails():
    pytest.xfail("done")


def nothing():
    pass


def counter(end=nothing):
    class Counter(Node):
        count: int = 0

        @action(when=lambda self: self.count < 2)
        def add(self, host):
            self.count += 1
            end()

    return World.of(Counter("a"), allows=["processes"])


def fine(world):
    return True


def in_handler(end):
    return always(counter, end=end)(fine)


def in_first_start(end):
    class Starter(Node):
        def on_start(self, host):
            end()

    return always(lambda: World.of(Starter("a")))(fine)


def in_property(end):
    return always(counter)(lambda world: world["a"].count < 1 or end())


def in_accessor(end):
    return monotonic(counter, lambda node: node.count and end())


def in_client(end):
    def client():
        yield sleep(1)
        end()

    return always(lambda: World.of(Node("a"), Script("c", client)))(fine)


def in_crdt(end):
    class Ending:
        def __init__(self, name):
            self.value = 0

        def add(self):
            self.value += 1

        def merge(self, other):
            end()

    return suites.state_crdt(Ending, updates=[Ending.add])


def in_scenario(end):
    return always(lambda: end() or counter())(fine)


def in_program(end):
    async def main():
        end()

    return always(lambda: World.of(program("a", main)))(fine)


def outcome(prop, **options):
    try:
        return "failed" if check(prop, **options).broken else "passed"
    except HappysimError:
        return "failed"
    except BaseException as error:
        return type(error).__name__


OF_PROCESS = [exits_at_once, exits_by_a_global, exits_by_a_default, executes]


@pytest.mark.parametrize("end", [*OF_PROCESS, exits, ends_pytest, skips, xfails])
@pytest.mark.parametrize(
    "place", [in_handler, in_first_start, in_property, in_accessor, in_client, in_crdt]
)
def test_an_exit_fails_the_check(place, end):
    assert outcome(place(end)) == "failed"


@pytest.mark.parametrize("end", [*OF_PROCESS, ends_pytest])
@pytest.mark.parametrize("place", [in_scenario, in_program])
def test_a_scenario_or_a_program_cannot_end_the_process(place, end):
    assert outcome(place(end), by=bfs()) == "failed"


def test_a_scenario_may_skip_its_test_but_not_exit():
    assert outcome(in_scenario(skips)) == "Skipped"
    assert outcome(in_scenario(exits)) == "failed"


def test_a_step_by_hand_cannot_end_the_process():
    with pytest.raises(HappysimError, match="would end the check"):
        counter(exits_at_once).step("act a add")


def test_a_handler_cannot_swallow_the_error():
    def swallows():
        with pytest.raises(HappysimError):
            exits_at_once()

    with pytest.raises(HappysimError, match=r"exits_at_once \(test_exits.py, .* calls os._exit"):
        check(in_handler(swallows))


@pytest.mark.skipif(not hasattr(os, "fork"), reason="needs fork")
@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
def test_a_child_of_checked_code_may_exit():
    def forks():
        child = os.fork()
        if not child:
            os._exit(0)
        assert os.waitpid(child, 0) == (child, 0)

    assert outcome(in_scenario(forks)) == "passed"


@pytest.mark.slow
@pytest.mark.parametrize("end", [exits_at_once, skips])
def test_an_exit_fails_a_check_with_workers(end):
    assert outcome(in_handler(end), by=uniform(runs=5000, workers=2)) == "failed"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("command", "line"),
    [
        ("happysim check test_model.py", "os._exit(0)"),
        ("happysim check test_model.py", "atexit.register(os._exit, 0)"),
        ("pytest test_model.py", "os._exit(0)"),
        ("pytest test_model.py", "sys.exit(0)"),
        ("pytest model.py", "os.execv(sys.executable, [sys.executable, '-c', ''])"),
    ],
)
def test_an_import_cannot_set_the_exit_code(tmp_path, command, line):
    words = command.split()
    (tmp_path / words[-1]).write_text(
        f"import atexit, os, sys, pytest\n{line}\nfrom happysim import Node, World, always\n"
        "wrong = always(lambda: World.of(Node('a')))(lambda world: False)\n"
    )
    done = subprocess.run(
        [sys.executable, "-m", *words], cwd=tmp_path, capture_output=True, text=True, check=False
    )
    assert done.returncode != 0
    assert "would end the check" in " ".join((done.stdout + done.stderr).split())
