"""A report shows the values that decided a step, even if no step near it has changed them."""

import asyncio
import threading
import time
from pathlib import Path

import pytest

from happysim import (
    Node,
    Timing,
    World,
    always,
    check,
    no_deadlock,
    on,
    program,
    quiescent,
    redis_server,
    rpc,
    show,
    simulated,
    suites,
    uniform,
)
from happysim.model.message_class import unwrapped
from tests.support.redis import connect, needs_redis


def report(prop, **options):
    verdict = check(prop, **options)
    assert verdict.broken
    return " ".join(show(verdict, width=200).replace("│", " ").split())


class Door:
    def __init__(self):
        self.is_locked, self.is_armed, self.knocks = False, False, 0

    async def run(self):
        rpc.serve(self)
        await asyncio.Event().wait()

    def lock(self):
        self.is_locked = True

    def nested(self):
        if self.is_armed:  # noqa: SIM102 - the inner condition is never evaluated
            if self.is_locked:
                return "alarm"
        return "open"

    def otherwise(self):
        if self.is_armed:
            if self.knocks:
                return "alarm"
        elif self.is_locked:
            return "shut"
        return "open"

    def counted(self):
        self.knocks += 1
        return "shut" if self.is_locked else "open"

    async def late(self):
        if self.is_armed:
            return "alarm"
        await asyncio.sleep(1)
        return "open"


def knock(method, is_safe=lambda door: False):
    async def guest():
        await rpc.call("door", "lock")
        return await rpc.call("door", method)

    def house():
        return World.of(program("door", Door(), daemon=True), program("guest", guest))

    def stays_out(world):
        return is_safe(world["door"].app) or not world["guest"].is_done

    return report(always(house)(stays_out))


@pytest.mark.slow
def test_a_handler_that_changes_nothing_shows_the_condition_that_it_evaluated():
    assert "evaluates `self.is_armed` with self.is_armed = False" in knock("nested")
    assert "evaluates `self.is_locked` with self.is_locked = True" in knock("otherwise")


def test_a_condition_of_an_earlier_step_is_not_shown_with_later_values():
    assert "evaluates" not in knock("late")


@pytest.mark.slow
def test_a_handler_with_a_change_shows_its_condition_only_if_the_property_reads_it():
    assert "evaluates" not in knock("counted")
    text = knock("counted", lambda door: not door.is_locked)
    assert 'evaluates `"shut" if self.is_locked else "open"` with self.is_locked = True' in text
    assert text.endswith("broken: door.app.is_locked = True")


def test_a_failed_assertion_of_a_program_shows_its_variables():
    async def main():
        wanted, got = 3, 4
        assert got == wanted

    text = report(always(lambda: World.of(program("app", main)))(lambda world: True))
    assert "evaluates `got == wanted` with got = 4, wanted = 3" in text


def test_variables_that_cleanup_may_have_changed_are_not_shown():
    async def main():
        held = ["x"]
        try:
            assert not held
        finally:
            held.clear()

    text = report(always(lambda: World.of(program("app", main)))(lambda world: True))
    assert "with held = []" not in text


class Lease(Node):
    granted: float = 0.5
    renewals: int = 0
    is_over: bool = False

    def on_start(self, host):
        host.set_timer("poll", seconds=1)

    @on.timer("poll")
    def poll(self, host):
        self.is_over = host.now_seconds - self.granted > 2
        host.set_timer("poll", seconds=1)


def test_the_last_handler_of_a_timed_run_shows_the_fields_that_it_only_read():
    lasts = always(lambda: World.of(Lease("lease"), timing=Timing(latency=(0, 0.1))))
    text = report(lasts(lambda world: not world["lease"].is_over))
    assert "with granted = 0.5" in text
    assert "renewals" not in text


class Slow:
    async def run(self):
        rpc.serve(self)
        await asyncio.Event().wait()

    async def ping(self):
        await asyncio.sleep(100)


async def poller():
    for _ in range(12):
        await asyncio.sleep(1)
        calls = (rpc.call(each, "ping", timeout=0.5) for each in "bc")
        await asyncio.gather(*calls, return_exceptions=True)


def test_a_cluster_names_all_receivers_and_all_timeouts_of_a_step():
    def cluster():
        return World.of(program("a", poller), *(program(e, Slow(), daemon=True) for e in "bc"))

    polls = always(cluster)(lambda world: not world["a"].is_done)
    text = report(polls, by=simulated(until=30, runs=1))
    assert "sends ping() to b, c" in text
    assert "times out after 0.5 s; also due: ping() to " in text


STAMP = "redis.call('zadd', KEYS[1], ARGV[1], ARGV[2]) return redis.call('ZCARD', KEYS[1])"


@needs_redis
@pytest.mark.slow
def test_a_script_shows_its_commands_and_an_overtaken_clock_reading():
    def stamp(name, before, after):
        time.sleep(before)
        now = int(time.time() * 1000)
        time.sleep(after)
        connect().eval(STAMP, 1, "log", now, name)

    def clients():
        early, late = program("ann", stamp, "ann", 0, 9), program("bob", stamp, "bob", 2, 0)
        return World.of(redis_server("cache"), early, late)

    text = report(quiescent(clients)(lambda world: False), by=uniform(runs=1))
    assert "EVAL <Lua: ZADD(KEYS[1], ARGV[1], ARGV[2]); ZCARD(KEYS[1])> 1 log" in text
    assert "log['ann']: unset →" in text
    assert text.count("sent after a clock reading 2 s older than step") == 1


def test_the_requests_of_a_suite_read_as_calls():
    given = "Submit(operation=ClientOperation(kind='{}', client='c1', serial=1, key='x', value={}))"
    assert unwrapped(given.format("read", None)) == "read('x')"
    assert unwrapped(given.format("write", "'c1-1'")) == "write('x', value='c1-1')"


def test_a_pause_at_the_end_of_a_with_block_says_so() -> None:
    def main():
        lock, queue, done = threading.Lock(), [1], []

        def work():
            with lock:
                job = queue.pop()
            done.append(job)

        threading.Thread(target=work).start()
        with lock:
            assert queue or done

    text = report(no_deadlock(lambda: World.of(program("p", main))))
    assert "on leaving `with lock`" in text


@pytest.mark.slow
def test_a_long_run_that_breaks_a_history_keeps_the_calls_and_what_they_store() -> None:
    class Forgetful:
        writes, value = 0, None

        async def run(self):
            rpc.serve(self)
            await asyncio.Event().wait()

        def apply(self, kind, value):
            if kind == "write":
                self.writes += 1
                self.value = value if self.writes < 3 else self.value
            return self.value

        async def execute(self, operation):
            answer = await rpc.call("n1", "apply", operation.kind, operation.value)
            for number in range(5):
                await rpc.call("n1", "apply", "abcde"[number], None)
            return answer

    suite = suites.linearizable_store(
        lambda name, peers: program(name, Forgetful()), submit="execute", nodes=2
    )
    text = report(suite["linearizable[2_nodes]"])
    assert "abridged" in text
    assert all(f"writes = {count}" in text for count in (1, 2, 3))


def test_a_step_shows_its_files_and_each_of_two_equal_changes() -> None:
    class Store:
        def __init__(self):
            self.index = {}

        async def run(self):
            await asyncio.sleep(1)
            self.index |= {"ann": (0, "admin"), "bob": (0, "admin")}
            Path("data/0.log").write_text("one")
            await asyncio.sleep(1)
            Path("data/0.log").write_text("one two")
            await asyncio.sleep(1)
            Path("data/0.log").unlink()

    runs = always(lambda: World.of(program("db", Store(), folder="data")))
    text = report(runs(lambda world: not world["db"].is_done))
    assert "0.log = 'one'" in text
    assert "0.log + ' two'" in text
    assert "0.log is deleted" in text
    assert "index['ann']: unset" in text
    assert "index['bob']: unset" in text
