"""A program's counterexample shows its cause: tasks, await chains, tracebacks, logged errors."""

from __future__ import annotations

import asyncio
import contextlib
import socket
import threading

from happysim import World, always, check, program, show
from happysim.front.cli import main
from happysim.trace.file.record import trace_of


def verdict_of(function, is_fine=lambda world: True, **options):
    @always(lambda: World.of(program("app", function, **options)))
    def fine(world):
        return is_fine(world)

    verdict = check(fine, max_worlds=500)
    assert verdict.broken, verdict
    return verdict


def assert_in_order(verdict, *parts: str) -> None:
    rest = text = show(verdict, width=500)
    for part in parts:
        assert part in rest, text
        rest = rest.partition(part)[2]


@contextlib.asynccontextmanager
async def holding(lock):
    async with lock:
        yield


async def locks_crosswise():
    async def take(first, second):
        async with holding(first):
            await asyncio.sleep(1)
            async with holding(second):
                pass

    a, b = asyncio.Lock(), asyncio.Lock()
    ann = asyncio.create_task(take(a, b), name="ann")
    await asyncio.gather(ann, asyncio.create_task(take(b, a), name="bob"))


def test_a_deadlock_shows_each_task_down_to_its_lock() -> None:
    chain = "async with holding(second):", "in holding", "asyncio/locks.py:", "in Lock.acquire"
    assert_in_order(
        verdict_of(locks_crosswise),
        "ann (take) waits at `await asyncio.sleep(1)`",
        "waits for task 'ann', task 'bob'",
        *("task 'ann' is blocked:", *chain, "task 'bob' is blocked:", *chain),
    )


def joins_itself():
    def work():
        with lock, lock:
            pass

    lock, thread = threading.Lock(), threading.Thread(target=work, name="worker")
    thread.start()
    thread.join()


def test_a_deadlock_shows_each_thread_down_to_its_lock() -> None:
    assert_in_order(
        verdict_of(joins_itself),
        *("the main thread is blocked:", "thread.join()", "Thread.join"),
        *("thread 1 ('worker') is blocked:", "with lock, lock:", "in Lock.acquire()"),
    )


def reads_in_vain():
    near, far = socket.socketpair()
    with near, far:
        near.recv(1)


def test_a_thread_that_reads_a_socket_names_the_call() -> None:
    assert_in_order(verdict_of(reads_in_vain), "waits in socket.recv()", "in socket.recv()")


async def wraps_an_error():
    async def look_up():
        try:
            {}["pear"]
        except KeyError as error:
            raise ValueError("no price") from error

    await asyncio.create_task(look_up(), name="pricer")


def test_an_exception_shows_its_traceback_and_cause_but_the_trace_has_neither() -> None:
    verdict = verdict_of(wraps_an_error)
    assert_in_order(
        verdict,
        *("traceback of task 'pricer':", "in wraps_an_error", "ValueError: no price"),
        *("caused by:", '{}["pear"]', "KeyError: 'pear'"),
    )
    assert "KeyError" not in trace_of(verdict).reason


async def loses_a_callback():
    loop, prices = asyncio.get_running_loop(), {"pear": 3}
    loop.call_later(1, prices.pop, "pear")
    loop.call_later(1, prices.clear)
    await asyncio.sleep(2)


def test_a_logged_error_is_shown_only_in_a_run_that_has_it() -> None:
    def is_fine(world):
        return not world["app"].is_done or bool(details(world).logged) is not wants_error

    def details(world):
        return world["app"].happysim_member("app").happysim_local().details

    wants_error = True
    verdict = verdict_of(loses_a_callback, is_fine)
    assert_in_order(verdict, "logged KeyError: 'pear'", "broken", "logged: Exception in callback")
    wants_error = False
    assert "KeyError" not in show(verdict_of(loses_a_callback, is_fine))


async def yields_twice():
    async def wait():
        await asyncio.sleep(0)
        open_files.append(1)
        await asyncio.sleep(0)
        open_files.pop()

    open_files = []
    await asyncio.wait([asyncio.create_task(wait(), name="ann")])
    assert not open_files


def test_a_step_between_turns_says_which_task_runs() -> None:
    assert_in_order(verdict_of(yields_twice, cancels=1), "ann (wait) waits at", "ann is cancelled")


REJECTED = """
import asyncio, os
from happysim import World, always, program

async def main():
    async def work():
        await asyncio.sleep(1)
        os.system("true")

    await asyncio.gather(work(), work())

@always(lambda: World.of(program("app", main)))
def fine(world):
    return True
"""


def test_a_rejected_step_that_is_one_of_several_is_reported(tmp_path, capsys, monkeypatch) -> None:
    monkeypatch.chdir(tmp_path)  # The trace is saved there.
    (tmp_path / "rejected_step.py").write_text(REJECTED)
    assert main(["check", str(tmp_path / "rejected_step.py")]) == 2
    text = "".join(capsys.readouterr())
    assert "os.system" in text
    assert "Traceback" not in text
