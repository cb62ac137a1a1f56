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
def test_a_pass_warns_of_it(kind):
    verdict = verdict_of(kind("n"), lambda world: not world["n"].is_late)
    assert any("forever without a delay" in note for note in verdict.notes)


@pytest.mark.parametrize("node", [Poller("n", delay=0.5), Brief("n")])
def test_a_loop_with_a_delay_or_an_end_gets_no_warning(node):
    verdict = verdict_of(node, lambda world: world["n"].delay < 1)
    assert verdict.holds
    assert not any("without a delay" in note for note in verdict.notes)
