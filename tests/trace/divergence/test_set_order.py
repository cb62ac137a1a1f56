"""If a trace depends on set order, a replay in another process says so."""

from __future__ import annotations

import os
import sys
from contextlib import AbstractContextManager
from pathlib import Path

import pytest

from happysim.trace.divergence.set_order import advice_on
from tests.support.commands import Command, commands

SETS = """
from happysim import Host, Node, World, action, always, message, on

NAMES = {"ada", "bob", "cid", "dan", "eve", "fay"}

@message
class Order:
    names: tuple[str, ...]

class Counter(Node):
    given: object = None
    n: int = 0

    @action(when=lambda self: self.n < 2)
    def go(self, host):
        self.n += 1

class Sender(Node):
    n: int = 0

    def on_start(self, host):
        host.send("a", Order(tuple(NAMES)))

class Receiver(Node):
    n: int = 0

    @on(Order)
    def order(self, host, sender, order):
        self.n += 2

def listed(): return World.of(Counter("a", list(NAMES)))
def numbered(): return World.of(Counter("a", {each: at for at, each in enumerate(NAMES)}))
def placed(): return World.of(*(Counter(each, at) for at, each in enumerate(NAMES)))
def sent(): return World.of(Receiver("a"), Sender("b"))

def few(world): return all(node.n < 2 for node in world.nodes())

in_list, in_dict, in_nodes, in_message = (
    always(each)(few) for each in (listed, numbered, placed, sent)
)
"""


def hash_seed(seed: int) -> AbstractContextManager[Command]:
    """Run commands in processes with the hash seed `seed`."""
    own = {"PYTHONHASHSEED": str(seed), "PYTHONPATH": os.pathsep.join(sys.path)}
    return commands(os.environ | own, 600)


@pytest.mark.slow
def test_a_trace_that_depends_on_set_order_says_so(tmp_path: Path) -> None:
    (tmp_path / "properties").mkdir()
    (tmp_path / "properties" / "sets.py").write_text(SETS)
    with hash_seed(1) as happysim:
        happysim(tmp_path, ["check", "--save", "traces"])
        paths = sorted(
            str(each.relative_to(tmp_path)) for each in tmp_path.glob("traces/*/*.trace")
        )
        _, same = happysim(tmp_path, ["replay", *paths])
    with hash_seed(2) as happysim:
        _, other = happysim(tmp_path, ["replay", *paths])
    assert len(paths) == 4
    assert same.count("as recorded") == 4
    assert "only the order" not in same
    # Only a scenario has Python's order. The handler that sends `NAMES` sorts them.
    assert " ".join(other.split()).count("only the order differs") == 3, other
    assert other.count("as recorded") == 1


@pytest.mark.parametrize(
    ("was", "now", "is_told"),
    [
        ("['a', 'b']", "['b', 'a']", True),
        ("{'a': 0, 'b': 1}", "{'b': 0, 'a': 1}", True),
        ("['a', 'b']", "['a', 'c']", False),
        ("['a']", "['a']", False),
        ("12", "21", False),
        ("'ab'", "'ba'", False),
        (None, "1", False),
    ],
)
def test_only_the_same_tokens_count_as_a_reordering(
    was: str | None, now: str, is_told: bool
) -> None:
    assert bool(advice_on(was, now)) is is_told
