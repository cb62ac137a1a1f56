"""`Faults(droppable=...)` limits which messages `drops` can lose."""

from __future__ import annotations

import asyncio
from typing import Any

import pytest

from happysim import (
    Faults,
    Host,
    Node,
    ScenarioError,
    World,
    bfs,
    check,
    dfs,
    eventually,
    explore,
    message,
    on,
    ordered,
    pct,
    program,
    quiescent,
    uniform,
    unlimited,
)
from happysim.kernel.switch import native
from happysim.search.checkpoint import SearchIdentity
from happysim.spec.scenario import scenario_of
from tests.support.tables import slow_case


@message
class Note: ...


class Writer(Node):
    def on_start(self, host: Host) -> None:
        host.broadcast(Note(), to=["peer", "store"])


class Reader(Node):
    heard: int = 0

    @on(Note)
    def hear(self, host: Host, sender: str, note: Note) -> None:
        self.heard += 1


def notes(droppable: tuple[str, ...] = ("writer", "peer"), **more: Any) -> World:
    nodes = Writer("writer"), Writer("other"), Reader("peer"), Reader("store")
    return World.of(*nodes, faults=Faults(drops=unlimited, droppable=droppable), **more)


def has_heard(name: str, count: int) -> Any:
    return lambda world: world[name].heard >= count


@pytest.fixture(params=["reference", "native"])
def each_kernel(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    if request.param == "native" and native()[0] is None:
        pytest.skip(native()[1])
    monkeypatch.setenv("HAPPYSIM_KERNEL", request.param)


@pytest.mark.usefixtures("each_kernel")
@pytest.mark.parametrize(
    "by",
    [
        bfs(),
        slow_case(bfs(reduce=True)),
        slow_case(dfs()),
        slow_case(uniform(1, 30)),
        slow_case(pct(1, 30)),
    ],
    ids=str,
)
@pytest.mark.parametrize("sort", [quiescent, eventually])
def test_only_messages_with_both_ends_listed_are_lost(by: Any, sort: Any) -> None:
    wanted = [("store", 2), ("peer", 1), ("peer", 2)]
    verdicts = [check(sort(notes)(has_heard(*each)), by=by) for each in wanted]
    assert [each.broken for each in verdicts] == [False, False, True]
    assert "drop writer -> peer Note()" in map(str, verdicts[2].schedule)


@pytest.mark.usefixtures("each_kernel")
def test_the_states_are_counted_exactly() -> None:
    # Three messages are in flight or delivered. The fourth can also be lost.
    assert explore(notes(network=ordered()), by=bfs()).worlds == 2 * 2 * 2 * 3


def test_the_digest_of_a_state_does_not_depend_on_it() -> None:
    assert notes().digest() == notes(()).digest()


def test_a_checkpoint_records_the_names_only_if_there_are_any() -> None:
    def network(world: World) -> str:
        return SearchIdentity(scenario_of(world), (), None, None, "exact", False).as_data()[
            "network"
        ]

    assert network(notes(())) == "unordered"
    assert network(notes()) == "unordered, with drops between peer, writer"


@pytest.mark.parametrize(
    ("arguments", "text"),
    [
        ({"droppable": "peer"}, "give a tuple of names"),
        ({"droppable": ("pear",)}, "'pear' is not a node"),
        ({"symmetric": ("writer", "other")}, "only some of the symmetric nodes writer, other"),
    ],
)
def test_invalid_names_are_rejected(arguments: dict[str, Any], text: str) -> None:
    with pytest.raises(ScenarioError, match=text):
        notes(**arguments)


async def send() -> None:
    await asyncio.sleep(1)
    loop = asyncio.get_running_loop()
    for name in ("peer", "store"):
        sender, _ = await loop.create_datagram_endpoint(
            asyncio.DatagramProtocol, remote_addr=(name, 9)
        )
        sender.sendto(b"note")
    await asyncio.sleep(1)


class Listener(asyncio.DatagramProtocol):
    heard = 0

    def datagram_received(self, data: bytes, addr: object) -> None:
        self.heard += 1


async def listen() -> int:
    loop = asyncio.get_running_loop()
    _, listener = await loop.create_datagram_endpoint(Listener, local_addr=("0.0.0.0", 9))
    await asyncio.sleep(3)
    return listener.heard


@pytest.mark.parametrize(("name", "is_lost"), [("store", False), ("peer", True)])
def test_it_limits_the_losses_between_programs(name: str, is_lost: bool) -> None:
    def programs() -> World:
        made = program("writer", send), program("peer", listen), program("store", listen)
        return World.of(*made, faults=Faults(drops=1, droppable=("writer", "peer")))

    verdict = check(quiescent(programs)(lambda world: world[name].result == 1), by=bfs())
    assert (verdict.broken, verdict.holds) == (is_lost, not is_lost)
