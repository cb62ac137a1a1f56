"""A program leaves no process, stream or log handler behind."""

from __future__ import annotations

import gc
import io
import logging
import logging.config
import multiprocessing.util
import os
import select
import signal
import socket
import subprocess
import sys
import time
from contextlib import suppress
from pathlib import Path

import pytest

from happysim import World, always, check, program, redis_server
from happysim.model.program_control import RunsDiffer
from happysim.programs.errors import ProgramError
from happysim.programs.servers.machine import stop_servers
from properties.support.sizes import sized
from tests.support.programs import outcomes_of, verdict_on
from tests.support.redis import connect, needs_redis
from tests.support.tables import slow_case

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="reads /proc")
SECONDS = f"59.{os.getpid()}"


def sleepers() -> list[str]:
    """Return the pids of this test's `sleep` commands, whoever their parents are."""
    found = []
    for file in Path("/proc").glob("[0-9]*/cmdline"):
        try:
            if file.read_bytes() == f"sleep\0{SECONDS}\0".encode():
                found.append(file.parent.name)
        except OSError:
            continue
    return found


def children() -> set[str]:
    found = set()
    for file in Path("/proc/self/task").glob("*/children"):
        with suppress(FileNotFoundError, ProcessLookupError):  # Its thread has ended meanwhile.
            found.update(file.read_text().split())
    return found


def with_grandchild():
    script = f"sleep {SECONDS} & echo started; wait"
    subprocess.Popen(script, shell=True, stdout=subprocess.PIPE).stdout.readline()


STARTS = {
    "Popen": lambda: subprocess.Popen(["sleep", SECONDS]),
    "a shell's child": with_grandchild,
    "posix_spawn": lambda: os.posix_spawnp("sleep", ["sleep", SECONDS], os.environ),
    "spawn": lambda: os.spawnvp(os.P_NOWAIT, "sleep", ["sleep", SECONDS]),
}


@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
@pytest.mark.parametrize("how", sized(["Popen"], STARTS))
def test_a_child_ends_with_its_run(how) -> None:
    def main():
        STARTS[how]()
        time.sleep(1)

    before = children()
    assert verdict_on(program("main", main), allows=["processes"]).holds
    assert (children() - before, sleepers()) == (set(), [])


@pytest.mark.slow
def test_a_spawned_process_ends_with_its_run() -> None:
    def main():
        command = ["sleep", SECONDS]
        multiprocessing.get_context("spawn").Process(target=subprocess.call, args=[command]).start()

    before = multiprocessing.active_children()
    assert verdict_on(program("main", main), allows=["processes", "files"]).holds
    assert multiprocessing.active_children() == before


def test_a_child_of_a_paused_run_ends_with_an_interrupted_check() -> None:
    def starts():
        subprocess.Popen(["sleep", SECONDS])
        time.sleep(2)

    @always(lambda: World.of(program("a", starts), allows=["processes"]))
    def interrupts(world):
        if world["a"].is_up:
            raise KeyboardInterrupt
        return True

    before = children()
    with pytest.raises(KeyboardInterrupt):
        assert check(interrupts).holds
    assert children() == before


def test_commands_and_signal_handlers_are_allowed() -> None:
    def main():
        signal.signal(signal.SIGTERM, lambda *_: None)
        assert subprocess.check_output(["echo", "hi"]) == b"hi\n"

    assert verdict_on(program("main", main), allows=["processes"]).holds


COPIES = {
    "fork": lambda: os.fork() or os._exit(0),
    "forkpty": lambda: os.forkpty()[0] or os._exit(0),
    "multiprocessing": lambda: multiprocessing.get_context("fork").Process(target=int).start(),
    "exec": lambda: os.execv("/no/such/file", ["file"]),
}


@pytest.mark.parametrize("how", COPIES)
def test_a_fork_is_rejected_even_if_processes_are_allowed(how) -> None:
    before = children()
    with pytest.raises(ProgramError, match=r"test_processes.py, line \d+.*use subprocess"):
        verdict_on(program("main", COPIES[how]), allows=["processes"])
    assert children() == before


@pytest.mark.slow
def test_finalizers_of_multiprocessing_stay_in_their_run() -> None:
    def main():
        finalizer = multiprocessing.util.Finalize(None, int, exitpriority=1)
        time.sleep(1)
        return finalizer._key, finalizer.still_active()

    before = dict(multiprocessing.util._finalizer_registry)
    assert outcomes_of(main) == outcomes_of(main)
    assert [each[1] for each in outcomes_of(main)] == [True]
    assert multiprocessing.util._finalizer_registry == before


def logging_state():
    loggers = logging.root, logging.getLogger("left.behind")
    return [(e.level, e.propagate, e.disabled, [*e.handlers], [*e.filters]) for e in loggers]


def named():
    return logging.getLogger("left.behind")


CONFIG = {
    "version": 1,
    "disable_existing_loggers": False,
    "handlers": {"out": {"class": "logging.NullHandler"}},
    "loggers": {"left.behind": {"handlers": ["out"], "level": "DEBUG", "propagate": False}},
}
SET_UPS = {
    "basicConfig": lambda: logging.root.handlers.clear() or logging.basicConfig(level=1),
    "assignment": lambda: setattr(logging.root, "handlers", []),
    "removeHandler": lambda: named().removeHandler(named().handlers[0]),
    "addFilter": lambda: named().addFilter(bool),
    "propagate": lambda: setattr(named(), "propagate", False),
    "dictConfig": lambda: logging.config.dictConfig(CONFIG),
}


@pytest.mark.parametrize("how", [*SET_UPS][:: sized(2, 1)])
def test_logging_that_a_run_sets_up_is_its_own(how, monkeypatch) -> None:
    def main():
        counts = [(*each[:3], *map(len, each[3:])) for each in logging_state()]
        SET_UPS[how]()
        time.sleep(1)
        return counts != [(*each[:3], *map(len, each[3:])) for each in logging_state()]

    monkeypatch.setattr(named(), "handlers", [logging.NullHandler(), logging.NullHandler()])
    before = logging_state()
    assert outcomes_of(main) == {True}
    assert logging_state() == before


@pytest.mark.parametrize("how", ["close", "wrap", "detach"])
def test_a_run_cannot_close_the_real_stdout(how, monkeypatch) -> None:
    def main():
        if how == "close":
            sys.stdout.close()
        else:
            buffer = sys.stdout.buffer if how == "wrap" else sys.stdout.detach()
            sys.stdout = io.TextIOWrapper(buffer, encoding="utf-8")

    real = io.TextIOWrapper(io.BytesIO())
    monkeypatch.setattr(sys, "stdout", real)
    assert outcomes_of(main) == {None}
    gc.collect()
    assert sys.stdout is real
    assert not real.closed


def test_a_stream_that_was_bound_early_is_muted(capfd) -> None:
    def main(out=sys.stdout):
        print("from a run", file=out, flush=True)

    assert outcomes_of(main) == {None}
    assert not capfd.readouterr().out


@needs_redis
@pytest.mark.parametrize("is_interrupted", [slow_case(False), True])
def test_a_private_server_ends_with_its_check(is_interrupted) -> None:
    @always(lambda: World.of(redis_server("db"), program("a", lambda: connect().incr("n"))))
    def counts(world):
        if world["db"].query("GET", "n") and is_interrupted:
            raise KeyboardInterrupt
        return True

    stop_servers()
    before = children()
    assert check(counts).holds is not is_interrupted
    assert children() == before


@pytest.mark.slow
@pytest.mark.parametrize("is_async", [False, True])
def test_an_object_of_an_earlier_run_is_an_error(is_async) -> None:
    def polls():
        named().kept[0].poll(1)

    async def main():
        polls()

    named().kept = []  # Loggers are shared by all runs.
    assert verdict_on(program("main", lambda: named().kept.append(select.poll()))).holds
    with pytest.raises(ProgramError, match=r"an earlier run \(test_processes.py, line"):
        verdict_on(program("main", main if is_async else polls))


def test_the_load_of_the_machine_is_not_an_input() -> None:
    assert outcomes_of(lambda: tuple(os.getloadavg())) == {(0, 0, 0)}


@pytest.mark.slow
def test_runs_that_differ_are_shown_from_the_first_different_byte() -> None:
    def sends():
        named().kept.append(0)
        with socket.create_connection(("server", 80)) as sock:
            sock.sendall(b"." * 500 + b"run %d" % len(named().kept))
            time.sleep(1)

    def serves():
        with socket.create_server(("", 80)) as listener:
            listener.accept()[0].recv(1000)

    named().kept = []
    with pytest.raises(RunsDiffer, match=r"\.run \d+' to server in one run"):
        verdict_on(program("server", serves), program("client", sends))


def test_a_signal_to_a_programs_id_does_not_reach_the_real_process_with_that_id(monkeypatch):
    def main():
        os.kill(os.getpid(), signal.SIGTERM)

    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as other:
        monkeypatch.setattr("happysim.programs.shims.time_and_random.FIRST_PID", other.pid)
        with pytest.raises(ProgramError, match="sends a signal to a program"):
            verdict_on(program("app", main), allows=["processes"])
    assert other.returncode == 0


@pytest.mark.slow
def test_a_program_cannot_end_the_checker(tmp_path):
    source = "import os, happysim as h\nh.run_programs(h.program('app', lambda: os._exit(0)))"
    command = [sys.executable, "-c", f"{source}\nprint('goes on')"]
    done = subprocess.run(command, capture_output=True, text=True, cwd=tmp_path, check=True)
    assert "goes on" in done.stdout
