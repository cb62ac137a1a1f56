"""After the other programs, daemons go on until they are idle, repeat, or reach the horizon."""

from __future__ import annotations

import asyncio
import random
import socket
import threading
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
    dfs,
    message,
    no_deadlock,
    on,
    pct,
    program,
    quiescent,
    reachable,
    receive,
    rpc,
    run_programs,
    simulated,
    step_always,
    uniform,
)
from happysim.errors import ProtocolError
from happysim.programs.horizon import Horizon, Progress
from happysim.programs.schedulers.search.daemon_cycles import DaemonCycles, Successor
from properties.support.sizes import sized
from tests.support.tables import slow_case

STRATEGIES = {
    "default": None,
    "bfs": bfs(),
    "dfs": dfs(),
    "uniform": uniform(runs=10),
    "pct": pct(runs=10),
}


class Mailer:
    """Answers at once, and sends the mail `delay` seconds later. `quirks` are its other habits."""

    def __init__(self, *quirks, delay=0.5):
        self.quirks, self.delay = quirks, delay
        self.queued, self.sent, self.beats, self.is_polling = 0, 0, 0, False

    async def run(self):
        rpc.serve(self)
        if "idle" in self.quirks:
            await asyncio.Event().wait()
        while True:
            await asyncio.sleep(1)
            await self.poll()

    async def poll(self):
        self.beats += "counts" in self.quirks
        if "reads the clock" in self.quirks:
            time.time()
        if "dozes" in self.quirks:
            self.is_polling = True
            await asyncio.sleep(0.5)
            self.is_polling = False
        if "skips" in self.quirks and random.choice([True, False]):
            return
        self.flush()

    def flush(self):
        self.sent += self.queued
        self.queued = 0

    def submit(self):
        self.task = asyncio.create_task(self.enqueue())

    async def enqueue(self):
        await asyncio.sleep(self.delay)
        self.queued += "loses" not in self.quirks
        if "idle" in self.quirks:
            self.flush()


class ThreadedMailer(Mailer):
    def run(self):
        threading.Thread(target=self.listen, daemon=True).start()
        never = threading.Event()
        while not never.wait(1):
            self.beats += "counts" in self.quirks
            self.flush()

    def listen(self):
        with socket.socket(type=socket.SOCK_DGRAM) as sock:
            sock.bind(("0.0.0.0", 25))
            while True:
                sender = sock.recvfrom(1)[1]
                sock.sendto(b"k", sender)
                time.sleep(self.delay)
                self.queued += "loses" not in self.quirks


async def submits():
    await rpc.call("mailer", "submit")


def submits_by_udp():
    time.sleep(0.2)
    with socket.socket(type=socket.SOCK_DGRAM) as sock:
        sock.sendto(b"m", ("mailer", 25))
        sock.recv(1)


def programs(mailer, horizon=4):
    client = submits_by_udp if isinstance(mailer, ThreadedMailer) else submits
    return program("mailer", mailer, daemon=True, horizon=horizon), program("client", client)


def mail(*quirks, kind=Mailer, delay=0.5, horizon=4, others=(), **world):
    return lambda: World.of(*programs(kind(*quirks, delay=delay), horizon), *others, **world)


def is_sent(world):
    return world["mailer"].app.sent == 1


def is_unsent(world):
    return not world["mailer"].app.sent


@pytest.mark.parametrize("strategy", sized(["bfs"], [*STRATEGIES, "timed", "simulated"]))
@pytest.mark.parametrize("kind", [Mailer, ThreadedMailer])
def test_work_after_the_last_answer_is_explored(kind, strategy) -> None:
    timing = Timing(latency=(0.01, 0.1), loses=False) if strategy == "timed" else None
    by = simulated(runs=3) if strategy == "simulated" else STRATEGIES.get(strategy)
    assert check(always(mail(kind=kind, timing=timing))(is_unsent), by=by).broken


def test_a_long_sleep_is_one_timer() -> None:
    verdict = check(quiescent(mail("idle", delay=3600))(is_sent), by=bfs())
    assert verdict.holds
    assert verdict.exhaustive


@pytest.mark.slow
@pytest.mark.parametrize("strategy", sized(["bfs"], STRATEGIES))
@pytest.mark.parametrize("kind", [Mailer, ThreadedMailer])
def test_a_poller_is_accused_only_if_it_loses_its_job(kind, strategy) -> None:
    by = STRATEGIES[strategy]
    assert not check(quiescent(mail(kind=kind))(is_sent), by=by).broken
    assert check(quiescent(mail("loses", kind=kind))(is_sent), by=by).broken


@pytest.mark.parametrize("quirks", [(), ("skips",)], ids=["steady", "skips at random"])
def test_a_poller_gets_a_proof_without_a_bound(quirks) -> None:
    assert str(check(quiescent(mail(*quirks))(is_sent), by=bfs())) == "Holds (exhaustive)"


def test_a_heartbeat_that_repeats_beside_a_pending_job_does_not_end_the_run() -> None:
    assert check(quiescent(mail(delay=9, horizon=16))(is_sent), by=bfs()).exhaustive


@pytest.mark.parametrize("quirk", ["counts", slow_case("reads the clock")])
def test_a_pass_names_the_horizon_that_cut_a_run(quirk) -> None:
    for claim in always(mail(quirk))(lambda world: True), quiescent(mail(quirk))(is_sent):
        assert str(check(claim, by=bfs())) == "Holds (exhaustive within a horizon of 4 timers)"


@pytest.mark.parametrize("strategy", sized(["bfs"], STRATEGIES))
def test_a_run_that_is_cut_has_not_ended(strategy) -> None:
    verdict = check(quiescent(mail(delay=9))(is_sent), by=STRATEGIES[strategy])
    assert verdict.unknown
    assert "horizon=" in verdict.reason


@pytest.mark.slow
def test_a_state_beyond_the_horizon_is_not_called_unreachable() -> None:
    verdict = check(reachable(mail(delay=9))(is_sent), by=bfs())
    assert verdict.reason == "not reached within a horizon of 4 timers"
    assert check(reachable(mail("counts"))(lambda world: world.is_quiescent), by=bfs()).unknown


def test_a_property_that_comes_and_goes_in_a_cycle_is_undecided() -> None:
    rests = quiescent(mail("dozes", horizon=8))(lambda world: not world["mailer"].app.is_polling)
    assert "in some of the states" in check(rests, by=bfs()).reason


def test_a_run_that_needs_more_time_hides_no_lost_job() -> None:
    class Unsteady(Mailer):
        def submit(self):
            self.quirks = random.choice([("counts",), ("loses",)])
            self.delay = 9 if "counts" in self.quirks else 0.5
            super().submit()

    assert check(quiescent(mail(kind=Unsteady))(is_sent), by=bfs()).broken


def test_faults_are_injected_while_daemons_repeat() -> None:
    scenario = mail(faults=Faults(crashes=1, crashable=["mailer"]))

    @step_always(scenario)
    def stays_up_after_sending(before, after):
        return after["mailer"].is_up or not (before["mailer"].is_up and is_sent(before))

    assert check(stays_up_after_sending, by=bfs()).broken


@message
class Reminded:
    pass


class Reminder(Node):
    def on_start(self, host):
        host.set_timer("remind", seconds=1)

    @on.timer("remind")
    def remind(self, host):
        host.send("mailer", Reminded())


@pytest.mark.parametrize("loses", [slow_case(False), True])
def test_a_message_of_a_node_takes_a_daemon_out_of_its_cycle(loses) -> None:
    class Inbox(Mailer):
        async def run(self):
            self.task = asyncio.create_task(super().run())
            await receive()
            await self.enqueue()
            await self.task

    def world():
        mailer = program("mailer", Inbox(*["loses"][:loses]), daemon=True)
        return World.of(mailer, program("client", lambda: None), Reminder("reminder"))

    verdict = check(quiescent(world)(is_sent), by=bfs())
    assert verdict.broken if loses else verdict.exhaustive


def test_a_daemon_that_deadlocks_after_its_client_has_ended_is_reported() -> None:
    def locks_twice():
        time.sleep(1)
        lock = threading.Lock()
        with lock, lock:
            pass

    def world():
        return World.of(
            program("daemon", locks_twice, daemon=True), program("client", lambda: None)
        )

    assert check(no_deadlock(world), by=bfs()).broken


@pytest.mark.parametrize("kind", [Mailer, ThreadedMailer])
def test_a_single_run_goes_on_to_the_horizon(kind) -> None:
    class Failing(kind):
        def flush(self):
            assert not self.queued, "it is sent"

    run_programs(*programs(Failing(delay=9)))
    with pytest.raises(AssertionError, match="it is sent"):
        run_programs(*programs(Failing(delay=9), horizon=16))


@pytest.mark.parametrize("options", [{"daemon": True, "horizon": -1}, {"horizon": 5}])
def test_a_horizon_must_be_a_count_for_a_daemon(options) -> None:
    with pytest.raises(ProtocolError, match="horizon="):
        program("mailer", Mailer(), **options)


def test_only_a_component_without_an_exit_is_a_cycle() -> None:
    graph = {"a": "ab", "b": "cx", "c": "d", "d": "ce", "e": "f", "f": "e", "x": ""}
    cycles = []

    def expand(name):
        return [Successor(after, True) for after in graph[name]]

    assert DaemonCycles(expand, cycles.append, Horizon()).is_finite("a", Progress())
    assert cycles == [["e", "f"]]
