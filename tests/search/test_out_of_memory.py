"""Running out of memory gives `Unknown`: it is no violation, and no error in the user's code."""

from __future__ import annotations

import asyncio
import subprocess
import sys
from dataclasses import replace

import pytest

from happysim import (
    Node,
    World,
    action,
    always,
    bfs,
    check,
    eventually,
    explore,
    guided,
    program,
    shrink,
    simulated,
    uniform,
)
from happysim.search.shrinking import deadline
from properties.support.sizes import sized
from tests.support.kernels import one_kernel


def allocate(is_due: bool) -> bool:
    return not is_due or bool(bytearray(2**60))


class Hungry(Node):
    place: str = ""
    count: int = 0

    @action(when=lambda self: allocate(self.place == "guard" and self.count == 2))
    def eat(self, host):
        self.count += 1
        allocate(self.place == "handler" and self.count == 2)
        try:
            allocate(self.place == "wrapped" and self.count == 2)
        except MemoryError as error:
            raise ValueError("no room") from error


def hungry(place: str = ""):
    return World.of(Hungry("a", place=place))


@always(hungry)
def fed(world):
    return allocate(world["a"].place == "property" and world["a"].count == 2)


@eventually(hungry)
def full(world):
    return fed.function(world) and world["a"].count > 1000


@pytest.mark.parametrize("collects_errors", [False, True])
@pytest.mark.parametrize("place", ["handler", "wrapped", "guard", "property"])
@pytest.mark.parametrize(
    ("prop", "by"),
    [(fed, bfs()), (fed, guided()), (fed, uniform()), (fed, simulated(until=9.0)), (full, bfs())],
    ids=["bfs", "guided", "uniform", "simulated", "liveness"],
)
def test_a_failed_allocation_gives_unknown(prop, by, place: str, collects_errors: bool) -> None:
    prop = prop.over(hungry, place=place)
    report = explore(replace(prop.scenario, errors={} if collects_errors else None), prop, by=by)
    assert report.stopped == "memory"
    assert all(each.unknown for each in report.verdicts.values())
    assert "(test_out_of_memory.py, line" in report[prop].reason


async def eats():
    allocate(True)


async def eats_in_a_task():
    asyncio.ensure_future(eats())  # noqa: RUF006 - nobody sees its exception
    await asyncio.sleep(1)


@pytest.mark.parametrize("main", [eats, eats_in_a_task])
def test_a_failed_allocation_in_a_program_gives_unknown(main) -> None:
    report = explore(World.of(program("p", main)))
    assert report.stopped == "memory"
    assert not any(each.broken for each in report.verdicts.values())


@always(hungry)
def modest(world):
    return world["a"].count < 4


@pytest.mark.parametrize("spare_mib", [lambda: -1, lambda: allocate(True)], ids=["low", "failed"])
def test_shrinking_without_memory_keeps_the_counterexample(spare_mib, monkeypatch) -> None:
    broken = check(modest, by=uniform())
    monkeypatch.setattr(deadline, "spare_mib", spare_mib)
    shrunk = shrink(broken)
    assert shrunk.schedule == broken.schedule
    assert "shrinking ran out of memory" in shrunk.notes[-1]


LIMITED = """
import resource, sys
from happysim import Node, World, action, always, bfs, check, explore, guided

class Pager(Node):
    size: int = 0
    page: bytes = bytes(4)

    @action(over=(1, 2, 3))
    def turn(self, host, by):
        number = (int.from_bytes(self.page[:4]) * 31 + by) % 1_000_003
        self.page = number.to_bytes(4) * self.size

def prop(size):
    return always(lambda: World.of(Pager("a", size=size)))(lambda world: bool(world["a"].page))

large, small = prop(25_000), prop(1)
check(small, max_worlds=10)
name, field = sys.argv[1], int(sys.argv[2])
used = int(open("/proc/self/statm").read().split()[field]) * resource.getpagesize()
resource.setrlimit(getattr(resource, name), (used + 150 * 2**20,) * 2)
for options in eval(sys.argv[3]):
    print(explore(large.scenario, large, **options).stopped)
print(explore(small.scenario, small, by=bfs(), max_worlds=10_000).stopped)
"""


@pytest.mark.slow
@pytest.mark.skipif(sys.platform != "linux", reason="only Linux enforces these limits")
@sized(one_kernel, lambda test: test)
@pytest.mark.parametrize(
    "limit", sized([("RLIMIT_AS", "0")], [("RLIMIT_AS", "0"), ("RLIMIT_DATA", "5")])
)
def test_searches_stop_below_an_rlimit_and_leave_room_for_the_next(limit, tmp_path) -> None:
    searches = ["dict(memory_mib=1e6)", *sized([], ["{}", "dict(by=guided(), memory_mib=1e6)"])]
    (tmp_path / "limited.py").write_text(LIMITED)
    command = [sys.executable, "limited.py", *limit, f"[{', '.join(searches)}]"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert (done.stdout.split(), done.stderr) == (["memory"] * len(searches) + ["worlds"], "")


FILLING = """
import asyncio, sys
from happysim import *
from happysim.kernel.memory import used_mib

class Counter(Node):
    count: int = 0

    @action
    def step(self, host):
        self.count = (self.count + 1) % 40

class Hoarder:
    async def run(self):
        self.seen = []
        async def note(number):
            for _ in range(6):
                await asyncio.to_thread(int)
                self.seen.append(number)
        await asyncio.gather(*map(note, range(6)))

class Content:
    def __call__(self, world, name):
        return True

    def is_hot(self):
        return False

def counters():
    return World.of(*(Counter(f"n{number}") for number in range(10)))

prop = {
    "safety": always(counters)(lambda world: world["n0"].count < 40),
    "liveness": monitor(counters)(Content),
    "programs": always(World.of(program("a", Hoarder())))(lambda world: True),
}[sys.argv[1]]
limits = {"by": portfolio(workers=1), "memory_mib": used_mib() + 40}
first = explore(prop.scenario, prop, **limits)
assert first.stopped == "memory", first[prop]
for factor in (1.5, 4):  # If the machine has become busy, the memory takes longer to fill.
    report = explore(prop.scenario, prop, seconds=factor * first.seconds + 3, **limits)
    if report.runs > first.runs and any("memory" in note for note in report[prop].notes):
        break
assert report.stopped == "seconds" and report.runs > first.runs, report[prop]
assert any("the memory budget ran out" in note for note in report[prop].notes), report[prop].notes
"""


@pytest.mark.slow
@one_kernel
@pytest.mark.parametrize("kind", ["safety", "liveness", "programs"])
def test_the_runs_go_on_until_the_time_limit_if_the_search_fills_the_memory(kind, tmp_path):
    (script := tmp_path / "filling.py").write_text(FILLING)
    subprocess.run([sys.executable, script, kind], check=True, timeout=600)
