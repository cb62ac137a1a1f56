"""Under a timing, a loop without a delay hides all that would happen later."""

import pytest

from happysim import Node, Timing, World, always, check


class Poller(Node):
    delay: float = 0
    is_late: bool = False

    async def on_start(self, host):
        host.start(self.poll(host))
        await host.sleep(1)
        self.is_late = True

    async def poll(self, host):
        while not self.is_late:
            await host.sleep(self.delay)


class Restarter(Poller):
    async def poll(self, host):
        host.start(self.poll(host))


class Brief(Poller):
    async def poll(self, host):
        for _ in range(3):
            await host.sleep(0)


def verdict_of(node, invariant):
    return check(always(lambda: World.of(node, timing=Timing()))(invariant), workers=1)


@pytest.mark.parametrize("kind", [Poller, Restarter])
def test_it_is_a_doubt(kind):
    verdict = verdict_of(kind("n"), lambda world: not world["n"].is_late)
    [doubt] = verdict.doubts
    assert "forever without a delay" in doubt
    assert "give that loop a delay" in doubt.answer


@pytest.mark.parametrize("node", [Poller("n", delay=0.5), Brief("n")])
def test_a_loop_with_a_delay_or_an_end_passes(node):
    verdict = verdict_of(node, lambda world: world["n"].delay < 1)
    assert verdict.holds
