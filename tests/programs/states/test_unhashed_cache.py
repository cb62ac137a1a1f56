"""A simulated run is followed without fingerprints, and gives the trace that it has with them."""

import asyncio
import gc
import threading
import time
import weakref

import pytest

from happysim import Timing, World, always, check, program, show, simulated, step_always
from happysim.model.program_control import RunsDiffer
from happysim.programs.schedulers import members
from happysim.programs.states.fingerprinter import Fingerprinter
from happysim.programs.states.instance import Instance
from happysim.programs.states.transition_cache import TransitionCache
from happysim.search.verdict_run import run_of
from happysim.trace.file.record import trace_of

TABLE = {}


class Counter:
    count = 0
    delay = 1

    async def run(self):
        while True:
            await asyncio.sleep(self.delay)
            self.count += 1

    def slow_down(self):
        self.delay = 2


class Threaded(Counter):
    def run(self):
        while True:
            time.sleep(1)
            self.count += 1


class Looping(Counter):
    async def run(self):
        TABLE.update(dict.fromkeys(range(9)))
        del TABLE[0]
        for self.count in TABLE:
            await asyncio.sleep(1)


class Weak(Counter):
    async def run(self):
        cycle = Counter()
        cycle.me = cycle
        cycle = weakref.ref(cycle)
        while cycle():
            await asyncio.sleep(1)
            self.count += 1


def pair(kind=Counter):
    return World.of(program("a", kind()), program("b", kind()), timing=Timing(latency=(0, 0.1)))


def broken(limit, kind=Counter):
    prop = always(lambda: pair(kind))(lambda world: world["a"].app.count < limit)
    return check(prop, by=simulated(runs=1, until=limit + 1))


def calls_of(monkeypatch, owner, name):
    calls = []
    real = getattr(owner, name)
    monkeypatch.setattr(owner, name, lambda *given: calls.append(1) or real(*given))
    return calls


@pytest.mark.slow
def test_saving_and_drawing_hash_no_heap_and_restart_no_program_for_each_state(monkeypatch):
    verdict = broken(25)
    hashes = calls_of(monkeypatch, Fingerprinter, "name")
    starts = calls_of(monkeypatch, Instance, "__init__")
    trace_of(verdict)
    assert "count = 25" in show(verdict)
    assert not hashes
    assert len(starts) < 15


@pytest.mark.slow
@pytest.mark.parametrize("kind", [Looping, Counter, Threaded, Weak])
def test_the_trace_is_that_of_hashed_states(monkeypatch, kind):
    unhashed = trace_of(broken(4, kind))
    monkeypatch.setattr(members, "UnhashedCache", TransitionCache)
    assert trace_of(broken(4, kind)).steps == unhashed.steps


@pytest.mark.slow
def test_a_collection_between_two_reads_clears_no_weak_reference():
    worlds = run_of(broken(4, Weak)).worlds
    count = worlds[4]["a"].app.count
    gc.collect()
    assert worlds[6]["a"].app.count == count + 1


def test_an_object_keeps_its_state_while_later_states_are_read():
    apps = [world["a"].app for world in run_of(broken(8)).worlds]
    assert {app.count for app in apps} == set(range(9))


@pytest.mark.slow
def test_a_property_of_steps_sees_both_states_each_time_that_it_is_followed():
    @step_always(pair)
    def skips_three(before, after):
        old = before["a"].app
        new = after["a"].app
        return (old.count, new.count) != (2, 3)

    verdict = check(skips_three, by=simulated(runs=1, until=5))
    assert [run_of(verdict).wrong for _ in range(2)] == ["", ""]


@pytest.mark.slow
def test_a_read_that_changes_a_program_changes_none_of_its_later_steps():
    worlds = run_of(broken(3)).worlds
    worlds[3]["a"].app.slow_down()
    assert worlds[-2]["a"].app.delay == 1


def test_a_program_that_does_not_repeat_its_steps_is_reported(tmp_path):
    delay = tmp_path / "delay"
    delay.write_text("1")

    class Reader(Counter):
        async def run(self):
            while True:
                await asyncio.sleep(int(delay.read_text()))
                self.count += 1

    prop = always(lambda: World.of(program("a", Reader()), allows=["files"]))
    verdict = check(prop(lambda world: world["a"].app.count < 3), by=simulated(runs=1, until=5))
    trace_of(verdict)
    delay.write_text("2")
    with pytest.raises(RunsDiffer, match="not deterministic"):
        show(verdict)


@pytest.mark.slow
def test_the_text_of_a_paused_thread_shows_what_another_has_changed():
    def holds(items):
        time.sleep(9)

    class Sharing(Counter):
        def run(self):
            items = []
            threading.Thread(target=holds, args=(items,)).start()
            time.sleep(1)
            items.append(7)
            self.count = 1
            time.sleep(9)

    tasks = run_of(broken(1, Sharing)).world["a"].tasks
    assert any("holds" in text and "items=[7]" in text for text in tasks)
