"""A condition that takes what it waits for is not evaluated again before its waiter goes on."""

from collections import defaultdict

import pytest

from happysim import Node, World, action, always, bfs, check, swarm
from tests.support.waiting import verdict


class Consumer(Node):
    jobs: list[int] = []
    given: int = 0
    taken: int = 0

    @action(when=lambda self: self.given < 2)
    def give(self, host):
        self.given += 1
        self.jobs.append(self.given)

    async def on_start(self, host):
        while True:
            await self.wait(host)
            self.taken += 1

    async def wait(self, host):
        await host.until(lambda: self.jobs and self.jobs.pop())

    def take(self):
        jobs = self.jobs
        self.jobs = jobs[1:]
        return bool(jobs)


class ByMethod(Consumer):
    async def wait(self, host):
        await host.until(self.take, timeout=None)


class ByHelper(Consumer):
    async def wait(self, host):
        await host.until(lambda: self.take())  # noqa: PLW0108


class InGather(Consumer):
    async def wait(self, host):
        await host.gather(host.until(self.take))


KINDS = [Consumer, ByMethod, ByHelper, InGather]


def has_assumption(found):
    return any("changes a field" in note for note in found.notes)


@pytest.mark.parametrize("by", [bfs(), swarm(runs=5)])
@pytest.mark.parametrize("kind", KINDS)
def test_its_waiter_goes_on(kind, by):
    assert verdict(lambda world: world["n"].taken < 2, kind("n"), by=by).broken


@pytest.mark.parametrize("kind", KINDS[:3])
def test_nothing_is_lost_and_the_missing_step_is_a_doubt(kind):
    def has_all_jobs(world):
        node = world["n"]
        return node.taken + len(node.jobs) == node.given

    (doubt,) = verdict(has_all_jobs, kind("n")).doubts
    assert "after the await" in doubt.answer
    assert check(always(World.of(kind("n"), allows=[doubt.waiver]))(has_all_jobs)).holds


class Starter(Node):
    is_asked: bool = False
    is_done: bool = False

    @action(when=lambda self: not self.is_asked)
    def ask(self, host):
        self.is_asked = True
        host.start(self.work(host, lambda: True))

    async def work(self, host, result):
        self.is_done = result()


def test_a_start_that_cannot_be_stored_is_a_doubt():
    found = verdict(lambda world: world["n"].is_asked == world["n"].is_done, Starter("n"))
    assert [doubt.waiver for doubt in found.doubts] == ["same-step:Starter.work"]


def test_a_condition_that_changes_only_its_locals_keeps_its_own_step():
    class Reader(Consumer):
        seen: dict[int, int] = defaultdict(int)

        async def on_start(self, host):
            await host.until(lambda: self.seen[0] == 0 and self.jobs and list(self.jobs).pop())
            self.taken = 1

    assert verdict(lambda world: world["n"].taken or not world["n"].given, Reader("n")).broken
    assert not has_assumption(verdict(lambda world: world["n"].taken < 2, Reader("n")))
