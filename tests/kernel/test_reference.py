"""The kernel visits every state once: its counts match those of a naive search."""

from __future__ import annotations

from functools import cache
from itertools import product
from typing import Any

import pytest

from happysim import (
    Faults,
    Host,
    Node,
    Script,
    World,
    action,
    bfs,
    call,
    dfs,
    duplicating,
    durable,
    explore,
    message,
    on,
    ordered,
    quiescent,
    unordered,
)
from happysim.model.byzantine import byzantine
from happysim.worlds.step_lookup import searching
from happysim.worlds.tables.rows import is_ignored
from properties.support.sizes import sized


@message
class Ask:
    number: int = 0


@message
class Tell:
    number: int = 0


class Peer(Node):
    """Uses many features: choices, timers, actions, responses, the disk and an exception."""

    total: int = durable(0)
    seen: set[str] = set()
    round: int = 0

    def on_start(self, host: Host) -> None:
        host.set_timer("tick")

    @on(Ask)
    def ask(self, host: Host, sender: str, ask: Ask) -> None:
        self.total = ask.number
        host.sync()
        self.total += 1
        if host.operation is not None:
            host.respond(self.total)
            host.broadcast(Tell(self.total))

    @on(Tell)
    def tell(self, host: Host, sender: str, tell: Tell) -> None:
        self.seen.add(sender)
        if host.choose([True, False]):
            host.send(host.name, Ask(3))

    @on.timer("tick")
    def tick(self, host: Host) -> None:
        self.round += 1

    @action(when=lambda self: self.round == 1 and self.seen)
    def finish(self, host: Host) -> None:
        self.round = 2
        assert self.total != 4, "four"


def client() -> Any:
    answer = yield call("a", Ask(0))
    if answer == 1:
        yield call("a", Ask(1))


def start(network: Any, faults: Faults) -> World:
    return World.of(Peer("a"), Peer("b"), Script("c", client), network=network(), faults=faults)


def count_of_steps(world: World) -> int:
    """Return the number of steps that a kernel takes from `world`, except ignored deliveries.

    On `ordered()`, each crash has a variant for each set of outgoing links, even of empty ones. The
    links on which an interrupted handler has sent are spared by all its variants.
    """
    if world.tables.network.kind != "ordered":
        return len(world.choices())
    count = 0
    for choice in world.choices():
        if not choice.is_crash:
            count += 1
        elif not choice.spared:
            in_flight = world.step(choice).in_flight
            kept = {each.target for each in in_flight if each.source == choice.node}
            count += 2 ** (len(world.tables.names) - 1 - len(kept))
    return count


def naive(
    start: World, histories: bool, depth_max: int | None, uses_up: bool = False
) -> tuple[int, int, int, int]:
    """Count states, steps, depth and quiescent states, comparing states by value.

    With `uses_up`, ignored deliveries count as steps, as they do when quiescent states are checked.
    """

    def content(world: World) -> Any:
        return (tuple(world.lines()), str(world.history) if histories else "")

    seen, layer, steps, depth, quiet = {content(start)}, [start], 0, 1, 0
    while layer:
        following = []
        for world in layer:
            quiet += world.is_quiescent
            if depth == depth_max:
                continue
            steps += count_of_steps(world)
            following_it = [after for _, after in world.steps()]
            if uses_up:
                ignored = [each for each in world.enabled() if is_ignored(each[2])]
                steps += len(ignored)
                following_it += [world.step(choice) for choice, _, _ in ignored]
            for after in following_it:
                if content(after) not in seen:
                    seen.add(content(after))
                    following.append(after)
        depth, layer = depth + bool(following), following
    return len(seen), steps, depth, quiet


FAULTS = {
    "none": (Faults(), None),
    "drop": (Faults(drops=1), 7),
    "duplicate": (Faults(duplicates=1), 7),
    "crash": (Faults(crashes=1, crashable=("a",)), 7),
    "losing": (Faults(crashes=1, crashable=("a",), unsynced_loss=True), 7),
    "disk": (
        Faults(
            crashes=2,
            crashable=("a",),
            down_max=1,
            unsynced_loss=True,
            wipes=1,
            stales=1,
            tears=1,
            rots=1,
            misdirects=1,
            lies=1,
        ),
        6,
    ),
    "partition": (Faults(partitions=1), 7),
    "all": (Faults(1, 1, 1, partitions=1, down_max=1, splits=(("b",),)), 5),
}
SHAPES = list(product([unordered, ordered, duplicating], FAULTS))


@cache
def counted_once(network: Any, faults: str, histories: bool) -> tuple[int, int, int, int]:
    """Run the naive search, cached so that the tests of both kernels share the result."""
    declared, depth = FAULTS[faults]
    world = start(network, declared)
    world.tables.include_all_crashes()  # As for any `quiescent` property.
    with searching():
        return naive(world, histories, depth, uses_up=True)


@pytest.mark.parametrize(
    ("histories", "network", "faults"),
    sized(
        [(False, ordered, "partition"), (True, unordered, "losing")],
        [(histories, *shape) for histories in (False, True) for shape in SHAPES],
    ),
)
def test_the_kernel_has_the_counts_of_a_naive_search(
    network: Any, faults: str, histories: bool
) -> None:
    declared, depth = FAULTS[faults]
    world = start(network, declared)
    expected = counted_once(network, faults, histories)

    @quiescent(world)
    def at_rest(world: World) -> bool:
        return True

    for policy in (bfs(), dfs()) if depth is None else (bfs(),):
        report = explore(world, at_rest, by=policy, max_depth=depth, history=histories)
        found = (report.worlds, report.steps, report.quiescent_worlds)
        assert found == (expected[0], expected[1], expected[3]), policy
        assert policy != bfs() or report.depth == expected[2]


class Talker(Node):
    """Sends one message to node c, and records the last message it receives and its sender."""

    is_silent: bool = False
    heard: tuple[str, int] | None = None

    @action(when=lambda self: not self.is_silent)
    def talk(self, host: Host) -> None:
        self.is_silent = True
        host.send("c", Tell())

    @on(Tell)
    def hear(self, host: Host, sender: str, tell: Tell) -> None:
        self.heard = sender, tell.number


@pytest.mark.parametrize("network", [unordered, ordered, duplicating])
def test_messages_of_two_nodes_under_one_sender_name_arrive_in_either_order(network: Any) -> None:
    liar = byzantine(Talker, forges=1)
    world = World.of(Talker("a"), liar("b"), Talker("c"), network=network())
    report = explore(world)
    assert (report.worlds, report.steps, report.depth) == naive(world, False, None)[:3]


@pytest.mark.slow
@pytest.mark.parametrize("faults", ["none", "crash"])
def test_dfs_and_bfs_visit_the_same_states_within_a_depth(faults: str) -> None:
    world = start(unordered, FAULTS[faults][0])
    for depth in range(1, 8):
        near, deep = (explore(world, by=by, max_depth=depth) for by in (bfs(), dfs()))
        assert near.worlds == deep.worlds


def test_a_depth_first_search_counts_a_step_once_whatever_the_depth() -> None:
    world = start(duplicating, Faults())
    assert explore(world, by=dfs(), max_depth=99).steps == explore(world).steps


def test_a_handler_runs_once_for_each_local_state_and_event() -> None:
    world = start(unordered, Faults())
    first, again = explore(world), explore(world)

    assert first.worlds == again.worlds
    assert first.handler_calls < first.steps / 10
    # A second search runs the handlers again, because the code may have changed.
    assert again.handler_calls == first.handler_calls


def test_a_terminal_state_is_checked_once_even_if_revisited_at_a_smaller_depth() -> None:
    ways = {"start": ["long", "short"], "long": ["longer"], "longer": ["end"], "short": ["end"]}

    class Walker(Node):
        at: str = "start"

        @action(when=lambda self: self.at in ways)
        def go(self, host: Host) -> None:
            self.at = host.choose(ways[self.at])

    for order in (["long", "short"], ["short", "long"]):
        ways["start"] = order
        world = World.of(Walker("a"))

        @quiescent(world)
        def at_the_end(world: World) -> bool:
            return bool(world["a"].at == "end")

        for options in ({"by": dfs(), "max_depth": 4}, {"by": dfs(deepening=True)}):
            report = explore(world, at_the_end, **options)  # type: ignore[arg-type]
            assert (report.worlds, report.quiescent_worlds) == (5, 1)


def test_independent_nodes_multiply() -> None:
    class Dial(Node):
        at: int = 0

        @action
        def turn(self, host: Host) -> None:
            self.at = (self.at + 1) % 4

    report = explore(World.of(Dial("a"), Dial("b"), Dial("c")))
    # Each of the 4 ** 3 states has one step per dial. The deepest needs 3 turns of each dial.
    assert (report.worlds, report.steps, report.depth) == (64, 192, 10)
    assert report.generated == 193
