"""Each call of `os`, `time`, `socket` and `multiprocessing` is emulated, harmless or an error."""

from __future__ import annotations

import gc
import multiprocessing
import os
import pkgutil
import socket
import subprocess
import sys
import threading
import time
from contextlib import suppress
from multiprocessing import shared_memory
from os import nice
from pathlib import Path

import pytest

from happysim import Faults, HappysimError, World, check, no_deadlock, program, simulated, uniform
from happysim.programs.errors import ProgramError
from happysim.programs.fidelity.behavior import Status
from happysim.programs.fidelity.calls import TABLES, UNEMULATED
from happysim.programs.shims.files.descriptor_calls import OS_CALLS
from happysim.programs.shims.files.path_calls import PATH_CALLS
from properties.support.sizes import sized
from tests.support.programs import outcomes_of, verdict_on

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="the calls are those of Linux")


@pytest.mark.parametrize("owner", TABLES)
def test_the_table_has_each_public_call_once(owner):
    space = pkgutil.resolve_name(owner)
    public = {name: getattr(space, name) for name in dir(space) if not name.startswith("_")}
    calls = {name for name, value in public.items() if callable(value)}
    classes = {name for name in calls if isinstance(public[name], type)}
    listed = [name for row in TABLES[owner] for name in row.names]
    assert not calls - classes - set(listed)
    assert len(listed) == len(set(listed))


def test_no_call_on_files_is_listed_as_harmless():
    assert not TABLES["os"].by_name(Status.HARMLESS).keys() & {*OS_CALLS, *PATH_CALLS}


def swallowing(call):
    """Return a program that hides any error of `call`, and then fails."""

    def main():
        with suppress(Exception):
            call()
        raise AssertionError("the call has failed")

    return program("main", main)


NOT_EMULATED = [
    (module, name)
    for module, rows in UNEMULATED.items()
    for row in rows
    for name in row.names
    if hasattr(sys.modules[module], name)
]


@pytest.mark.parametrize(("module", "name"), NOT_EMULATED[:: sized(4, 1)])
def test_a_call_that_is_not_emulated_is_an_error_even_if_it_is_caught(module, name):
    # No real function takes these arguments, so none has an effect if the guard is missing.
    main = swallowing(lambda: getattr(sys.modules[module], name)(*[None] * 9))
    with pytest.raises(ProgramError, match=rf"{module}\.{name}\(\).*test_call_table.py, line"):
        verdict_on(main)


@pytest.mark.parametrize("by", [uniform(1, runs=2), simulated(runs=2, until=5, workers=1)], ids=str)
def test_it_is_an_error_in_each_strategy_and_under_another_name(by):
    main = swallowing(lambda: nice(0))
    with pytest.raises(ProgramError, match=r"os\.nice"):
        check(no_deadlock(lambda: World.of(main)), by=by)


def on_socket(call):
    with socket.socket(socket.AF_UNIX) as sock:
        call(sock)


REJECTED = {
    "mkfifo": lambda: os.mkfifo("fifo"),
    "getxattr": lambda: os.getxattr(".", "user.name"),
    "putenv": lambda: os.putenv("HAPPYSIM_TEST", ""),
    "system": lambda: os.system("true"),
    "popen": lambda: os.popen("true").close(),
    "getppid": lambda: os.getppid(),  # noqa: PLW0108
    "/proc": lambda: Path(f"/proc/{os.getpid()}/stat").read_text(),
    "send_fds": lambda: on_socket(lambda sock: socket.send_fds(sock, [b"x"], [0])),
    "sendmsg_afalg": lambda: on_socket(lambda sock: sock.sendmsg_afalg()),
    "Value": lambda: multiprocessing.Value("i"),
    "Barrier": lambda: multiprocessing.Barrier(1),
    "SharedMemory": lambda: shared_memory.SharedMemory("happysim_has_none"),
    "Process": lambda: multiprocessing.get_context("spawn").Process(target=int).start(),
    "Pool": lambda: multiprocessing.Pool(1),
    "Manager": lambda: multiprocessing.Manager(),  # noqa: PLW0108
}


@pytest.mark.parametrize("name", [*REJECTED][:: sized(3, 1)])
def test_the_other_rejected_calls_name_their_line(name, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with pytest.raises(HappysimError, match=r"test_call_table.py, line"):
        verdict_on(swallowing(REJECTED[name]))


@pytest.mark.slow
def test_the_advice_for_the_parent_s_id_is_about_that_id():
    with pytest.raises(HappysimError, match=r'no parent process.*allows=\["processes"\]'):
        verdict_on(swallowing(REJECTED["getppid"]))


@pytest.mark.parametrize(("name", "more"), [("read", [1]), ("lseek", [1, 0]), ("close", [])])
def test_a_descriptor_from_before_the_program_is_left_alone(name, more):
    with Path(__file__).open("rb", buffering=0) as file:
        descriptor = file.fileno()
        with pytest.raises(ProgramError, match="open before it started"):
            verdict_on(swallowing(lambda: getattr(os, name)(descriptor, *more)))
        assert file.tell() == 0


def test_a_real_descriptor_of_the_programs_own_can_be_read():
    def main():
        descriptor = os.open("/proc/sys/kernel/ostype", os.O_RDONLY)
        return os.read(descriptor, 5), os.close(descriptor)

    assert outcomes_of(main) == {(b"Linux", None)}


SYNCS = {
    "sync": lambda descriptor: (os.write(descriptor, b"1"), os.sync()),
    "RWF_DSYNC": lambda descriptor: os.pwritev(descriptor, [b"1"], 0, os.RWF_DSYNC),
    "none": lambda descriptor: os.pwritev(descriptor, [b"1"], 0),
}


@pytest.mark.parametrize("how", sized(["RWF_DSYNC"], SYNCS))
def test_only_a_synced_write_survives_a_crash(how, tmp_path):
    if how.isupper() and not hasattr(os, how):
        pytest.skip(f"this build of Python lacks os.{how}")

    def main():
        if (tmp_path / "acknowledged").exists():
            assert (tmp_path / "value").read_text() == "1"
        SYNCS[how](os.open(tmp_path / "value", os.O_WRONLY | os.O_CREAT))
        (tmp_path / "acknowledged").mkdir(exist_ok=True)
        time.sleep(1)

    faults = Faults(crashes=1, unsynced_loss=True)
    verdict = verdict_on(program("main", main, folder=str(tmp_path)), faults=faults)
    assert verdict.broken is (how == "none")


def test_the_hooks_of_a_run_do_not_see_later_forks():
    forks = []
    assert verdict_on(program("main", lambda: os.register_at_fork(before=forks.clear))).holds
    forks.append("kept")
    subprocess.run(["true"], preexec_fn=int, check=True)
    assert forks


@pytest.mark.slow
def test_a_child_may_change_its_own_process():
    def main():
        subprocess.run(["true"], preexec_fn=lambda: os.nice(1), check=True)

    assert verdict_on(program("main", main), allows=["processes"]).holds


# -- multiprocessing -----------------------------------------------------------------------------


def counts(lock):
    total = [0]

    def add():
        with lock():
            seen = total[0]
            time.sleep(0.1)
            total[0] = seen + 1

    threads = [threading.Thread(target=add) for _ in "ab"]
    for step in (threading.Thread.start, threading.Thread.join):
        for thread in threads:
            step(thread)
    return total[0]


@pytest.mark.slow
def test_an_older_lock_excludes_threads_and_each_run_has_its_own():
    lock, event = multiprocessing.Lock(), multiprocessing.Event()

    def main():
        was_set = event.is_set()
        time.sleep(1)
        event.set()
        return was_set, counts(lambda: lock)

    assert outcomes_of(main) == {(False, 2)}
    assert not event.is_set()


@pytest.mark.slow
def test_locks_of_multiprocessing_hide_neither_a_race_nor_a_deadlock():
    assert 1 in outcomes_of(lambda: counts(multiprocessing.Lock))
    assert "deadlock" in verdict_on(program("main", lambda: multiprocessing.Event().wait())).reason


def test_an_older_pipe_is_an_error():
    reader, writer = multiprocessing.Pipe(duplex=False)
    with reader, writer:
        with pytest.raises(ProgramError, match="existed before"):
            verdict_on(swallowing(lambda: writer.send(1)))
        assert not reader.poll()
    gc.collect()  # Python 3.12.1 would crash if the message were a view of a BytesIO.


@pytest.mark.slow
@pytest.mark.parametrize("method", ["spawn", "forkserver"])
def test_a_child_starts_with_a_fresh_interpreter(method):
    def main():
        reader, writer = multiprocessing.Pipe(duplex=False)
        multiprocessing.get_context(method).Process(target=writer.send, args=[7]).start()
        assert reader.recv() == 7

    assert verdict_on(program("main", main), allows=["processes", "files"]).holds


@pytest.mark.slow
def test_a_child_cannot_get_an_emulated_lock():
    def start():
        context = multiprocessing.get_context("spawn")
        context.Process(target=id, args=[context.Lock()]).start()

    with pytest.raises(ProgramError, match="passes a lock"):
        verdict_on(swallowing(start), allows=["processes", "files"])
