"""A failed assertion of a handler or a program has one text, under the command and under pytest."""

from __future__ import annotations

import re

import pytest

from happysim.front.cli import main
from happysim.model.assertions.text import exception_text
from tests.support.project import fresh_imports

MODEL = """
import asyncio
from types import SimpleNamespace
from happysim import Node, World, action, always, program

class Log(Node):
    entries: tuple = (1,)

    @property
    def last(self):
        return len(self.entries)

    @action
    def append(self, host):
        index = 5
        assert index == self.last + 1, f"a gap before {index}"

async def withdraw():
    account = SimpleNamespace(balance=100)
    await asyncio.sleep(1)
    account.balance -= 140
    assert account.balance >= 0

def log():
    return World.of(Log("log"))

def bank():
    return World.of(program("bank", withdraw))

@always(log)
def of_log(world):
    return True

@always(bank)
def of_bank(world):
    return True
"""
TEXTS = [
    "raised AssertionError: a gap before 5: assert index == self.last + 1, where index = 5; "
    "self.last + 1 = 2; self.last = 1 (model.py",
    "raised AssertionError: assert account.balance >= 0, where account.balance = -40 (model.py",
]


def _command(pytester, capsys, *words):
    with fresh_imports(pytester.path):
        assert main(list(words)) == 1
    return " ".join(capsys.readouterr().out.split())


def test_both_front_ends_give_the_statement_and_its_values(pytester, capsys):
    pytester.makepyfile(model=MODEL)
    by_pytest = pytester.runpytest("model.py", "--happysim-save", "elsewhere").stdout.str()
    for said in (" ".join(by_pytest.split()), _command(pytester, capsys, "check", "model.py")):
        assert [text for text in TEXTS if text not in said] == []


@pytest.mark.parametrize("older", ["", " assert 5 == (1 + 1) + where 1 = Log().last"])
def test_the_trace_of_an_earlier_release_has_the_same_failure(pytester, capsys, older):
    pytester.makepyfile(model=MODEL)
    _command(pytester, capsys, "check", "model.py::of_log")
    (path,) = pytester.path.rglob("*.trace")
    path.write_text(re.sub(r": assert index.* = 1(?= \()", older, path.read_text()))
    pytester.makepyfile(model="# The line has moved.\n" + MODEL.replace("(1,)", "(1, 2)"))
    assert "another failure" not in _command(pytester, capsys, "replay", str(path))


class Query:
    """Like the lazy result of an ORM, it does work whenever it is read."""

    def __init__(self):
        self.reads = 0

    def __len__(self):
        return self.fetch()

    @property
    def first(self):
        return self.fetch()

    def fetch(self):
        self.reads += 1
        return self.reads


@pytest.mark.parametrize(
    "condition",
    [
        "query.fetch() == wanted",
        "query.first == wanted",
        "len(query) == wanted",
        "max([query], key=len) is wanted",
        "f'{query.first}' == wanted",
    ],
)
def test_no_code_that_may_have_an_effect_runs_again(tmp_path, condition):
    path = tmp_path / "handler.py"
    path.write_text(f"assert {condition}\n")
    query = Query()
    with pytest.raises(AssertionError) as caught:
        exec(compile(path.read_text(), str(path), "exec"), {"query": query, "wanted": 0})
    assert exception_text(caught.value) == f"AssertionError: assert {condition}, where wanted = 0"
    assert query.reads == 1
