"""A simulated program's random draws: in its trace, in a replay of edited code, and shrunk."""

from __future__ import annotations

import asyncio
import random
import threading
import time
import uuid
from functools import cache
from pathlib import Path

import pytest

from benchmarks.quality import added_draws
from happysim import Choice, World, always, check, program, shrink, simulated, step_always
from happysim.model.draws import PACE, Pace, draws_in
from happysim.trace.file.format import TraceError, dumps
from happysim.trace.file.parser import loads
from happysim.trace.file.record import trace_of
from happysim.trace.replay import replay
from happysim.trace.timed.order_edits import merged
from happysim.trace.timed.ordered_run import order_of
from happysim.trace.timed.shrink import shrink_in_time
from happysim.trace.timed.strict import replay_trace
from properties.support.sizes import sized
from tests.support.drawing_programs import never_done
from tests.support.project import fresh_imports
from tests.support.tables import slow_case

pytestmark = pytest.mark.usefixtures("only_new_modules")

ROOT = Path(__file__).parents[3]
SAVED = ROOT / "tests" / "trace" / "saved_programs"


def failing(main, is_wrong, seed=1):
    """Return the counterexample of a simulation in which `main` returns a wrong result."""

    @always(lambda: World.of(program("p", main)))
    def is_right(world):
        return not (world["p"].is_done and is_wrong(world["p"].result)) or repr(world["p"].result)

    verdict = check(is_right, by=simulated(seed=seed, runs=200, until=60, workers=1))
    assert verdict.broken
    return verdict


def draws_of(verdict):
    return [draw for step in verdict.schedule for draw in draws_in(step.drawing)]


# -- traces --------------------------------------------------------------------------------------


def test_a_trace_of_an_earlier_release_replays_exactly_with_its_single_stream() -> None:
    trace = loads((SAVED / "one_stream.txt").read_text())
    replayed = replay(trace, ROOT)
    assert replayed.as_recorded
    assert replayed.run.wrong == trace.reason
    assert replay_trace(trace, ROOT).run.broken[1] == trace.reason


def test_every_python_writes_the_same_sites_and_values() -> None:
    text = trace_of(check(never_done, by=simulated())).text_of_run
    assert text == (SAVED / "draws.txt").read_text()
    assert replay(loads(text), ROOT).as_recorded
    assert replay_trace(loads(text), ROOT).run.broken[1] == loads(text).reason


@pytest.mark.parametrize("value", ["6 of 6", "1.5", "0xzz", "-1 of 6", "", "1 of 2; 3"])
def test_a_trace_with_an_impossible_draw_is_rejected_with_its_line(value) -> None:
    step = f"fire p next 'it begins' reading 1 drawing main.choice#0a1b {value}".strip()
    text = f"happysim trace 2\nproperty: a:b\nscenario: a:c\n\nworld ?\n{step} @ ? at 0.1 s\nend\n"
    with pytest.raises(TraceError, match=r"line 6: .* write a draw as"):
        loads(text)


def test_a_message_may_hold_the_text_of_a_draw() -> None:
    step = Choice.parse("deliver a -> b Say('x drawing main.choice#0a1b 1 of 2') reading 5")
    assert (step.drawing, step.reading) == ("", "5")


@pytest.mark.parametrize(
    "bug",
    [
        slow_case("own_generator"),
        "shared_helper",
        slow_case("global_generator"),
        slow_case("lost_update"),
        slow_case("escaped_token"),
        slow_case("split_brain"),
    ],
)
@pytest.mark.slow
def test_the_recorded_run_still_fails_after_draws_are_added(bug, tmp_path, monkeypatch) -> None:
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setattr("sys.dont_write_bytecode", True)
    with fresh_imports(tmp_path):
        text = added_draws.saved_trace(tmp_path, bug)
        for name, source in added_draws.EDITS.items():
            assert added_draws.still_fails(tmp_path, text, source), name


def test_an_added_id_never_repeats_a_recorded_one(tmp_path, monkeypatch) -> None:
    source = """
import asyncio, random, uuid
from happysim import World, always, program
async def main():
    ids = []
    pass
    ids += [uuid.uuid4(), random.getrandbits(40)]
    return ids
def scenario():
    return World.of(program("p", main))
@always(scenario)
def has_four_ids(world):
    return not world["p"].is_done or len(set(world["p"].result)) == 4
"""
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setattr("sys.dont_write_bytecode", True)
    with fresh_imports(tmp_path):
        prop = added_draws.load(tmp_path, source).has_four_ids
        trace = trace_of(check(prop, by=simulated(seed=0, runs=1)))
        fix = "ids = [uuid.uuid4(), random.getrandbits(40)]"
        added_draws.load(tmp_path, source.replace("pass", fix))
        assert not replay(trace, tmp_path).broken


# -- generators ----------------------------------------------------------------------------------


def test_a_generator_whose_state_is_saved_or_seeded_repeats_its_sequence() -> None:
    async def main():
        saved, seeded = random.Random(), random.Random()
        saved.random()
        state = saved.getstate()
        first = saved.random()
        saved.setstate(state)
        seeded.seed(5)
        return first == saved.random(), seeded.random()

    assert failing(main, bool).reason == repr((True, random.Random(5).random()))


@pytest.mark.slow
def test_a_step_records_few_of_many_draws_and_repeats_all() -> None:
    async def main():
        return len({random.random() for _ in range(500)}), random.getrandbits(20_000) % 1000

    verdict = failing(main, bool)
    assert verdict.reason.startswith("(500, ")
    assert len(draws_of(verdict)) == 32 + 1 + 1


# -- shrinking -----------------------------------------------------------------------------------


@pytest.mark.parametrize("seed", [1, 2, 3])
def test_requests_that_were_planned_in_advance_are_removed(seed) -> None:
    async def main():
        kinds = [random.choice(["get", "put", "list", "scan", "drop"]) for _ in range(12)]
        for number, kind in enumerate(kinds):
            await asyncio.sleep(1)
            if kind == "drop":
                return number
        return None

    assert shrink(failing(main, lambda number: number is not None, seed)).reason == "0"


@pytest.mark.parametrize("seed", [1, 2, 3])
def test_a_value_shrinks_to_the_least_that_fails(seed) -> None:
    async def main():
        return random.randrange(1000)

    assert shrink(failing(main, lambda amount: amount > 100, seed)).reason == "101"


def test_shrinking_makes_no_two_ids_equal() -> None:
    async def main():
        first, second = random.getrandbits(32), random.getrandbits(32)
        third = random.getrandbits(32)
        return sorted([first, second, third]), uuid.uuid4() != uuid.uuid4()

    assert shrink(failing(main, bool)).reason == "([0, 1, 2], True)"


COUNTED = []


def counts_under_a_lock():
    lock = threading.Lock()

    def count():
        for _ in range(sized(2, 4)):
            with lock:
                COUNTED.append(1)

    threads = [threading.Thread(target=count) for _ in range(2)]
    for thread in threads:
        thread.start()
    time.sleep(1)
    return len(COUNTED)


def test_threads_whose_order_does_not_matter_take_one_step_for_each_instant() -> None:
    small = shrink_in_time(failing(counts_under_a_lock, bool))
    assert len(small.schedule) == 2
    assert draws_of(small) == [PACE._replace(value=Pace.MERGED)]


def test_a_property_of_steps_sees_each_step() -> None:
    @step_always(lambda: World.of(program("p", counts_under_a_lock)))
    def goes_on(before, after):
        return not after["p"].is_done

    small = shrink_in_time(check(goes_on, by=simulated(runs=1)))
    assert PACE._replace(value=Pace.MERGED) not in draws_of(small)


def overtakes():
    """Return whether a thread was delayed for so long that a later timer came first."""
    lock, events = threading.Lock(), []

    def count():
        for _ in range(6):
            with lock:
                uuid.uuid4()
        events.append("counted")

    for _ in range(2):
        threading.Thread(target=count).start()
    time.sleep(0.001)
    is_late = len(events) < 2
    time.sleep(1)
    return is_late


def overtaking():
    return World.of(program("p", overtakes))


@always(overtaking)
def is_never_late(world):
    return not (world["p"].is_done and world["p"].result)


@cache
def late_run(seed):
    return check(is_never_late, by=simulated(seed=seed, runs=200))


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(1, 1 + sized(1, 5)))
def test_threads_whose_delays_matter_keep_them_in_one_step_for_each_instant(seed) -> None:
    small = shrink_in_time(late_run(seed))
    times = [choice.at for choice in small.schedule]
    assert len(set(times)) == len(times)
    assert PACE._replace(value=Pace.RANDOM_MERGED) in draws_of(small)
    trace = loads(dumps(trace_of(small)))
    assert replay(trace, ROOT).as_recorded
    assert replay_trace(trace, ROOT).run.broken


@pytest.mark.slow
def test_a_merged_order_has_one_step_for_each_instant_and_all_the_draws() -> None:
    found = late_run(1)
    order = merged(order_of(found.schedule, keeps_drops=False), ["p"])
    times = [choice.at for choice in found.schedule]
    assert [step.choice.at for step in order] == sorted(set(times)) != times
    assert [draw for step in order for draw in draws_in(step.choice.drawing)] == draws_of(found)
