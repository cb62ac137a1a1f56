"""The search finds the schedule-dependent bugs of ordinary asyncio programs."""

from __future__ import annotations

import _thread
import asyncio
import contextlib
import contextvars
import csv
import datetime
import logging
import random
import socket
import sys
import time
from types import SimpleNamespace

import pytest

from happysim import Broken, Faults, Holds, World, always, explore, run_programs
from happysim.errors import DeterminismError, HappysimError, ProtocolError
from happysim.programs import program
from happysim.programs.errors import ProgramError
from happysim.programs.heap.fingerprint import Opaque
from happysim.programs.states import fingerprinter
from happysim.sandbox import watchdog as watch
from tests.support.tables import slow_case


def judged(function, *arguments, **options):
    """Return the verdict on whether a program neither raises nor deadlocks."""

    def scenario():
        return World.of(program("main", function, *arguments, **options))

    (verdict,) = explore(scenario).verdicts.values()
    return verdict


async def withdraw(with_lock):
    balance, lock = 100, asyncio.Lock()

    async def take(amount):
        nonlocal balance
        if balance >= amount:
            await asyncio.sleep(0.01)
            balance -= amount

    async def take_locked(amount):
        async with lock:
            await take(amount)

    await asyncio.gather(*(take_locked(70) if with_lock else take(70) for _ in range(2)))
    assert balance >= 0, f"balance {balance}"


def test_a_race_is_found_and_its_repair_holds() -> None:
    broken = judged(withdraw, False)
    assert isinstance(broken, Broken)
    assert broken.shortest
    assert "program main raised AssertionError: balance -40" in str(broken)
    held = judged(withdraw, True)
    assert isinstance(held, Holds)
    assert held.exhaustive


async def both_wait(in_one_order):
    first, second = asyncio.Lock(), asyncio.Lock()

    async def hold(one, other):
        async with one:
            await asyncio.sleep(0.01)
            async with other:
                pass

    others = (first, second) if in_one_order else (second, first)
    await asyncio.gather(hold(first, second), hold(*others))


def test_a_deadlocked_program_is_broken_with_its_line() -> None:
    broken = judged(both_wait, False)
    assert isinstance(broken, Broken)
    assert "nothing else can happen (test_program.py, line" in str(broken)
    assert isinstance(judged(both_wait, True), Holds)


async def two_timers(first, second):
    rung = []

    async def ring(seconds):
        await asyncio.sleep(seconds)
        rung.append(seconds)

    await asyncio.gather(ring(first), ring(second))
    assert rung == [first, second], rung


def test_timers_fire_by_deadline_and_ties_in_any_order() -> None:
    assert isinstance(judged(two_timers, 1, 2), Holds)
    assert isinstance(judged(two_timers, 2, 1), Broken)

    async def of_one_moment():
        rung = []

        async def ring(name):
            await asyncio.sleep(1)
            rung.append(name)

        await asyncio.gather(ring("a"), ring("b"))
        assert rung == ["a", "b"]

    assert isinstance(judged(of_one_moment), Broken)


async def callbacks():
    loop, called = asyncio.get_running_loop(), []
    for number in range(4):
        loop.call_soon(called.append, number)
    await asyncio.sleep(0)
    await asyncio.sleep(0)
    assert called == [0, 1, 2, 3]


def test_callbacks_run_in_the_order_in_which_they_were_registered() -> None:
    assert isinstance(judged(callbacks), Holds)


async def beats():
    while True:
        await asyncio.sleep(5)


def test_an_endless_heartbeat_has_few_states() -> None:
    def scenario():
        return World.of(program("main", beats))

    report = explore(scenario)
    assert report.complete
    assert report.worlds < 10


async def serves(reads_lines):
    async def serve(reader, writer):
        while said := await (reader.readline() if reads_lines else reader.read(100)):
            writer.write(b"ok\n" if said in (b"one\n", b"two\n") else b"what?\n")
        writer.close()

    server = await asyncio.start_server(serve, "127.0.0.1", 7000)
    reader, writer = await asyncio.open_connection("localhost", 7000)
    writer.write(b"one\n")
    await asyncio.sleep(0.01)
    writer.write(b"two\n")
    said = [await reader.readline(), await reader.readline()]
    writer.close()
    server.close()
    assert said == [b"ok\n"] * 2


@pytest.mark.slow
def test_a_connection_keeps_the_order_of_its_bytes_and_not_their_cuts() -> None:
    assert isinstance(judged(serves, False), Broken)
    assert isinstance(judged(serves, True), Holds)


async def waits_for_an_answer(patience):
    async def serve(reader, writer):
        await reader.readline()
        writer.write(b"ok\n")
        writer.close()

    await asyncio.start_server(serve, "127.0.0.1", 7000)
    reader, writer = await asyncio.open_connection("127.0.0.1", 7000)
    writer.write(b"go\n")
    try:
        await asyncio.wait_for(reader.readline(), patience)
    finally:
        writer.close()


@pytest.mark.slow
def test_a_packet_takes_the_given_latency() -> None:
    assert isinstance(judged(waits_for_an_answer, 0.15), Broken)
    assert isinstance(judged(waits_for_an_answer, 5), Holds)
    assert isinstance(judged(waits_for_an_answer, 0.15, latency=(0, 0.01)), Holds)


async def hears_datagrams(newest_only):
    shown, newest = 0, 0

    class Screen(asyncio.DatagramProtocol):
        def datagram_received(self, data, address):
            nonlocal shown, newest
            if not newest_only or int(data) > newest:
                shown = newest = int(data)

    loop = asyncio.get_running_loop()
    await loop.create_datagram_endpoint(Screen, local_addr=("127.0.0.1", 7000))
    sensor, _ = await loop.create_datagram_endpoint(
        asyncio.DatagramProtocol, remote_addr=("127.0.0.1", 7000)
    )
    for number in (b"1", b"2"):
        sensor.sendto(number)
    await asyncio.sleep(1)
    assert shown == 2, shown


def test_datagrams_overtake_each_other() -> None:
    assert isinstance(judged(hears_datagrams, False), Broken)
    assert isinstance(judged(hears_datagrams, True), Holds)


async def nobody_listens():
    with pytest.raises(ConnectionRefusedError):
        await asyncio.open_connection("127.0.0.1", 7000)


def test_a_connection_is_refused_without_a_listener() -> None:
    assert isinstance(judged(nobody_listens), Holds)


async def two_jobs():
    done = []

    async def ask(name):
        await asyncio.to_thread(str, name)
        done.append(name)

    await asyncio.gather(ask("a"), ask("b"))
    assert done == ["a", "b"], done


@pytest.mark.slow
def test_jobs_in_threads_end_in_any_order() -> None:
    assert isinstance(judged(two_jobs), Broken)


async def throws():
    assert random.randint(1, 6) + random.choice((1, 2)) < 8


def test_each_outcome_of_a_draw_is_tried() -> None:
    broken = judged(throws)
    assert isinstance(broken, Broken)
    assert "choosing 5, 1" in str(broken.schedule[-1])


async def looks_at_clocks():
    began, day = time.monotonic(), datetime.datetime.now()
    await asyncio.sleep(2)
    assert time.monotonic() - began == 2
    assert datetime.datetime.now() - day == datetime.timedelta(seconds=2)


def test_the_clocks_of_a_program_are_its_own() -> None:
    assert isinstance(judged(looks_at_clocks), Holds)


_WHO = contextvars.ContextVar("who", default="")


async def says_who():
    async def say(name):
        _WHO.set(name)
        await asyncio.sleep(1)
        assert _WHO.get() == name

    await asyncio.gather(say("a"), say("b"))


@pytest.mark.slow
def test_context_variables_are_part_of_a_state() -> None:
    assert isinstance(judged(says_who), Holds)


async def connects_elsewhere():
    try:
        await asyncio.open_connection("shop.example", 80)
    except Exception:
        return


async def spins():
    while True:
        await asyncio.sleep(0)


async def draws_a_fraction(most):
    assert random.random() < most


@pytest.mark.slow
def test_a_draw_of_many_outcomes_is_sampled_and_never_holds() -> None:
    assert judged(draws_a_fraction, 0.9).broken
    verdict = judged(draws_a_fraction, 1)
    assert verdict.unknown
    assert "more than 64 outcomes (test_program.py, line" in verdict.reason


async def nests():
    with contextlib.closing(asyncio.sleep(0)) as inner:
        asyncio.run(inner)


async def runs_a_child():
    await asyncio.create_subprocess_exec("true")


async def waits_for_a_signal():
    asyncio.get_running_loop().add_signal_handler(15, print)


async def opens_a_raw_socket():
    socket.socket(type=socket.SOCK_RAW)


async def starts_a_thread():
    _thread.start_new_thread(str, ())


@pytest.mark.parametrize(
    ("target", "arguments", "kind", "message"),
    [
        (connects_elsewhere, (), ProgramError, "connects to shop.example: it can reach only"),
        slow_case(
            spins, (), ProgramError, r"is busy-waiting \(test_program.py, line \d+, in spins\)"
        ),
        (nests, (), ProgramError, r"re-enters its event loop.*test_program.py, line \d+, in nests"),
        slow_case(runs_a_child, (), ProgramError, r"starts a subprocess \(test_program.py"),
        (waits_for_a_signal, (), ProgramError, r"installs a signal handler \(test_program.py"),
        slow_case(opens_a_raw_socket, (), ProgramError, r"and type 3 \(test_program.py"),
        (starts_a_thread, (), DeterminismError, r"start_new_thread.*threading.Thread"),
    ],
)
def test_uncontrollable_calls_are_rejected(target, arguments, kind, message) -> None:
    with pytest.raises(kind, match=message):
        judged(target, *arguments)


def test_a_target_that_cannot_run_is_rejected() -> None:
    with pytest.raises(ProtocolError, match="is not a function"):
        program("main", 3)
    assert issubclass(ProgramError, HappysimError)


def test_a_process_that_gevent_has_patched_is_rejected(monkeypatch) -> None:
    monkeypatch.setitem(sys.modules, "gevent.monkey", SimpleNamespace(saved={"socket": {}}))
    with pytest.raises(ProtocolError, match=r"gevent\.monkey has replaced the sockets"):
        program("main", sells_pears)


async def sells_pears():
    left, sold = 1, []

    async def buy(name):
        nonlocal left
        if left > 0:
            await asyncio.sleep(0.05)  # simulates a slow write
            left -= 1
            sold.append(name)

    await asyncio.gather(*(buy(name) for name in "abc"))
    await asyncio.sleep(1)


def three_buyers() -> World:
    return World.of(program("shop", sells_pears))


@pytest.mark.slow
def test_merged_states_have_the_same_future(monkeypatch) -> None:
    """Compare with a search that identifies each state by its whole history."""

    def outcomes():
        seen = set()

        @always(three_buyers)
        def noted(world):
            seen.update(text for text in world["shop"].tasks if text.startswith("sells_pears"))
            return True

        return seen, explore(three_buyers, noted)

    by_content, fewer = outcomes()

    def only_histories(*parts, known):
        raise Opaque

    monkeypatch.setattr(fingerprinter, "with_walk", only_histories)
    by_history, all_of_them = outcomes()
    assert by_content == by_history
    assert len(by_content) > 3
    assert fewer.worlds < all_of_them.worlds


@pytest.mark.slow
def test_clock_readings_of_the_search_do_not_count_for_the_program(monkeypatch) -> None:
    """The time is part of the state only from the program's own first clock reading on."""
    monkeypatch.setattr(watch, "_POLL_SECONDS", 0.0005)
    assert explore(three_buyers).complete


def test_a_crash_restarts_a_program() -> None:
    def scenario():
        return World.of(program("main", two_timers, 1, 2), faults=Faults(crashes=1, restarts=1))

    report = explore(scenario)
    assert report.complete
    assert all(isinstance(each, Holds) for each in report.verdicts.values())
    assert report.worlds > 4


async def measures():
    began = time.monotonic()
    await asyncio.to_thread(str)
    await asyncio.sleep(1)
    assert time.monotonic() - began < 1.05


async def measures_by_its_loop():
    loop = asyncio.get_running_loop()
    await asyncio.to_thread(str)
    until = loop.time() + 2
    await asyncio.to_thread(str)
    await asyncio.sleep(1)
    async with asyncio.timeout_at(until):
        await asyncio.sleep(0.95)


@pytest.mark.slow
def test_states_with_different_future_clock_readings_are_not_merged() -> None:
    assert isinstance(judged(measures), Broken)
    assert isinstance(judged(measures_by_its_loop), Broken)


async def logs_while_it_beats():
    while True:
        logging.getLogger("beats").info("beat")
        await asyncio.sleep(1)


def test_a_log_line_makes_no_state_of_its_own(caplog) -> None:
    caplog.set_level(logging.INFO)
    assert isinstance(judged(logs_while_it_beats, daemon=True), Holds)


@pytest.mark.parametrize("latency", [(2, 1), -1, "soon"])
def test_an_invalid_latency_is_rejected(latency) -> None:
    with pytest.raises(ProtocolError, match="program main, latency"):
        program("main", beats, latency=latency)


async def gives_up_connecting():
    heard = []

    class Server(asyncio.Protocol):
        def connection_made(self, transport):
            heard.append("made")

        def eof_received(self):
            heard.append("end")

    server = await asyncio.get_running_loop().create_server(Server, "127.0.0.1", 7000)
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(0.05):
            _, writer = await asyncio.open_connection("127.0.0.1", 7000)
            writer.close()
    await asyncio.sleep(1)
    server.close()
    assert heard == ["made", "end"], heard


@pytest.mark.slow
def test_a_server_hears_of_a_client_that_gave_up_and_then_of_its_end() -> None:
    assert isinstance(judged(gives_up_connecting), Holds)


async def gives_up_its_port():
    loop = asyncio.get_running_loop()
    address = ("127.0.0.1", 7000)
    first = asyncio.create_task(
        loop.create_datagram_endpoint(asyncio.DatagramProtocol, local_addr=address)
    )
    await asyncio.sleep(0)
    first.cancel()
    await asyncio.wait([first])
    await loop.create_datagram_endpoint(asyncio.DatagramProtocol, local_addr=address)


def test_a_port_whose_opening_was_cancelled_is_free() -> None:
    assert isinstance(judged(gives_up_its_port), Holds)


async def borrows(is_careful):
    free = 1

    async def request():
        nonlocal free
        free -= 1
        if not is_careful:
            await asyncio.sleep(1)
        try:
            await asyncio.sleep(1)
        finally:
            free += 1

    await asyncio.wait([asyncio.create_task(request())])
    assert free == 1


@pytest.mark.slow
def test_a_task_is_cancelled_at_each_await_by_budget() -> None:
    assert judged(borrows, False).holds
    assert "request is cancelled in sleep()" in str(judged(borrows, False, cancels=1).schedule)
    assert judged(borrows, True, cancels=1).holds


@pytest.mark.slow
def test_a_sleep_takes_longer_if_that_is_declared() -> None:
    assert judged(two_timers, 1, 2, slow=0.9).holds
    assert judged(two_timers, 1, 2, slow=1.1).broken
    assert judged(two_timers, 1, 2, slow={"ring": 1.1}).broken
    assert judged(two_timers, 1, 2, slow={"two_timers": 1.1}).holds


async def leaves_a_task(error):
    async def fail():
        raise error

    task = asyncio.create_task(fail())
    await asyncio.sleep(1)
    return task


@pytest.mark.slow
def test_an_assertion_counts_in_any_task() -> None:
    assert judged(leaves_a_task, AssertionError).broken


async def holds_a_failed_task(awaits_it):
    task = await leaves_a_task(KeyError)
    if awaits_it:
        await asyncio.gather(task, return_exceptions=True)


@pytest.mark.parametrize("awaits_it", [False, slow_case(True)])
def test_a_failed_task_in_a_variable_is_a_violation_unless_it_is_awaited(awaits_it) -> None:
    assert judged(holds_a_failed_task, awaits_it).broken != awaits_it


async def awaits_late():
    with contextlib.suppress(AssertionError):
        await (await leaves_a_task(AssertionError))


@pytest.mark.slow
def test_an_error_that_is_caught_later_does_not_count() -> None:
    assert judged(awaits_late).holds


async def parses():
    held = csv.reader([])
    await asyncio.sleep(1)
    list(held)


def test_an_unhashable_object_is_named_with_its_line() -> None:
    notes = explore(World.of(program("main", parses))).notes
    assert any("reader" in each and "parses, line" in each for each in notes), notes


@pytest.mark.parametrize(
    ("given", "options", "message"),
    [
        (("asyncio:nothing",), {}, "was not found"),
        ((two_timers, 1), {}, "missing a required argument: 'second'"),
        ((beats,), {"cancels": -1}, "cancels=-1"),
        ((beats,), {"between_callbacks": "no"}, "between_callbacks='no'; expected True or False"),
        ((beats,), {"daemon": "no"}, "daemon='no'; expected True or False"),
        ((beats,), {"slow": "very"}, "slow"),
    ],
)
def test_an_invalid_program_is_rejected(given, options, message) -> None:
    with pytest.raises(ProtocolError, match=message):
        program("main", *given, **options)


async def polls_for_jobs():
    jobs = asyncio.gather(asyncio.to_thread(str), asyncio.to_thread(int))
    while not jobs.done():
        await asyncio.sleep(0)


@pytest.mark.slow
@pytest.mark.parametrize("overlaps", [0, 1])
def test_a_polling_loop_gets_the_data_in_flight(overlaps) -> None:
    assert judged(polls_for_jobs, overlaps=overlaps).holds


@pytest.mark.slow
def test_a_target_without_a_signature_is_accepted() -> None:
    assert run_programs(program("p", max, 1, 2)) == {"p": 2}
