"""A long diagram keeps what its explanation names, its faults, and the values that matter."""

from __future__ import annotations

import re
from functools import cache
from typing import Any

from happysim import (
    Faults,
    Host,
    Node,
    World,
    action,
    always,
    bfs,
    check,
    eventually,
    message,
    on,
    remote,
    replay,
    show,
    suites,
)
from happysim.invariants import monotonic

HOPS = 60
NAMES = [f"node{number}" for number in range(7)]


@message
class Token:
    hop: int


@message
class Stop:
    transaction_number: int
    commit_timestamp: int | None
    read_timestamp: int


class Member(Node):
    after: str
    hop: int = 0

    def on_start(self, host: Host) -> None:
        if self.name == NAMES[0]:
            host.send(self.after, Token(1))
            host.send(NAMES[1], Stop(1, None, 2))

    @on(Token)
    def forward(self, host: Host, sender: str, token: Token) -> None:
        if self.hop >= 0 and token.hop <= HOPS:
            self.hop = token.hop
            host.send(self.after, Token(token.hop + 1))

    @on(Stop)
    def stop(self, host: Host, sender: str, _: Stop) -> None:
        self.hop = self.hop + 1 if self.hop else -1


def ring() -> World:
    members = map(Member, NAMES, NAMES[1:] + NAMES)
    return World.of(*members, faults=Faults(duplicates=20))


@always(ring)
def ends_early(world: World) -> bool:
    return world[NAMES[HOPS % len(NAMES)]].hop < HOPS


@cache
def long_verdict(copies: int = 0) -> Any:
    steps = []
    for hop in range(1, HOPS + 1):
        token = f"{NAMES[(hop - 1) % len(NAMES)]} -> {NAMES[hop % len(NAMES)]} Token(hop={hop})"
        if hop <= copies:
            steps.append(f"duplicate {token}")
        steps.append(f"deliver {token}")
        if hop == 4:
            steps.append(f"deliver node0 -> node1 {Stop(1, None, 2)}")
    return check(ends_early, by=replay(steps))


def test_needed_steps_are_drawn_whole_and_only_their_delay_is_stressed() -> None:
    text = show(long_verdict(), width=80)
    assert "Stop from node0 (5) to reach node1 after Token from node0 (1)" in text
    assert "abridged" in text
    assert "Token(hop=1)" in text
    assert "commit_timestamp=None" in text
    assert [row.split()[0] for row in text.splitlines() if "╌" in row] == ["5"]


def test_every_fault_is_drawn() -> None:
    assert show(long_verdict(copies=20), width=80).count(" duplicate Token") == 20


def test_texts_have_half_of_the_width() -> None:
    rows = show(long_verdict(), width=80, fold=False).splitlines()
    assert max(row.find("Token(") for row in rows) <= 40


class Waiter(Node):
    count: int = 0

    def on_start(self, host: Host) -> None:
        host.set_timer("retry", 1)
        host.send(self.name, Token(1))

    @on.timer("retry")
    def retry(self, host: Host) -> None:
        self.count = -1

    @on(Token)
    def count_up(self, host: Host, sender: str, token: Token) -> None:
        if token.hop == 9:
            host.cancel_timer("retry")
        if 0 <= self.count < 2 * HOPS:
            self.count += 1
            host.send(self.name, Token(token.hop + 1))


def test_the_step_that_cancels_the_last_timer_of_a_stuck_node_is_drawn() -> None:
    prop = eventually(lambda: World.of(Waiter("a")))(lambda world: world["a"].count < 0)
    text = show(check(prop, by=bfs()), width=80)
    assert "abridged" in text
    assert "retry cancelled" in text


class Packed(Node):
    data: str = "ff"

    @action
    def wrap(self, host: Host) -> None:
        self.data = "0a"


def test_a_change_of_an_accessor_is_listed_unless_a_field_shows_it() -> None:
    def alone() -> World:
        return World.of(Packed("a"))

    decoded = monotonic(alone, field=lambda node: int(node.data, 16))
    assert "255 → 10" in show(check(decoded, by=bfs()))
    assert show(check(monotonic(alone, field="data"), by=bfs())).count("→") == 1


class Asking(Node):
    data: str = "ff"

    @remote
    def read(self, host: Host) -> str:
        return "0a"

    @action(when=lambda self: self.name == "a")
    async def ask(self, host: Host) -> None:
        self.data = await host.call("b", Asking.read())


def test_in_the_row_of_a_call_the_accessor_of_the_caller_has_its_name() -> None:
    def pair() -> World:
        return World.of(Asking("a"), Asking("b"))

    decoded = monotonic(pair, field=lambda node: int(node.data, 16))
    assert "a.field: 255 → 10" in show(check(decoded, by=bfs()))


def test_a_node_that_moved_only_in_the_scenario_is_not_called_uninvolved() -> None:
    def later() -> World:
        return World.of(Packed("a"), Packed("b")).follow("act a")

    text = show(check(always(later)(lambda world: world["b"].data == "ff"), by=bfs()))
    assert "The run begins after the scenario's own steps.\n  No step since then: a\n" in text
    assert "Not involved" not in text


def test_a_restart_does_not_repeat_what_its_crash_has_lost() -> None:
    class Counter(Node):
        count: int = 0

        @action(when=lambda self: not self.count)
        def add(self, host: Host) -> None:
            self.count = 1

    def crashing() -> World:
        return World.of(Counter("a"), faults=Faults(crashes=1))

    text = show(check(monotonic(crashing, field="count"), by=bfs()))
    assert "restart" in text
    assert text.count("1 → 0") == 1


class Letters:
    def __init__(self, name: str) -> None:
        self.code = ord(name)
        self.codes: list[int] = []

    def value(self) -> str:
        return bytes(self.codes).decode()

    def add(self) -> int:
        self.apply(self.code)
        return self.code

    def apply(self, code: int) -> None:
        self.codes.append(code)


def test_the_values_of_a_crdt_are_listed() -> None:
    suite = suites.op_crdt(Letters, updates=Letters.add, replicas=2, operations=2)
    assert re.search("value: '' → '[ab]'", show(check(suite.converges, workers=1)))
