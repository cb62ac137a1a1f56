"""An optional field that a class gains later changes no digest until it is used."""

from __future__ import annotations

from happysim import Host, Node, World, action
from happysim.model.node import optional
from happysim.trace.changes import changes


class Before(Node):
    count: int | None = None


class After(Node):
    limit: int | None = optional()
    count: int | None = None

    @action
    def begin(self, host: Host) -> None:
        self.limit, self.count = 3, 1


def test_it_is_part_of_a_digest_only_if_it_is_given() -> None:
    digest = World.of(Before("n", 1)).digest()
    assert World.of(After("n", 1)).digest() == digest != World.of(After("n", 1, limit=0)).digest()


def test_a_step_that_sets_it_is_shown() -> None:
    first = World.of(After("n"))
    second = first.step(first.choices()[0])
    assert [*map(str, changes(first, second))] == ["n.limit: None -> 3", "n.count: None -> 1"]
    assert [*map(str, changes(second, first))] == ["n.limit: 3 -> None", "n.count: 1 -> None"]
