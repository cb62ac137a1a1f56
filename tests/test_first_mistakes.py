"""A wrong name or a wrong call outside a run gets an error that says what to write."""

from __future__ import annotations

import importlib.util
import inspect
import pickle
import sys
import traceback
from pathlib import Path

import pytest

import happysim
from happysim import CallError, Faults, HappysimError, World, always, explore
from happysim.content.wrong_calls import explained
from happysim.front.cli import main
from happysim.front.reporting.errors_as_text import error_as_text
from happysim.trace.file.item_digest import _name_and_parts

MODEL = """
from happysim import Faults, Network, Node, Timing, World, always, bounded, check, durable, explore
from happysim import message, no_deadlock, on, ordered, simulate, suites, verify

class Peer(Node):
    size: int
    count: int = 0

a = Peer("a", 1)

def alone():
    return World.of(a)

small = always(alone)(lambda world: True)
"""

IMPORTS = {
    "from happysim import invariant": "`from happysim import always`",
    "from happysim import Actor": "`from happysim import Node`",
    "from happysim import mutex": "`from happysim.invariants import mutual_exclusion`",
    "from happysim import run": "`from happysim import check`",
    "from happysim import send": "host.send",
    "from happysim import MessageLoss": "Faults(drops=...)",
    "from happysim import banana": "`happysim guide`",
    "from happysim.networks import fifo": "`from happysim.networks import ordered`",
    "from happysim.strategies import bfs": "`from happysim import bfs`",
    "from happysim.model import Node": "`from happysim import Node`",
    "from happysim.suites import rafts": "`from happysim.suites import raft`",
    "import happysim.network": "did you mean happysim.networks?",
    "from happysim.core import Node": "`from happysim import Node",
    "import happysim.protocols.rafts": "did you mean happysim.protocols.raft?",
}
CALLS = {
    "World([a])": "write World.of(",
    "World(a, a)": "write World.of(",
    "World(nodes=[a])": "write World.of(",
    "World.of(a, crashes=1)": "faults=Faults(crashes=...)",
    "World.of(a, max_depth=1)": "@bounded(max_depth=...)",
    "World.of(a, invariants=[])": "@always(scenario)",
    "World.of(nodes=[a])": 'write World.of(Server("a")',
    "World.of(Peer)": 'Peer("a")',
    "World.of(node for node in [a])": "World.of(*nodes)",
    "World.of(a, Faults())": "faults=Faults(...)",
    "World.of(a, ordered())": "network=ordered()",
    "World.of(a, symmetric=True)": 'symmetric=("n1"',
    "World.of(a, allows=True)": "choose from",
    "World.of(a, faults=Faults(crashable=['A']))": "did you mean 'a'?",
    "Faults(message_loss=1)": "did you mean drops=?",
    "Faults(partition=1)": "did you mean partitions=?",
    "Faults(reorder=True)": "network=...",
    "Faults(drops=0.1)": "not a probability",
    "Faults(crashes=['a'])": "crashable=",
    "Timing(delay=1)": "did you mean latency=?",
    "ordered(lossy=True)": "Faults(drops=...)",
    "durable(initial=0)": "did you mean default=?",
    "Peer('b')": "Peer() needs a value for size; write Peer(name, size, count=...)",
    "Peer('b', 1, cuont=1)": "did you mean count=?",
    "Peer('b', 1, 2, 3)": "takes 3 arguments by position, not 4",
    "Peer('b', 1, name='b')": "got name twice",
    "class Late(Peer):\n  limit: int": "Late.limit has no default, but follows count",
    "class Bare(Node):\n  term = durable(0)": "write `term: int = ...`",
    "class Uncalled(Node):\n  term: int = durable": "write `term: int = durable(0)`",
    "class Marked(Node):\n  term: durable[int] = 0": "write `term: int = durable(0)`",
    "from typing import Annotated\nclass Marked(Node):\n  term: Annotated[int, durable] = 0": (
        "write `term: int = durable(0)`"
    ),
    "async def user(): ...\nimport happysim\nhappysim.Script('u', user)": "remove `async`",
    "message(frozen=True)": "@message without parentheses",
    "on(Peer, when=None)": "on() has no keyword when=; write @on(SomeMessage)",
    "always()": "write always(scenario)",
    "always(alone, max_depth=1)": "@bounded(max_depth=...)",
    "no_deadlock(alone)(lambda world: True)": "not a decorator",
    "bounded(max_states=1)": "did you mean max_worlds=?",
    "check(alone(), small)": "write check(prop)",
    "check(small, timeout=5)": "check() has no keyword timeout=; did you mean seconds=?",
    "check(small, scenario=alone)": "prop.over(scenario)",
    "check(small, seconds='5s')": "give a number",
    "check(small, within=3)": "give a function",
    "small.over(world=alone)": "over(scenario",
    "durable(factory=[])": "write durable([])",
    "Timing(clock_skew=1)": "did you mean offset=?",
    "import pytest\nalways(pytest.fixture(alone))": "remove @pytest.fixture",
    "check(alone)": "but looks like a scenario",
    "check([small])": "explore(scenario, *properties)",
    "explore(small)": "explore(scenario, prop)",
    "verify(small, strategy='bfs')": "did you mean by=?",
    "simulate(alone, duration=1)": "did you mean until=?",
    "simulate(alone, faults=Faults())": "faults=[at(",
    "suites.raft(node=3)": "did you mean nodes=?",
    "suites.replicated_log(Peer, commited='count')": "did you mean committed=?",
    "suites.replicated_log(Peer, committed='count', laeds='size')": "did you mean leads=?",
}
ERRORS_OF_PYTHON = {
    "bool(check(small))": "verify(prop)",
    "World.create(a)": "did you mean .of?",
    "check(small).ok": "did you mean .holds?",
    "alone().run()": "did you mean check(prop)?",
    "class Plain:\n  @on.timer('t')\n  def fire(self, host): ...\nPlain('a')": "class Plain(Node)",
}
COMMANDS = {
    "model.py -v": "write `happysim check model.py -v`",
    "lost.trace": "write `happysim replay lost.trace`",
    "run model.py": "did you mean `happysim check`?",
    "simulate model.py": "write `happysim check model.py`",
    "banana": "choose from guide, check",
    "check --timeout 5": "did you mean --seconds",
    "check --wrokers=1": "did you mean --workers?",
    "graph model.py --max-worlds 5": "did you mean --max-states?",
}


def error_of(mistake: str, kind: type[Exception]) -> Exception:
    """Return the error that the code `mistake` raises after `MODEL`."""
    with pytest.raises(kind) as raised:
        exec(MODEL + mistake, {"__name__": __name__})
    return raised.value


@pytest.mark.parametrize("mistake", IMPORTS)
def test_a_wrong_import_names_its_remedy(mistake: str) -> None:
    assert IMPORTS[mistake] in str(error_of(mistake, ImportError))


@pytest.mark.parametrize("mistake", CALLS)
def test_a_wrong_call_names_its_remedy(mistake: str) -> None:
    assert CALLS[mistake] in str(error_of(mistake, HappysimError))


@pytest.mark.parametrize("mistake", ERRORS_OF_PYTHON)
def test_the_command_adds_a_remedy_to_an_error_of_python(mistake: str) -> None:
    assert ERRORS_OF_PYTHON[mistake] in error_as_text(error_of(mistake, Exception))


@pytest.mark.parametrize("words", COMMANDS)
def test_a_wrong_command_names_its_remedy(words: str, capsys) -> None:
    with pytest.raises(SystemExit, match="2"):
        main(words.split())
    assert COMMANDS[words] in capsys.readouterr().err


@pytest.mark.parametrize(
    ("words", "start"), [("help", "usage: happysim ["), ("help list", "usage: happysim list")]
)
def test_help_is_a_command(words: str, start: str, capsys) -> None:
    with pytest.raises(SystemExit, match="0"):
        main(words.split())
    assert capsys.readouterr().out.startswith(start)


def test_check_takes_max_states_as_graph_does(tmp_path: Path, monkeypatch, capsys) -> None:
    monkeypatch.chdir(tmp_path)
    (tmp_path / "model.py").touch()
    assert main(["check", "model", "--max-states", "5"]) == 2
    assert "did you mean model.py?" in capsys.readouterr().err


def test_asking_for_a_name_neither_raises_nor_looks_for_advice(monkeypatch) -> None:
    monkeypatch.setitem(sys.modules, "happysim._wrong_imports", None)
    assert not hasattr(happysim, "invariant")
    assert getattr(happysim.networks, "fifo", 7) == 7
    assert importlib.util.find_spec("happysim.network") is None


def test_a_missing_attribute_of_the_package_names_its_remedy() -> None:
    with pytest.raises(AttributeError, match=r"did you mean happysim\.always"):
        _ = happysim.invariant


def test_a_wrong_call_is_still_a_type_error_with_a_short_traceback() -> None:
    with pytest.raises(TypeError) as raised:
        Faults(message_loss=1)
    assert raised.value.__context__ is None
    assert len(traceback.extract_tb(raised.tb)) == 2


def test_a_type_error_inside_a_correct_call_is_left_alone() -> None:
    with pytest.raises(TypeError) as raised:
        explained(lambda size: size + "")(1)
    assert not isinstance(raised.value, CallError)


def test_an_explained_function_keeps_its_signature_and_its_identity() -> None:
    assert "max_depth" in inspect.signature(explore).parameters
    assert "drops" in inspect.signature(Faults).parameters
    assert "faults" in inspect.signature(World.of).parameters
    assert pickle.loads(pickle.dumps(always)) is always
    # Saved traces have digests of these parts.
    assert _name_and_parts(happysim.ordered) == ("ordered", [])
