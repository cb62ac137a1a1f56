"""Every check uses the current handlers, class attributes, globals and scenarios."""

from __future__ import annotations

from typing import Any, ClassVar

import pytest

from happysim import Host, Node, World, action, always, shrink
from tests.support.without_doubts import check

VOTES = 1


class Candidate(Node):
    """Becomes leader with the number of votes that the class attribute `quorum` requires."""

    quorum: ClassVar[int] = 2
    votes: int = 1
    leads: bool = False

    @action(when=lambda self: not self.leads and self.votes >= self.quorum)
    def lead(self, host: Host) -> None:
        self.leads = True


class Voter(Node):
    votes: int = 0

    @action(when=lambda self: self.votes == 0)
    def vote(self, host: Host) -> None:
        self.votes = VOTES


def election() -> World:
    return World.of(Candidate("n1"), Voter("n2", votes=VOTES - 1))


@always(election)
def nobody_leads(world: World) -> bool:
    return not world["n1"].leads


@always(election)
def few_votes(world: World) -> bool:
    return world["n2"].votes < 3


def test_a_class_attribute_that_changed_counts(monkeypatch: pytest.MonkeyPatch) -> None:
    assert check(nobody_leads).holds
    monkeypatch.setattr(Candidate, "quorum", 1)
    verdict = check(nobody_leads)
    assert str(shrink(verdict)) == "Broken (in 1 step, shortest)"


def test_a_handler_that_changed_counts(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Candidate, "quorum", 1)
    assert check(nobody_leads).broken
    monkeypatch.setattr(Candidate, "lead", lambda self, host: None)
    assert check(nobody_leads).holds


def test_a_global_that_changed_counts_for_handlers_and_scenarios(monkeypatch: Any) -> None:
    assert check(few_votes).holds
    monkeypatch.setitem(globals(), "VOTES", 4)
    assert check(few_votes).broken


def test_an_existing_world_steps_with_the_current_code(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    made = election()
    prop = always(lambda: made)(lambda world: not world["n1"].leads)
    assert check(prop).holds
    monkeypatch.setattr(Candidate, "quorum", 1)
    assert check(prop).broken
