"""Replaying a trace takes linear time: no step repeats all earlier ones."""

from __future__ import annotations

from collections.abc import Callable, Generator
from typing import Any

import pytest

from happysim import (
    Host,
    Node,
    Read,
    Script,
    World,
    Write,
    always,
    bfs,
    call,
    check,
    on,
    replay,
    simulated,
)
from happysim.model.script import LiveScript
from happysim.worlds.client_history.history import Call


class Server(Node):
    value: int = 0

    @on(Write)
    def write(self, host: Host, sender: str, request: Write) -> None:
        self.value = request.value
        host.respond(None)

    @on(Read)
    def read(self, host: Host, sender: str, request: Read) -> None:
        host.respond(self.value)


def counting() -> Generator[Any, Any, None]:
    number = 0
    while True:
        number += 1
        yield call("server", Write(number))


def one_client() -> World:
    return World.of(Server("server"), Script("client", counting))


CALLS = 200


@always(one_client)
def few_calls(world: World) -> bool:
    return world["server"].value < CALLS


def counted(monkeypatch: pytest.MonkeyPatch, of: Any, name: str) -> list[int]:
    """Count the calls of the method `name` of the class `of` from now on."""
    calls, real = [0], getattr(of, name)

    def method(self: Any, *arguments: Any) -> Any:
        calls[0] += 1
        return real(self, *arguments)

    monkeypatch.setattr(of, name, method)
    return calls


@pytest.mark.slow
@pytest.mark.parametrize(("of", "name"), [(LiveScript, "answer"), (Call, "__hash__")])
def test_clients_and_histories_go_on_from_where_they_were(
    monkeypatch: pytest.MonkeyPatch, of: Any, name: str
) -> None:
    found: Any = check(few_calls, by=simulated(until=1e6))
    calls = counted(monkeypatch, of, name)
    assert check(few_calls, by=replay(found.schedule)).broken
    assert 0 < calls[0] < 20 * CALLS


def test_a_script_is_rerun_if_its_responses_diverge() -> None:
    def asks(ask: Callable[[int], Any]) -> Generator[Any, Any, None]:
        first = yield ask(1)
        second = yield ask(2)
        yield ask(10 * first + second)

    class Dice(Node):
        rolled: tuple[int, ...] = ()

        @on(Write)
        def roll(self, host: Host, sender: str, request: Write) -> None:
            self.rolled = (*self.rolled, request.value)
            host.respond(host.choose((3, 4)))

    def rolling() -> World:
        return World.of(Dice("dice"), Script("c", lambda: asks(lambda n: call("dice", Write(n)))))

    seen = set()

    @always(rolling)
    def noted(world: World) -> bool:
        seen.add(world["dice"].rolled)
        return True

    assert check(noted, by=bfs()).holds
    assert {each[2] for each in seen if len(each) == 3} == {33, 34, 43, 44}
