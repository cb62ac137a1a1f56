"""What a diagram says about the changes of a server's data."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from happysim.content.freeze import freeze
from happysim.trace.render import server_edits


class Server:
    """A server in one state. Its `data` is None if it cannot be read."""

    def __init__(self, data):
        self.data = data

    def happysim_local(self):
        return SimpleNamespace(name=repr(self.data))

    def happysim_data(self):
        return self.data and {key: freeze(value) for key, value in self.data.items()}


@pytest.fixture
def notes(monkeypatch):
    monkeypatch.setattr(server_edits, "servers_in", list)
    edits = server_edits.ServerEdits({"db": None}, "->", "...")
    return lambda data, command="", column="db": edits.notes({"db": Server(data)}, command, column)


def test_changed_values_come_before_new_and_deleted_keys(notes):
    assert notes({"a": 1, "b": 2, "table": []}) == ["a = 1", "b = 2"]
    assert notes(None) == []
    assert notes({"b": 3, "c": 4, "table": []}, column="client") == [
        "db: b: 2 -> 3",
        "db: a: 1 -> unset",
        "db: c = 4",
    ]


@pytest.mark.parametrize(("count", "rest"), [(8, []), (10, ["(+2 more changes)"])])
def test_at_most_eight_changes_are_listed(notes, count, rest):
    data = {f"k{number}": 1 for number in range(count)}
    assert notes(data) == [*(f"k{number} = 1" for number in range(8)), *rest]


@pytest.mark.parametrize(
    ("before", "value", "command", "is_shown"),
    [
        ({}, "v w x y z", "SET a v w x", False),
        ({}, "v w x y z", "SET a v w", True),
        ({}, "v", "EVAL script a v", True),
        ({"a": "u"}, "v", "SET a v", False),
        ({"a": "u"}, "v", "SET a v; GET a", False),
        ({"a": "u"}, "v", "SET b v", True),
        ({"a": {"b": "u"}}, {"b": "v"}, "HSET a b v", False),
        ({"a": [*"abcdefghijklmnopqrstu"]}, [*"abcdefghijklmnopqrstuv"], "RPUSH a v", False),
    ],
)
def test_a_change_that_its_command_spells_out_is_left_out(notes, before, value, command, is_shown):
    notes(before)
    assert len(notes({"a": value}, command)) == is_shown
