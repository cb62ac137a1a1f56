"""An external node's sends to different nodes may come in any order."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from happysim import always, bfs, check
from happysim.external.json_lines import Reply
from happysim.front.cli import main
from tests.external.support import b_hears_if_c_does, heralds

TO_A = {"dest": "a", "body": 1}
TO_B = {"dest": "b", "body": 1}


@pytest.mark.parametrize(
    ("effects", "commute"),
    [
        ((TO_A, TO_B), True),
        ((TO_A, {"disconnect": "b"}), True),
        ((TO_A, {"dest": "a", "body": True}), False),
        ((TO_A, {"disconnect": "a"}), False),
        ((TO_A, {"disk": 1}, TO_B), False),
        (({"disk": 1}, {"disk": 2}), False),
    ],
)
def test_only_effects_on_different_links_commute(effects: Any, commute: bool) -> None:
    done = {"done": True}
    assert Reply(b"", effects, done).is_like(Reply(b"", effects[::-1], done)) is commute


@pytest.mark.slow
def test_a_random_order_passes_the_audit() -> None:
    assert check(always(heralds, order="random")(lambda world: True), by=bfs()).holds


@pytest.mark.slow
@pytest.mark.parametrize("order", ["sorted", "reversed", "random"])
def test_a_crash_numbers_the_sends_by_their_receivers(order: str) -> None:
    verdict = check(b_hears_if_c_does.over(heralds, order=order), by=bfs())
    assert verdict.schedule[0].crashing == "at return without send 1, 2, 4"


@pytest.mark.slow
def test_an_earlier_trace_numbers_them_as_printed(capsys: pytest.CaptureFixture[str]) -> None:
    # It is not named .trace, because pytest would collect it as a failing test.
    assert main(["replay", str(Path(__file__).with_name("printed_order.txt"))]) == 1
    assert "as recorded" in capsys.readouterr().out
