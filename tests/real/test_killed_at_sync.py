"""A node that is killed at a sync under `spawn` leaves a disk that the search reaches too."""

from __future__ import annotations

import asyncio
from itertools import count
from pathlib import Path
from typing import Any

import pytest

from happysim import (
    Faults,
    HandlerRaised,
    Host,
    Node,
    World,
    action,
    durable,
    message,
    on,
    spawn,
)
from happysim.content.prng import Random
from properties.support.sizes import sized

NAMES = ("n1", "n2")
# For each node: the steps of its action, and those of its message handler.
Plan = tuple[tuple[str, ...], tuple[str, ...]]


@message
class Poke: ...


class Planned(Node):
    """Runs its action once per start. It sends only from there, so every run ends."""

    plan: Plan = ((), ())
    has_acted: bool = False
    one: int = durable(0)
    other: list[int] = durable([])

    @action(when=lambda self: not self.has_acted)
    def act(self, host: Host) -> None:
        self.has_acted = True
        self.do(host, self.plan[0])

    @on(Poke)
    def poked(self, host: Host, sender: str, poke: Poke) -> None:
        self.do(host, self.plan[1])

    def do(self, host: Host, steps: tuple[str, ...]) -> None:
        for step in steps:
            if step == "count":
                self.one += 1
            elif step == "append":
                self.other.append(self.one)
            elif step == "send":
                host.broadcast(Poke())
            else:
                self.sync(host)

    def sync(self, host: Host) -> None:
        host.sync()


class KilledError(Exception):
    """`spawn` stops a node whose handler raises, and neither writes nor sends anything more."""


class Doomed(Planned):
    """Dies just before or just after one of its syncs, when `moments_left` runs out."""

    moments_left: int = -1

    def sync(self, host: Host) -> None:
        self.pass_a_moment()
        host.sync()
        self.pass_a_moment()

    def pass_a_moment(self) -> None:
        self.moments_left -= 1
        if self.moments_left == -1:
            raise KilledError


def drawn(random: Random) -> Plan:
    def handler(*more: str) -> tuple[str, ...]:
        steps = [random.choice(("count", "append", "sync")) for _ in range(2 + random.below(3))]
        for step in more:
            steps.insert(random.below(len(steps) + 1), step)
        return tuple(steps)

    return handler("send", "sync"), handler()


def disks_of(nodes: Any) -> tuple[Any, ...]:
    return tuple((nodes[name].one, tuple(nodes[name].other)) for name in NAMES)


def searched(plans: list[Plan], unsynced_loss: bool) -> set[tuple[Any, ...]]:
    """Return the durable fields of all worlds in which n1 is down."""
    found = set()

    def scenario() -> World:
        faults = Faults(crashes=1, restarts=0, crashable=("n1",), unsynced_loss=unsynced_loss)
        return World.of(*map(Planned, NAMES, plans), faults=faults)

    seen, waiting = set(), [scenario()]
    while waiting:
        world = waiting.pop()
        if not world["n1"].is_up:
            found.add(disks_of(world))
        following = {after.numbers: after for _, after in world.steps()}
        waiting += [after for numbers, after in following.items() if numbers not in seen]
        seen |= following.keys()
    return found


async def killed(plans: list[Plan], moment: int, folder: Path) -> tuple[Any, ...] | None:
    """Return the files' contents after n1 dies at `moment`; None if it has fewer moments."""
    if moment >= 2 * sum(each.count("sync") for each in plans[0]):
        return None
    nodes = Doomed("n1", plans[0], moments_left=moment), Doomed("n2", plans[1])
    with pytest.raises(HandlerRaised, match="KilledError"):
        async with asyncio.timeout(120), spawn(*nodes, folder=folder, action_seconds=0.002) as up:
            await up.serve_forever()
    async with spawn(*map(Doomed, NAMES), folder=folder) as up:
        return disks_of(up)


@pytest.mark.parametrize("seed", sized([1], range(15)))
def test_the_search_reaches_the_disk_state_after_a_kill_at_each_sync(
    seed: int, tmp_path: Path
) -> None:
    random = Random(seed, "plans")
    plans = [drawn(random) for _ in NAMES]
    left = set()
    for moment in count():
        disks = asyncio.run(killed(plans, moment, tmp_path / str(moment)))
        if disks is None:
            break
        left.add(disks)
    assert left
    assert left <= searched(plans, unsynced_loss=False)
    assert left <= searched(plans, unsynced_loss=True)
