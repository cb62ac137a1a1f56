"""An untimed run through large states is followed without hashes, and gives the same trace."""

import asyncio
import threading
from collections import defaultdict
from pathlib import Path
from types import SimpleNamespace

import pytest

from happysim import (
    Faults,
    World,
    always,
    bfs,
    check,
    explore,
    pct,
    program,
    quiescent,
    show,
    shrink,
)
from happysim.model.program_control import RunsDiffer
from happysim.programs.states import large_states, live_steps
from happysim.programs.states.fingerprinter import Fingerprinter
from happysim.programs.states.transition_cache import TransitionCache
from happysim.search.programs.live_walk import LiveWalker
from happysim.search.shrinking import shrink as shrinking
from happysim.search.shrinking.deadline import TOO_COSTLY
from happysim.trace.file.record import trace_of
from happysim.trace.replay import replay
from tests.programs.states.test_unhashed_cache import Counter, Looping, Threaded, Weak, calls_of

RUNS = pct(seed=1, runs=50, steps=100, workers=1)


@pytest.fixture(autouse=True)
def every_state_is_large(monkeypatch):
    monkeypatch.setattr(large_states, "_LARGE", 1)
    monkeypatch.setattr(live_steps, "_LARGE_BYTES", 1)


def counter():
    return World.of(program("a", Counter()))


@always(counter)
def below_twenty(world):
    return world["a"].app.count < 20


def test_the_replay_that_confirms_a_run_also_saves_and_draws_it(monkeypatch):
    hashes = calls_of(monkeypatch, Fingerprinter, "name")
    verdict = explore(counter, below_twenty, by=RUNS)[below_twenty]
    steps = calls_of(monkeypatch, TransitionCache, "_compute")
    trace_of(verdict)
    assert "19 → 20" in show(verdict)
    assert not steps
    assert len(hashes) < 10


@pytest.mark.slow
def test_its_trace_is_replayed_without_a_hash_for_each_step(monkeypatch):
    trace = trace_of(check(below_twenty, by=RUNS))
    hashes = calls_of(monkeypatch, Fingerprinter, "name")
    replayed = replay(trace, Path.cwd())
    assert replayed.exact
    assert replayed.broken
    assert len(hashes) < 10


class EqualTimers(Counter):
    async def run(self):
        # The second timers are set in different steps, and have equal texts.
        orders = [SimpleNamespace(amount=amount) for amount in (2, 0, 3, 1)]
        await asyncio.gather(*map(self.add, orders))

    async def add(self, order):
        await asyncio.sleep(order.amount / 10)
        await asyncio.sleep(2)
        self.count += order.amount


class OwnClient(Counter):
    async def run(self):
        await asyncio.start_server(self.serve, "localhost", 80)
        await asyncio.gather(*map(self.ask, (b"ccc", b"a", b"bb")))

    async def ask(self, text):
        reader, writer = await asyncio.open_connection("localhost", 80)
        writer.write(text)
        await reader.read()
        writer.close()

    async def serve(self, reader, writer):
        text = await reader.read(9)
        self.count += len(text)
        writer.close()


class Threads(Threaded):
    def run(self):
        threading.Thread(target=super().run).start()
        super().run()


@pytest.mark.slow
@pytest.mark.parametrize("kind", [EqualTimers, OwnClient, Threads, Looping, Weak])
@pytest.mark.parametrize("crashes", [0, 1])
def test_the_trace_is_that_of_hashed_states(monkeypatch, kind, crashes):
    def pair():
        faults = Faults(crashes=crashes, restarts=crashes)
        return World.of(program("a", kind()), program("b", Counter()), faults=faults)

    prop = always(pair)(lambda world: world["a"].app.count < 5)
    verdict = check(prop, by=RUNS)
    unhashed = trace_of(verdict)
    assert verdict.of.scenario.tables.programs.unhashed_size
    monkeypatch.setattr(large_states, "_LARGE", 10**9)
    assert trace_of(check(prop, by=RUNS)).steps == unhashed.steps


class Table(Counter):
    def __init__(self):
        self.rows = defaultdict(int)

    def size_after_lookup(self):
        return self.rows[self.count] + len(self.rows)


@pytest.mark.slow
def test_reads_that_change_a_program_do_not_add_up_to_a_violation():
    @always(lambda: World.of(program("a", Table())))
    def has_few_rows(world):
        return world["a"].app.size_after_lookup() < 3

    assert check(has_few_rows, by=pct(seed=1, runs=2, steps=10, workers=1)).unknown


class Blinker(Counter):
    async def run(self):
        while True:
            await asyncio.sleep(1)
            self.count = 1 - self.count


@pytest.mark.slow
def test_a_run_that_ends_in_a_cycle_of_daemons_is_followed_with_hashes():
    def blinking():
        return World.of(program("a", Blinker(), daemon=True), program("b", asyncio.sleep, 2.5))

    verdict = check(quiescent(blinking)(lambda world: world["a"].app.count == 2), by=bfs())
    verdict.of.scenario.renew()
    assert "repeat their states" in trace_of(verdict).steps[-1].choice


@pytest.mark.slow
def test_a_failure_that_does_not_repeat_is_a_warning(tmp_path, monkeypatch):
    flag = tmp_path / "flag"

    async def main():
        await asyncio.sleep(1)
        assert flag.exists()

    confirm = LiveWalker.confirm
    monkeypatch.setattr(LiveWalker, "confirm", lambda *given: flag.touch() or confirm(*given))
    report = explore(lambda: World.of(program("a", main), allows=["files"]), by=RUNS)
    assert not any(verdict.broken for verdict in report.verdicts.values())
    (doubt,) = (note for note in report.notes if note.is_doubt)
    assert "not when that run was repeated" in doubt
    flag.unlink()
    start = World.of(program("a", main), allows=["files", doubt.waiver])
    assert not any(note.is_doubt for note in explore(start, by=RUNS).notes)


@pytest.mark.slow
def test_steps_that_do_not_repeat_are_an_error(tmp_path, monkeypatch):
    delay = tmp_path / "delay"
    delay.write_text("1")

    class Reader(Counter):
        async def run(self):
            while True:
                await asyncio.sleep(int(delay.read_text()))
                self.count += 1

    confirm = LiveWalker.confirm
    monkeypatch.setattr(
        LiveWalker, "confirm", lambda *given: confirm(*given) or delay.write_text("2")
    )
    prop = always(lambda: World.of(program("a", Reader()), allows=["files"]))
    with pytest.raises(RunsDiffer, match="not deterministic"):
        check(prop(lambda world: world["a"].app.count < 3), by=RUNS)


@pytest.mark.slow
def test_only_quick_shrinking_skips_a_costly_run(monkeypatch):
    verdict = check(below_twenty, by=RUNS)
    assert shrink(verdict, quick=True).minimal
    verdict = check(below_twenty, by=RUNS)
    monkeypatch.setattr(shrinking, "_HASHED_SIZE_MAX", 1000)
    assert TOO_COSTLY in shrink(verdict, quick=True).notes
    assert shrink(verdict).minimal


@pytest.mark.slow
@pytest.mark.parametrize("first", [1, 2, 3])
def test_equal_events_have_the_names_that_a_search_gives_them(first):
    prop = always(
        lambda: World.of(program("a", EqualTimers(), reorder_timers=True), faults=Faults(pauses=1))
    )
    verdict = check(prop(lambda world: world["a"].app.count != first), by=bfs())
    hashed = trace_of(verdict)
    verdict.of.scenario.renew()
    assert trace_of(verdict).steps == hashed.steps
