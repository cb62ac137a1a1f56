"""A doubt reaches each verdict that it concerns, whichever job or worker has met it."""

from __future__ import annotations

import asyncio
from concurrent.futures import ProcessPoolExecutor
from dataclasses import dataclass, replace

import pytest

from happysim import (
    Node,
    World,
    action,
    always,
    check,
    eventually,
    explore,
    guided,
    program,
    reachable,
    uniform,
)
from happysim.model.note import doubt, vacuous
from happysim.runner.seeded_jobs import with_job
from happysim.sans_io import Timeout, connect
from happysim.search.guided import guided_search
from happysim.search.runs import parallel_walks
from happysim.spec.property import PropertyError

ACKS = []


class Log:
    def __init__(self, name):
        self.acks, self.outbox = ACKS, []

    def acknowledge(self):
        self.acks.append("b")

    def receive(self, message): ...


acknowledge = Timeout("acknowledge", when=lambda log: len(log.acks) < 2)
Server = connect(Log, receive="receive", outbox="outbox", timeouts=[acknowledge])


def server():
    return World.of(Server("a"))


def test_two_properties_each_get_the_doubt_with_one_text():
    @always(server)
    def first(world):
        return len(world["a"].impl.acks) + len(ACKS) < 3

    @always(server)
    def second(world):
        return len(world["a"].impl.acks) + len(ACKS) < 4

    report = explore(server, first, second)
    for prop in (first, second):
        assert [note.waiver for note in report[prop].doubts] == ["state:ACKS"]


POOL = ProcessPoolExecutor(1)
resized = []


def resize(image):
    resized.append(image)


async def main():
    await asyncio.sleep(1)
    await asyncio.get_running_loop().run_in_executor(POOL, resize, "cat.png")


def app():
    return World.of(program("app", main))


def test_a_goal_keeps_the_doubt_that_an_earlier_search_has_not_met():
    starts = reachable(app)(lambda world: True)

    @eventually(app)
    def ends(world):
        return world["app"].read(lambda: bool(resized))

    report = explore(app, starts, ends)
    assert report[ends].unknown
    assert [note.waiver for note in report[ends].doubts] == ["process-pools"]


@dataclass(frozen=True)
class Lease:
    owner: str


NOBODY = Lease("")


class Gambler(Node):
    """Rarely has the record that it compares by `is`."""

    lease: Lease = Lease("a")
    draws: tuple[int, ...] = ()
    is_free: bool = False

    @action(when=lambda self: len(self.draws) < 4)
    def draw(self, host):
        self.is_free = self.lease is NOBODY
        self.draws += (host.choose(range(6)),)
        if self.draws[1:] == (4, 5):
            self.lease = NOBODY


def gambler():
    return World.of(Gambler("a"))


def is_taken(world):
    return not world["a"].is_free


@pytest.mark.parametrize("workers", [1, 2])
def test_the_doubt_of_a_random_run_does_not_depend_on_the_workers(workers, monkeypatch):
    monkeypatch.setattr(parallel_walks, "_WORK_ALONE", 0)
    verdict = check(always(gambler)(is_taken), by=uniform(runs=1500, workers=workers))
    assert [note.waiver for note in verdict.doubts] == ["identity:NOBODY"]


def test_a_guided_search_keeps_the_doubts_of_its_workers(monkeypatch):
    def only_on_workers(self, episode):
        return iter([episode.run()])

    monkeypatch.setattr(guided_search.GuidedSearch, "_made_here", only_on_workers)
    verdict = check(always(gambler)(is_taken), by=guided(runs=1500, workers=2))
    assert [note.waiver for note in verdict.doubts] == ["identity:NOBODY"]


def test_a_job_adds_its_doubt_about_a_step_but_not_its_lack_of_evidence():
    first = explore(gambler, always(gambler)(is_taken), by=uniform(runs=1))
    dropped = doubt(vacuous("calls were dropped"), waiver="dropped:put")
    lack = doubt(vacuous("no leader", subject="is_taken"), waiver="vacuous:is_taken")
    joined = with_job(first, replace(first, warnings=(dropped, lack)))
    assert [note for note in joined.notes if note.is_doubt] == [dropped]


_LIMITED = []
for limit in (1, 5):
    _LIMITED.append(always(gambler)(lambda world: len(world["a"].draws) <= limit))  # noqa: B023


def test_check_alone_rejects_a_late_bound_loop_variable():
    _LIMITED[0].declaration.late_binding = ""  # The plugin has looked at this module.
    with pytest.raises(PropertyError, match="loop variable `limit`"):
        check(_LIMITED[0], by=uniform(runs=1))


def test_a_late_bound_loop_variable_of_a_function_is_rejected():
    limited = [always(gambler)(lambda world: len(world["a"].draws) <= most) for most in (1, 5)]  # noqa: B023
    with pytest.raises(PropertyError, match="loop variable `most`"):
        check(limited[0], by=uniform(runs=1))
    assert not check(limited[1], by=uniform(runs=1)).broken


def test_a_late_bound_loop_variable_of_the_main_module_is_rejected():
    main = {"__name__": "__main__", "always": always, "gambler": gambler, "limited": []}
    loop = "for most in 'ab': limited.append(always(gambler)(lambda w: w['a'].name != most))"
    exec(compile(loop, __file__, "exec"), main)
    with pytest.raises(PropertyError, match="loop variable `most`"):
        check(main["limited"][0], by=uniform(runs=1))


def test_a_property_may_read_a_loop_variable_if_it_is_checked_in_the_loop():
    for most in (5, 6):
        limited = always(gambler)(lambda world: len(world["a"].draws) <= most)  # noqa: B023
        assert not check(limited, by=uniform(runs=1)).broken


def test_a_property_may_read_a_variable_that_its_factory_assigns_again():
    def limited(most):
        made = always(gambler)(lambda world: len(world["a"].draws) <= most)
        most += 5
        return made

    first, _ = limited(1), limited(2)
    assert not check(first, by=uniform(runs=1)).broken
