"""Daemons get the requests that are in flight at the end of a run, and liveness lets them go on.

`test_daemon_rule.py` tests where a run stops.
"""

from __future__ import annotations

import asyncio
import os
import socket
import time

import pytest

from happysim import (
    Faults,
    Node,
    Timing,
    World,
    always,
    bfs,
    check,
    eventually,
    explore,
    leads_to,
    program,
    quiescent,
    redis_server,
    rpc,
    run_programs,
    simulated,
    uniform,
)
from happysim.trace.minimize import shrink_and_prove
from properties.support.sizes import sized
from tests.support.commands import commands
from tests.support.redis import connect, needs_redis
from tests.support.tables import combinations, slow_case

seen = []


async def beat():
    while True:
        await asyncio.sleep(1)
        seen.append("beat")


class Inbox:
    async def run(self):
        rpc.serve(self)
        await beat()

    async def put(self, then=""):
        if then:
            return rpc.send(then, "put")
        await asyncio.sleep(0.5)
        return work()


def work():
    seen.append("work")


def work_fails():
    raise RuntimeError("it has arrived")


def reads(kind, then):
    with socket.socket(type=kind) as sock:
        sock.bind(("0.0.0.0", 80))
        if kind == socket.SOCK_STREAM:
            sock.listen()
        (sock.accept()[0] if kind == socket.SOCK_STREAM else sock).recv(1)
        time.sleep(0.5)
        then()
        time.sleep(3600)


def writes(kind):
    with socket.socket(type=kind) as sock:
        sock.connect(("daemon", 80))
        sock.send(b"x")


async def sends(*route):
    rpc.send(route[0], "put", *route[1:])


def daemon(*target, name="daemon"):
    return program(name, *target, daemon=True)


def has_worked(world):
    return world["daemon"].read(lambda: "work" in seen)


PROGRAMS = {
    "rpc": lambda: [daemon(Inbox()), program("client", sends, "daemon")],
    "passed on": lambda: [
        *(daemon(Inbox(), name=name) for name in ("daemon", "proxy")),
        program("client", sends, "proxy", "daemon"),
    ],
    "tcp": lambda: over(socket.SOCK_STREAM, work),
    "udp": lambda: over(socket.SOCK_DGRAM, work),
}


def over(kind, then):
    return [daemon(reads, kind, then), program("client", writes, kind)]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("how", "search"),
    sized(
        [("rpc", "search"), ("passed on", "random")],
        combinations(PROGRAMS, ["search", "random", "timed"]),
    ),
)
def test_a_daemon_works_on_the_last_request_of_a_run(how, search) -> None:
    by = {"search": bfs(), "random": uniform(runs=3), "timed": None}[search]
    timing = Timing(latency=(0.01, 0.1), loses=False) if search == "timed" else None
    idle = always(lambda: World.of(*PROGRAMS[how](), timing=timing))(lambda w: not has_worked(w))
    assert check(idle, by=by, max_worlds=500).broken


@pytest.mark.slow
@pytest.mark.parametrize("others", [[], [Node("node")]], ids=["alone", "beside a node"])
def test_a_run_is_not_quiescent_in_the_middle_of_a_request(others) -> None:
    done = quiescent(lambda: World.of(*PROGRAMS["tcp"](), *others))(has_worked)
    assert check(done, by=bfs()).holds


@pytest.mark.parametrize("kind", [socket.SOCK_STREAM, socket.SOCK_DGRAM])
def test_a_single_run_delivers_the_last_request(kind) -> None:
    with pytest.raises(RuntimeError, match="it has arrived"):
        run_programs(*over(kind, work_fails))


@pytest.mark.slow
def test_heartbeats_after_an_unanswered_request_come_to_an_end() -> None:
    assert run_programs(*PROGRAMS["rpc"]())["client"] is None
    assert check(quiescent(lambda: World.of(*PROGRAMS["rpc"]()))(has_worked), by=bfs()).holds


class Primary:
    """Answers at once, and tells `daemon` afterwards, in a task or in an executor's thread."""

    async def run(self):
        rpc.serve(self)
        await beat()

    async def put(self, in_thread):
        self.task = asyncio.create_task(self.replicate(in_thread))

    async def replicate(self, in_thread):
        if in_thread:
            await asyncio.to_thread(int)
        rpc.send("daemon", "store")


class Backup(Inbox):
    def store(self):
        work()


def replicated(in_thread, backup=Backup):
    async def writes():
        await rpc.call("primary", "put", in_thread)

    return [daemon(Primary(), name="primary"), daemon(backup()), program("client", writes)]


@pytest.mark.parametrize("in_thread", [False, True])
def test_a_run_is_not_quiescent_while_daemons_have_messages_or_work_left(in_thread) -> None:
    done = quiescent(lambda: World.of(*replicated(in_thread)))(has_worked)
    assert check(done, by=bfs()).holds


def test_daemons_that_never_fall_silent_come_to_an_end() -> None:
    class Echo(Inbox):
        def store(self):
            rpc.send("daemon", "store")

    assert run_programs(*replicated(False, Echo))["client"] is None


async def works_late(then):
    await asyncio.sleep(3600)
    then()
    while True:
        await asyncio.sleep(1)


def late(then=work, others=()):
    return World.of(daemon(works_late, then), program("client", lambda: None), *others)


@pytest.mark.slow
@pytest.mark.parametrize("others", [(), (Node("node"),)], ids=["alone", "beside a node"])
def test_liveness_assumes_that_a_daemon_goes_on(others) -> None:
    assert check(eventually(lambda: late(work, others))(has_worked)).holds
    assert check(eventually(lambda: late(int, others))(has_worked)).cycle == 1


@pytest.mark.slow
def test_liveness_and_safety_each_get_their_own_end_in_one_search() -> None:
    def world():
        worker = program("daemon", works_late, work, daemon=True, horizon=0)
        return World.of(worker, program("client", lambda: None))

    idle = always(world)(lambda world: not has_worked(world))
    goal = leads_to(world, when=lambda world: world["client"].is_done)(has_worked)
    for scenario in world, goal.scenario:
        report = explore(scenario, idle, goal)
        assert report[idle].bounds == "a horizon of 0 timers"
        assert report[goal].exhaustive


def test_a_liveness_property_of_daemons_can_be_simulated() -> None:
    goal = eventually(lambda: World.of(*PROGRAMS["tcp"]()))(has_worked)
    assert not check(goal, by=simulated(runs=1)).broken


def takes_jobs(loses):
    store = connect()
    while True:
        if store.blpop("jobs", 1) and not loses:
            time.sleep(0.5)
            store.set("done", 1)


def queue(loses):
    client = program("client", lambda: connect().rpush("jobs", 1))
    return World.of(redis_server("db"), daemon(takes_jobs, loses), client)


@needs_redis
@pytest.mark.parametrize("kind", [eventually, slow_case(quiescent)])
@pytest.mark.parametrize("loses", [slow_case(False), True])
def test_a_worker_is_accused_only_if_it_loses_its_job(kind, loses) -> None:
    done = kind(queue, loses=loses)(lambda world: world["db"].query("EXISTS", "done") == 1)
    verdict = check(done, max_worlds=2000)
    assert verdict.broken if loses else verdict.holds


def looks_at_the_clock():
    store, began = connect(), time.time()
    while time.time() < began + 5:
        store.blpop("nothing", 1)
    store.set("done", 1)


def waits_for_an_idle_entry():
    store = connect()
    store.xgroup_create("jobs", "all", mkstream=True)
    store.xadd("jobs", {"job": 1})
    store.xreadgroup("all", "first", {"jobs": ">"})
    while not store.xautoclaim("jobs", "all", "second", 5000)[1]:
        store.blpop("nothing", 1)
    store.set("done", 1)


@pytest.mark.slow
@needs_redis
@pytest.mark.parametrize("waits", [looks_at_the_clock, waits_for_an_idle_entry])
def test_a_daemon_that_waits_for_a_time_is_not_taken_for_idle(waits) -> None:
    goal = eventually(
        lambda: World.of(redis_server("db"), daemon(waits), program("client", lambda: None))
    )
    assert check(goal(lambda world: world["db"].query("EXISTS", "done") == 1)).holds


LATE = """
import time
from happysim import World, eventually, program

def work():
    time.sleep(60)
    {then}
    while True:
        time.sleep(1)

def late():
    return World.of(program("daemon", work, daemon=True), program("client", lambda: None))

@eventually(late)
def ends(world):
    return world["daemon"].is_done
"""


@pytest.mark.slow
@pytest.mark.parametrize("bug", ["pass", "raise KeyError"])
def test_a_trace_in_which_a_daemon_goes_on_fails_until_the_fix(bug, tmp_path) -> None:
    (tmp_path / "late.py").write_text(LATE.format(then=bug))
    with commands(dict(os.environ), 120) as run:
        assert run(tmp_path, ["check", "late.py"])[0] == 1
        (trace,) = tmp_path.rglob("*.trace")
        assert run(tmp_path, ["replay", str(trace)])[0] == 1
        (tmp_path / "late.py").write_text(LATE.format(then="return  # the fix"))
        assert run(tmp_path, ["replay", str(trace)])[0] == 0


SLOW_JOB = """
import asyncio
from happysim import World, program, quiescent, rpc

class Worker:
    is_done = False

    async def run(self):
        rpc.serve(self)
        await asyncio.Event().wait()

    async def work(self):
        for _ in range({sleeps}):
            await asyncio.sleep({seconds})
        self.is_done = {is_done}

async def client():
    rpc.send("worker", "work")

def jobs():
    return World.of(program("worker", Worker(), daemon=True), program("client", client))

@quiescent(jobs)
def done(world):
    return world["worker"].app.is_done
"""


@pytest.mark.slow
@pytest.mark.parametrize(
    ("sleeps", "seconds", "is_done", "code"),
    [(1, 11, True, 0), (40, 1, True, 3), (1, 11, False, 1)],
)
def test_a_daemon_in_a_long_job_is_accused_only_if_it_would_not_finish(
    sleeps, seconds, is_done, code, tmp_path
) -> None:
    source = SLOW_JOB.format(sleeps=sleeps, seconds=seconds, is_done=is_done)
    (tmp_path / "jobs.py").write_text(source)
    with commands(dict(os.environ), 120) as run:
        assert run(tmp_path, ["check", "jobs.py", "--workers", "1"])[0] == code
    assert any(tmp_path.rglob("*.trace")) is not is_done


@pytest.mark.slow
def test_the_trace_of_a_job_that_is_now_too_long_for_the_horizon_is_no_pass(tmp_path) -> None:
    with commands(dict(os.environ), 120) as run:
        (tmp_path / "jobs.py").write_text(SLOW_JOB.format(sleeps=1, seconds=11, is_done=False))
        assert run(tmp_path, ["check", "jobs.py", "--workers", "1", "--save", "traces"])[0] == 1
        assert run(tmp_path, ["replay", "traces"])[0] == 1
        (tmp_path / "jobs.py").write_text(SLOW_JOB.format(sleeps=40, seconds=11, is_done=True))
        code, said = run(tmp_path, ["replay", "traces"])
    assert code == 3
    assert "false when the horizon cut a run" in " ".join(said.split())


@pytest.mark.slow
def test_shrinking_keeps_the_crash_without_which_a_daemon_would_finish() -> None:
    module = {}
    exec(SLOW_JOB.format(sleeps=1, seconds=11, is_done=True), module)

    def world():
        worker = program("worker", module["Worker"](), daemon=True)
        return World.of(worker, program("client", module["client"]), faults=Faults(crashes=1))

    done = quiescent(world)(lambda world: world["worker"].app.is_done)
    verdicts = (check(done, by=uniform(seed=seed, runs=1)) for seed in range(200))
    lost = next(each for each in verdicts if each.broken)
    assert any("crash worker" in str(each) for each in shrink_and_prove(lost).schedule)
