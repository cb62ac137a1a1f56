"""A simulation parks a thread that spins on a value which nobody changes, and no other."""

import threading
import time
from pathlib import Path

import pytest

from happysim import World, always, check, program, simulate, simulated, suites
from happysim.trace.file.record import trace_of
from happysim.trace.replay import replay
from tests.support.tables import slow_case


class Server:
    """Its main thread sleeps five times for a second, and raises `flag` after the third."""

    flag, count, woke_at = False, 0, ()

    def __init__(self, *bodies):
        self.bodies = bodies

    def run(self):
        self.event = threading.Event()
        began = time.monotonic()
        for body in self.bodies:
            threading.Thread(target=self.watch, args=(body, began), daemon=True).start()
        for second in range(1, 6):
            time.sleep(1)
            if second == 3:
                self.flag = True
                self.event.set()

    def watch(self, body, began):
        body(self)
        self.woke_at += (time.monotonic() - began,)


def on_field(server):
    while not server.flag:
        pass


def is_raised(server):
    found = server.flag
    return found


def on_function(server):
    while True:
        if is_raised(server):
            return


def on_event(server):
    while not server.event.is_set():
        continue


def counts(server):
    while server.count < 500:
        server.count += 1


def on_clock(server):
    end = time.monotonic() + 0.1
    while time.monotonic() < end:
        pass


def world_of(*bodies):
    return World.of(program("n1", Server(*bodies), preemptions=1))


@pytest.mark.parametrize(
    ("bodies", "steps"),
    [
        ([on_field], 30),
        slow_case([on_function], 30),
        ([on_event], 200),
        slow_case([on_field, on_event], 600),
    ],
)
def test_a_spinning_thread_takes_few_steps_and_sees_the_change_at_once(bodies, steps):
    run = simulate(world_of(*bodies), until=4.5)
    assert run.handled < steps
    woke_at = run.world["n1"].app.woke_at
    assert len(woke_at) == len(bodies)
    assert all(3 <= each < 3.2 for each in woke_at)


@pytest.mark.parametrize("body", [counts, slow_case(on_clock)])
def test_a_thread_that_computes_or_reads_the_clock_goes_on(body):
    (woke_at,) = simulate(world_of(body, on_field), until=2.9).world["n1"].app.woke_at
    assert woke_at < 1


class Follower(Server):
    """Polls its flag on two threads, and the clock on a third, which takes the lead after 20 s."""

    leads = False

    def run(self):
        for _ in range(2):
            threading.Thread(target=on_field, args=(self,), daemon=True).start()
        end = time.monotonic() + 20
        while time.monotonic() < end:
            pass
        self.leads = True
        threading.Event().wait()


@pytest.mark.slow
def test_a_suite_gets_past_a_long_wait_of_threads_that_all_spin(monkeypatch):
    # The confirmation with exact sleeps would take minutes of spinning.
    monkeypatch.setattr("happysim.search.jobs.may_oversleep", lambda scenario: False)
    suite = suites.leader_election(
        lambda name, peers: program(name, Follower(), preemptions=1),
        leads="app.leads",
        term="app.count",
        timeout=20,
    )
    assert check(suite["single_leader_per_term[3_nodes]"], max_worlds=2000).broken


def two_spinners():
    return world_of(on_field, on_function)


@always(two_spinners)
def nobody_wakes(world):
    return not world["n1"].app.woke_at


@pytest.mark.slow
def test_a_run_with_parked_threads_replays():
    verdict = check(nobody_wakes, by=simulated(runs=1, until=4.5))
    assert verdict.broken
    assert replay(trace_of(verdict), Path.cwd()).exact
