"""A program and an adopted object see the same virtual clocks and randomness."""

# ruff: noqa: PLW0108 - a lambda looks its function up late, after it has been patched

from __future__ import annotations

import asyncio
import os
import random
import subprocess
import sys
import time
import uuid
from datetime import UTC, datetime

import pytest

from happysim import Node, World, action, adopt, always, check, program, run_programs
from happysim.content.freeze import freeze, thaw
from tests.support.tables import combinations

# 2024-01-01 00:00 UTC, by `date -u -d 2024-01-01 +%s`.
START = 1_704_067_200


def seeded_draws():
    random.seed(42)
    return random.random(), random.randrange(100), random.choice("abc")


def restored_draw():
    random.setstate(random.Random(5).getstate())
    return random.random()


def drawn_for_real(draw):
    state = random.getstate()
    try:
        return draw()
    finally:
        random.setstate(state)


# Each call, and its result 90 seconds after the start.
CALLS = {
    "time": (lambda: time.time(), START + 90.0),
    "time_ns": (lambda: time.time_ns(), (START + 90) * 10**9),
    "gmtime": (lambda: time.gmtime()[:6], (2024, 1, 1, 0, 1, 30)),
    "localtime": (lambda: time.localtime(None)[:6], (2024, 1, 1, 0, 1, 30)),
    "strftime": (lambda: time.strftime("%F %T"), "2024-01-01 00:01:30"),
    "ctime": (lambda: (time.ctime(), time.asctime()), ("Mon Jan  1 00:01:30 2024",) * 2),
    "process_time": (lambda: (time.process_time(), time.thread_time_ns()), (0.0, 0)),
    "realtime": (lambda: time.clock_gettime(time.CLOCK_REALTIME), START + 90.0),
    "monotonic": (lambda: time.clock_gettime_ns(time.CLOCK_MONOTONIC) - time.monotonic_ns(), 0),
    "cputime": (lambda: time.clock_gettime(time.CLOCK_PROCESS_CPUTIME_ID), 0.0),
    "now": (lambda: datetime.now(), datetime(2024, 1, 1, 0, 1, 30)),
    "now in UTC": (lambda: datetime.now(tz=UTC), datetime(2024, 1, 1, 0, 1, 30, tzinfo=UTC)),
    "uuids": (lambda: len({uuid.uuid1(), uuid.uuid1(), uuid.uuid4()}), 3),
    "urandom": (lambda: len(os.urandom(5)), 5),
    "getpid": (lambda: os.getpid(), 1000),
    "seed": (seeded_draws, drawn_for_real(seeded_draws)),
    "setstate": (restored_draw, drawn_for_real(restored_draw)),
}


class Caller:
    def call(self, function):
        return function()


def in_a_program(function):
    async def main():
        time.time()  # A program's clock starts when it is first read.
        await asyncio.sleep(90)
        return function()

    return run_programs(program("main", main))["main"]


def in_an_adopted_object(function):
    caller = adopt(Caller)
    adopt.advance(caller, 90)
    return caller.call(function)


@pytest.mark.parametrize(("run", "name"), combinations([in_a_program, in_an_adopted_object], CALLS))
def test_a_call_has_the_same_result_in_both(run, name) -> None:
    function, expected = CALLS[name]
    assert run(function) == expected


@pytest.mark.parametrize("run", [in_a_program, in_an_adopted_object])
@pytest.mark.parametrize("seeds", [[], [3], [None]])
def test_a_saved_state_repeats_the_draws_after_it(run, seeds) -> None:
    def draws_twice():
        for seed in seeds:
            random.seed(seed)
        random.gauss()
        saved = random.getstate()
        first = random.gauss(), random.random(), random.randrange(6)
        random.setstate(saved)
        return first, (random.gauss(), random.random(), random.randrange(6))

    first, second = run(draws_twice)
    assert first == second
    assert run(draws_twice) == (first, second)


def test_no_monotonic_clock_shows_the_date() -> None:
    assert in_a_program(lambda: time.monotonic()) == 90
    assert in_an_adopted_object(lambda: time.monotonic()) == 86_400 + 90


def test_the_seed_of_an_adopted_object_is_part_of_its_state() -> None:
    caller, real = adopt(Caller), random.Random(7)
    caller.call(lambda: random.seed(7))
    for _ in range(3):
        caller = thaw(freeze(caller))
        assert caller.call(lambda: random.random()) == real.random()


class Die:
    def __init__(self):
        random.seed()

    def roll(self):
        return random.randrange(6)


class Player(Node):
    die: Die
    rolled: int | None = None

    @action(when=lambda self: self.rolled is None)
    def play(self, host):
        self.rolled = self.die.roll()


@pytest.mark.parametrize("face", range(6))
def test_seeding_without_a_seed_leaves_every_outcome_possible(face) -> None:
    world = World.of(Player("p", adopt(Die)))
    assert check(always(world)(lambda world: world["p"].rolled != face)).broken


EARLY = """
import random, time, types
from dataclasses import dataclass, field
from datetime import datetime
from functools import partial

def by_default(clock=time.time): return clock()
def by_keyword(*, clock=time.time): return clock()
def enclosing(clock): return lambda: clock()
class Holder: clock = staticmethod(time.time)
@dataclass
class Stamp: at: float = field(default_factory=time.time)
in_closure, settings = enclosing(time.time), types.SimpleNamespace(clock=time.time)
table, now, bound = {"clock": time.time}, datetime.now, partial(time.time)
READERS = [
    lambda: by_default(), lambda: by_keyword(), lambda: in_closure(), lambda: Holder.clock(),
    lambda: Stamp().at, lambda: settings.clock(), lambda: table["clock"](), lambda: bound(),
    lambda: (now() - datetime(1970, 1, 1)).total_seconds(),
]

from happysim import *
def library(read):
    class Library:
        def read(self): return read()
    return Library

def node(read):
    class Reader(Node):
        @action(when=lambda self: True)
        def act(self, host): read()
    return Reader("n")

def script(read):
    def run():
        read()
        yield sleep(1)
    return Script("c", run)

def outcome(process):
    try:
        return check(always(lambda: World.of(process))(lambda world: True))
    except DeterminismError:
        return "rejected"

for read in READERS:
    print(%s)
"""


@pytest.mark.parametrize(
    ("expression", "expected"),
    [
        ("adopt(library(read)).read()", f"{START:.1f}"),
        ("adopt(library(read)()).read()", f"{START:.1f}"),
        ("outcome(node(read))", "rejected"),
        ("outcome(script(read))", "rejected"),
    ],
)
@pytest.mark.slow
def test_a_clock_bound_before_happysim_was_imported_is_not_the_real_one(
    tmp_path, expression, expected
) -> None:
    (tmp_path / "early.py").write_text(EARLY % expression)
    command = [sys.executable, "early.py"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert done.stdout.splitlines() == [expected] * 9, done.stderr


def test_time_based_uuids_of_a_program_have_its_time_and_grow() -> None:
    made = []

    async def main():
        made[:] = uuid.uuid1(), uuid.uuid1()
        await asyncio.sleep(1)
        made.append(uuid.uuid1(node=7, clock_seq=9))
        times = [each.time - 0x01B21DD213814000 for each in made]
        assert [each // 10**7 for each in times] == [START, START, START + 1]
        assert times[0] < times[1]
        assert {(each.version, each.variant) for each in made} == {(1, uuid.RFC_4122)}
        assert (made[2].node, made[2].clock_seq) == (7, 9)

    assert check(always(World.of(program("p", main), allows=["chance"]))(lambda world: True)).holds


class Picker:
    def __init__(self):
        self.source = random.SystemRandom()

    def pick(self):
        return self.source.randrange(3)


def test_an_adopted_system_random_draws_each_outcome() -> None:
    class Holder(Node):
        picker: Picker
        got: int = -1

        @action(when=lambda self: self.got < 0)
        def pick(self, host):
            self.got = self.picker.pick()

    never = always(World.of(Holder("a", adopt(Picker))))
    verdicts = [check(never(lambda world, n=n: world["a"].got != n)) for n in range(4)]
    assert [verdict.broken for verdict in verdicts] == [True, True, True, False]
    assert verdicts[-1].holds
