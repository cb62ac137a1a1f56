"""A nondeterministic handler is caught in its first runs, and named."""

from __future__ import annotations

import builtins
import os
import threading
from collections.abc import Callable
from itertools import count
from pathlib import Path
from typing import Any

import pytest

from happysim import DeterminismError, Host, Node, Script, World, action, call, on
from happysim.sandbox import determinism
from happysim.sandbox.determinism import run_shifted
from tests.support.nodes import Ping, one_node

numbers = count()


class Registry:
    made = 0


def counted() -> int:
    Registry.made += 1
    return Registry.made


READS: list[tuple[str, Callable[[], Any]]] = [
    ("id", lambda: id(Registry)),
    ("parity of hash", lambda: hash("text") % 2),
    ("hash of bytes", lambda: hash(b"bytes")),
    ("global counter", lambda: next(numbers)),
    ("class counter", counted),
    ("time of a file", lambda: os.stat(__file__).st_mtime),  # noqa: PTH116
    ("time of a path", lambda: Path(__file__).stat().st_mtime_ns),
    ("time by its name", lambda: os.path.getmtime(__file__)),  # noqa: PTH204
]
reads = pytest.mark.parametrize(
    "read", [read for _, read in READS], ids=[name for name, _ in READS]
)


@reads
def test_a_field_that_depends_on_the_environment_is_named(read: Callable[[], Any]) -> None:
    with pytest.raises(DeterminismError) as refused:
        one_node(lambda node, host: setattr(node, "value", read())).choices()

    for part in ("Actor.act on n is not deterministic", "field `value`", "host.choose and timers"):
        assert part in str(refused.value)


@reads
def test_a_message_that_depends_on_the_environment_is_reported(read: Callable[[], Any]) -> None:
    with pytest.raises(DeterminismError, match="the messages it sent differed"):
        one_node(lambda node, host: host.send("n", Ping(read()))).choices()


@pytest.mark.parametrize(
    ("body", "part"),
    [
        (lambda node, host: host.set_timer("tick") if next(numbers) % 2 else None, "its timers"),
        (lambda node, host: 1 / (next(numbers) % 2), "ZeroDivisionError"),
        (lambda node, host: host.choose(["a", f"{next(numbers)}"]), "Actor.act on n"),
    ],
    ids=["timer", "raise", "options"],
)
def test_other_differences_are_reported_too(body: Any, part: str) -> None:
    with pytest.raises(DeterminismError) as refused:
        one_node(lambda node, host: body(node, host) and None).choices()
    assert part in str(refused.value)


def test_a_script_that_depends_on_the_environment_is_caught() -> None:
    class Server(Node):
        @on(Ping)
        def ping(self, host: Host, sender: str, ping: Ping) -> None: ...

    def script() -> Any:
        yield call("n", Ping(next(numbers)))

    with pytest.raises(DeterminismError, match="script c"):
        World.of(Server("n"), Script("c", script)).choices()


def test_a_guard_that_depends_on_the_environment_is_caught() -> None:
    class Guarded(Node):
        @action(when=lambda self: next(numbers) % 2)
        def act(self, host: Host) -> None: ...

    with pytest.raises(DeterminismError, match=r"Guarded\.act on n"):
        World.of(Guarded("n")).choices()


def test_a_deterministic_handler_passes() -> None:
    def body(node: Any, host: Host) -> None:
        node.value = (host.name, host.peers, len(node.log), host.choose([1, 2]))
        host.set_timer("tick")

    assert len(one_node(body).choices()) == 2


def test_the_real_functions_are_restored_even_after_an_error() -> None:
    before = (builtins.id, builtins.hash, os.stat)

    def fail() -> None:
        assert builtins.id is not before[0]
        assert Path(__file__).is_file()
        raise RuntimeError

    with pytest.raises(RuntimeError):
        run_shifted(fail)
    assert (builtins.id, builtins.hash, os.stat) == before


@pytest.mark.parametrize("interrupted", [1, 2], ids=["as it begins", "as it ends"])
def test_the_real_functions_are_restored_whenever_ctrl_c_comes(
    monkeypatch: pytest.MonkeyPatch, interrupted: int
) -> None:
    before, put, calls = (builtins.hash, builtins.id), determinism._install, count(1)

    def interrupt(sandbox: Any) -> None:
        at = next(calls)
        if at != 2:
            put(sandbox)
        if at == interrupted:
            raise KeyboardInterrupt

    monkeypatch.setattr(determinism, "_install", interrupt)
    with pytest.raises(KeyboardInterrupt):
        run_shifted(lambda: None)
    assert (builtins.hash, builtins.id) == before


def test_the_real_functions_are_restored_if_two_threads_replace_them() -> None:
    before = (builtins.hash, builtins.id)
    is_inside = threading.Event()

    def stay() -> None:
        is_inside.set()
        threading.Event().wait(0.05)

    threads = [threading.Thread(target=run_shifted, args=(stay,)) for _ in range(2)]
    for thread in threads:
        thread.start()
        is_inside.wait()
    for thread in threads:
        thread.join()
    assert (builtins.hash, builtins.id) == before


def test_known_limit_the_hash_of_a_tuple_of_text_is_not_caught() -> None:
    # The hashes that dicts and sets use must stay consistent, so only direct ones are shifted.
    world = one_node(lambda node, host: setattr(node, "value", hash(("text",)) % 2))
    assert len(world.choices()) == 1


def test_known_limit_only_a_sample_of_the_runs_is_checked() -> None:
    # The first eight runs of a handler on a node, then one in 61: the ninth is not.
    def body(node: Any, host: Host) -> None:
        node.value = node.value + 1 if node.value < 8 else next(numbers) + 100

    world = one_node(body).after(*["act n act"] * 9)
    assert world["n"].value >= 100
