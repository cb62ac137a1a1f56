"""Fields are stored and sent by name, so classes can change between two runs."""

from __future__ import annotations

import asyncio
import enum
import json
from collections import namedtuple
from dataclasses import field, make_dataclass
from typing import Any

import pytest

from happysim import Node, RaftNode, SpawnError, Write, durable, on, spawn
from happysim.content.freeze import freeze
from happysim.errors import HappysimError
from happysim.real.connections import Wiring
from happysim.real.encoding import Encoding


class Box(Node):
    values: list[Any] = durable([])

    @on(Write)
    def write(self, host: Any, sender: str, request: Write) -> None:
        self.values.append(request.value)
        host.respond(None)


def payment(*fields: Any) -> Any:
    """Define the next version of the class `Payment` of this module."""
    made = globals()["Payment"] = make_dataclass("Payment", fields, frozen=True)
    made.__module__ = __name__
    return made


def run(folder: Any, *writes: Any, node: Any = None, **options: Any) -> Any:
    async def main() -> Any:
        async with spawn(node or Box("box"), folder=folder, **options) as nodes:
            for each in writes:
                await nodes.call("box", Write(each))
            return nodes[node.name if node else "box"]

    return asyncio.run(main())


def nested(kind: Any, **fields: Any) -> Any:
    return Write((frozenset({kind(**fields)}), kind(**{**fields, "payer": kind(**fields)})))


def test_a_nested_class_gains_and_reorders_fields(tmp_path: Any) -> None:
    run(tmp_path, nested(payment("payer", "payee"), payer="a", payee="b"))
    new = payment(
        "payee", "payer", ("note", str, "none"), ("tags", tuple, field(default_factory=tuple))
    )
    expected = [nested(new, payer="a", payee="b"), new("c", "d", "given")]
    assert run(tmp_path, expected[1]).values == expected
    assert run(tmp_path).values == expected


def test_a_named_tuple_gains_and_reorders_fields(tmp_path: Any) -> None:
    old = globals()["Point"] = namedtuple("Point", "x y")
    run(tmp_path, old(x=1, y=2))
    globals()["Point"] = namedtuple("Point", "y x z", defaults=[3])
    assert run(tmp_path).values[0]._asdict() == {"x": 1, "y": 2, "z": 3}


@pytest.mark.parametrize(
    ("fields", "said"),
    [
        (["payer"], r'holds Payment\.payee.*renamed=\{"Payment\.payee"'),
        (["payer", ("to", str, "")], r"holds Payment\.payee"),
        (
            ["payer", "payee", "note"],
            "before Payment had the field note; give that field a default",
        ),
    ],
)
def test_a_change_that_would_lose_data_is_an_error(fields: Any, said: str, tmp_path: Any) -> None:
    run(tmp_path, payment("payer", "payee")("a", "b"))
    payment(*fields)
    with pytest.raises(SpawnError, match=f"is intact, but .*{said}"):
        run(tmp_path)
    old = payment("payer", "payee")
    assert run(tmp_path).values == [old("a", "b")]


def test_fields_are_renamed_and_dropped_on_request(tmp_path: Any) -> None:
    run(tmp_path, payment("payer", "payee", "note")("a", "b", "c"))
    new = payment("to", "payer", ("payee", str, "reused"))
    renamed = {"Payment.payee": "to", "Payment.note": None}
    for options in ({"renamed": renamed}, {"renamed": renamed}, {}):
        assert run(tmp_path, **options).values == [new("b", "a", "reused")]
    with pytest.raises(SpawnError, match=r"Class\.old_field"):
        run(tmp_path, renamed={"payee": "to"})


def test_durable_fields_of_a_node_are_added_and_renamed(tmp_path: Any) -> None:
    run(tmp_path, 1)

    class Box(Node):
        count: int = durable(7)
        items: list[Any] = durable([])

    with pytest.raises(SpawnError, match=r"holds Box\.values"):
        run(tmp_path, node=Box("box"))
    node = run(tmp_path, node=Box("box"), renamed={"Box.values": "items"})
    assert (node.count, node.items) == (7, [1])


def test_a_node_that_has_lost_its_last_durable_field_says_so(tmp_path: Any) -> None:
    run(tmp_path, 1)

    class Box(Node):
        values: list[Any] = []

    with pytest.raises(SpawnError, match=r"holds Box\.values"):
        run(tmp_path, node=Box("box"))


def test_a_message_of_an_older_process_is_read_by_name() -> None:
    def wiring() -> Wiring:
        return Wiring({}, Encoding(), (None, None))

    line = wiring().line(freeze(payment("payer", "payee")("a", "b")))
    new = payment("payee", "payer", ("note", str, ""))
    assert wiring().parsed(line) == (new("b", "a"), None)
    with pytest.raises(ValueError, match="2 unnamed fields"):
        wiring().parsed(json.dumps(json.loads(line)[:2]).encode())


@pytest.mark.parametrize(
    ("renamed", "said"),
    [
        ({"Payment.payer": "payee", "Payment.payee": "payer"}, "in a circle"),
        ({"Payment.payer": "payee"}, "still has the field payer"),
        ({"Payment.payer": None}, "still has the field payer"),
        ({"Payment.payer": "buyer"}, "has no field buyer"),
    ],
)
def test_a_rename_is_never_ignored(renamed: Any, said: str, tmp_path: Any) -> None:
    run(tmp_path, payment("payer", "payee")("a", "b"))
    with pytest.raises(SpawnError, match=said):
        run(tmp_path, renamed=renamed)


def test_a_renamed_enum_member_needs_an_alias(tmp_path: Any) -> None:
    def status(**members: int) -> Any:
        made = globals()["Status"] = enum.Enum("Status", members, module=__name__)
        return made

    run(tmp_path, status(PAID=1).PAID)
    status(SETTLED=1)
    with pytest.raises(SpawnError, match=r"Status\.PAID.*alias"):
        run(tmp_path)
    new = status(SETTLED=1, PAID=1)
    assert run(tmp_path).values == [new.SETTLED]


def test_a_missing_commit_file_is_the_one_blamed(tmp_path: Any) -> None:
    run(tmp_path, 1)
    (tmp_path / "box.commit").unlink()
    with pytest.raises(SpawnError, match=r"^\S*box\.commit is missing"):
        run(tmp_path)


def test_a_state_machine_of_a_plain_class_is_explained() -> None:
    class Total:
        initial = 0

        def apply(self, state: int, command: int) -> tuple[int, int]:
            return state + command, state

    with pytest.raises(HappysimError, match=r"machine=.*dataclass"):
        spawn(*[RaftNode(name, machine=Total()) for name in "ab"])


def test_flags_are_stored_by_name(tmp_path: Any) -> None:
    old = globals()["Right"] = enum.Flag("Right", "READ WRITE")
    run(tmp_path, old.READ, old.READ | old.WRITE, old(0))
    new = globals()["Right"] = enum.Flag("Right", "ADMIN READ WRITE")
    assert run(tmp_path).values == [new.READ, new.READ | new.WRITE, new(0)]
    assert Encoding().read([f"{__name__}:Right", 2]) == freeze(new.READ)
    globals()["Right"] = enum.Flag("Right", "ADMIN WRITE")
    with pytest.raises(SpawnError, match=r"Right\.READ"):
        run(tmp_path)


def test_files_belong_to_one_node_and_class(tmp_path: Any) -> None:
    class Crate(Box): ...

    run(tmp_path, 1)
    assert run(tmp_path, node=Crate("box")).values == [1]
    with pytest.raises(SpawnError, match="node of class Crate"):
        run(tmp_path)
    assert run(tmp_path, renamed={"class:Crate": "Box"}).values == [1]
    for each in [*tmp_path.iterdir()]:
        each.rename(each.with_stem("other"))
    with pytest.raises(SpawnError, match="belongs to the node box"):
        run(tmp_path, node=Box("other"))
    assert run(tmp_path, node=Box("other"), renamed={"node:box": "other"}).values == [1]
