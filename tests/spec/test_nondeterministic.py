"""Objects that allow several results. `consistency/brute_force.py` compares random histories."""

from __future__ import annotations

from typing import Any

import pytest

from happysim import (
    History,
    Host,
    Node,
    NondeterministicObject,
    Read,
    Script,
    World,
    call,
    check,
    linearizable,
    linearize,
    on,
)
from happysim.spec.objects import ObjectError
from tests.spec.consistency.brute_force import Pool


def in_turn(*calls: Any) -> History:
    return History.timed(("a", asked, at, at, got) for at, (asked, got) in enumerate(calls))


def test_a_choice_that_no_result_shows_is_kept_open_until_one_does() -> None:
    start = (1, None), (2, None), ("lose", None)
    for item in (1, 2):
        assert linearize(in_turn(*start, ("take", item)), Pool()).order[-1].operation == "take"
    why = linearize(in_turn(*start, ("take", 3)), Pool()).explanation
    assert "a[3] 'take' -> 3: expected 1 or 2, got 3" in why


class Stamps(NondeterministicObject):
    """Each is larger than the last."""

    initial = 0

    def outcomes(self, state: int, operation: Any) -> Any:
        yield state + 1, state + 1

    def states_after(self, state: int, operation: Any, result: int) -> Any:
        return [result] if result > state else []


class Oracle(Node):
    step: int = 10
    last: int = 5

    @on(Read)
    def stamp(self, host: Host, sender: str, request: Read) -> None:
        self.last += self.step
        host.respond(self.last)


def asking() -> Any:
    yield call("oracle", Read())


def stamped(step: int) -> World:
    return World.of(Oracle("oracle", step=step), Script("a", asking), Script("b", asking))


def test_results_that_are_too_many_to_list_are_checked_in_a_search() -> None:
    assert check(linearizable(stamped, Stamps(), step=10)).holds
    assert "not linearizable" in str(check(linearizable(stamped, Stamps(), step=0)))


@pytest.mark.parametrize("given", [None, (0, 1), [(0, 1, 2)]])
def test_invalid_outcomes_are_rejected(given: Any) -> None:
    class Wrong(Pool):
        def outcomes(self, state: Any, operation: Any) -> Any:
            return given

    with pytest.raises(ObjectError, match=r"Wrong.outcomes\(\) gave .* `yield state, result`"):
        linearize(in_turn((1, None)), Wrong())


def test_a_model_with_hidden_state_is_rejected() -> None:
    class Counting(Pool):
        count = 0

        def outcomes(self, state: Any, operation: Any) -> Any:
            self.count += 1
            yield self.count, None

    with pytest.raises(ObjectError, match=r"Counting.outcomes\(\) .* when asked again"):
        linearize(in_turn((1, None)), Counting())
