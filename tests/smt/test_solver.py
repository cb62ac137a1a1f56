"""The z3 wrapper: a missing solver or an exhausted limit gives `Unknown`, never a proof."""

from __future__ import annotations

import sys
from collections.abc import Callable
from functools import wraps
from itertools import pairwise
from types import ModuleType
from typing import Any
from unittest.mock import Mock

import pytest

from happysim import Holds, Property, Unknown, World, check, smt
from happysim.model.timing import Timing
from happysim.sandbox.signals import ctrl_c_noted
from happysim.smt.induction import induction
from happysim.smt.margin import margin
from happysim.smt.realise import Undecided, realise_schedule
from happysim.smt.solver import Effort, SolverMissingError, load_z3
from properties.lock import single_server as lock
from properties.lock.bugs.leases import one_client_believes_to_have_the_lock
from properties.lock.bugs.single_server import TrustsStaleWriters

FENCED = lock.the_store_is_written_in_order_of_tokens.over(lock.two_workers)


def two_tokens(world: World) -> bool:
    return world["lock"].token <= 2


def without_interrupt(test: Callable[..., None]) -> Callable[..., None]:
    """Turn a `KeyboardInterrupt` in `test` into a failure, so that it does not abort pytest."""

    @wraps(test)
    def made(*args: Any, **kwargs: Any) -> None:
        try:
            with ctrl_c_noted():
                test(*args, **kwargs)
        except KeyboardInterrupt:
            pytest.fail("it ends as if by hand")

    return made


def old_z3() -> ModuleType:
    module = ModuleType("z3")
    module.get_version = lambda: (4, 8, 17, 0)  # type: ignore[attr-defined]
    return module


@pytest.mark.parametrize(
    ("module", "reason"),
    [
        (None, r"z3 cannot be loaded \(.*\); install the package z3-solver"),
        (old_z3(), "z3 4.8 is too old; install z3-solver 4.12 or newer"),
    ],
    ids=["missing", "too old"],
)
def test_a_missing_or_old_z3_gives_unknown(
    module: ModuleType | None, reason: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """This includes properties that z3 would prove or refute."""
    monkeypatch.setitem(sys.modules, "z3", module)
    with pytest.raises(SolverMissingError, match=reason):
        load_z3()
    broken = FENCED.over(lock.two_workers, store=TrustsStaleWriters)
    for prop, by in ((FENCED, smt()), (broken, smt()), (FENCED, induction())):
        verdict = check(prop, by=by)
        assert isinstance(verdict, Unknown)
        assert verdict.reason.startswith("z3 ")
    assert isinstance(realise_schedule(lock.two_workers(), [], Timing()), Undecided)
    assert "unknown (z3 " in str(margin(one_client_believes_to_have_the_lock, "drift"))


# -- limits --------------------------------------------------------------------------------------


def pigeons(count: int) -> Any:
    """Return a solver for the pigeonhole principle with `count` pigeons, which is hard for z3."""
    z3 = load_z3()
    solver = z3.SimpleSolver()
    sits = [[z3.Bool(f"{one} in {hole}") for hole in range(count - 1)] for one in range(count)]
    solver.add(*map(z3.Or, sits))
    solver.add(*(z3.AtMost(*each, 1) for each in zip(*sits, strict=True)))
    return solver


@without_interrupt
def test_an_exhausted_effort_is_reported() -> None:
    assert Effort(10_000_000).check(pigeons(4), 60) is False
    effort = Effort(100_000)
    assert effort.check(pigeons(9), 600) == "the effort limit was reached"
    assert effort.left == 0
    assert effort.check(pigeons(2), 600) == "the effort limit was reached"


@without_interrupt
def test_effort_decreases_by_the_work_done() -> None:
    effort = Effort(10_000_000)
    left = [10_000_000]
    for count in (3, 4, 5, 6):
        assert effort.check(pigeons(count), 60) is False
        assert effort.left is not None
        left.append(effort.left)
    spent = [before - after for before, after in pairwise(left)]
    assert spent[0] > 0
    assert spent == sorted(spent)


@without_interrupt
def test_a_limit_does_not_carry_over_to_the_next_query() -> None:
    solver = pigeons(6)
    assert Effort(1).check(solver, 60) == "the effort limit was reached"
    assert Effort().check(solver, 60) is False


@without_interrupt
def test_a_portion_is_charged_to_the_whole_budget() -> None:
    whole = Effort(10_000_000)
    for most in (10_000_000, 50_000_000):
        portion = whole.portion(most)
        before = whole.left
        assert portion.left == min(most, before or 0)
        assert portion.check(pigeons(5), 60) is False
        assert before is not None
        assert whole.left is not None
        assert whole.left < before
        assert whole.left == portion.left
    small = whole.portion(1_000)
    assert small.check(pigeons(9), 60) == "the effort limit was reached"
    assert not whole.is_spent
    assert Effort().portion(1_000).check(pigeons(9), 60) == "the effort limit was reached"


@pytest.mark.slow
@without_interrupt
def test_a_timeout_is_not_treated_as_an_interrupt() -> None:
    """z3 may call both "canceled"."""
    assert Effort().check(pigeons(12), 0.2) == "the time ran out"
    assert Effort().check(pigeons(4), 0) == "the time ran out"


class Cancelled:
    """A solver that was stopped from the keyboard."""

    def set(self, *_: Any) -> None: ...

    def check(self, *_: Any) -> str:
        return "unknown"

    def reason_unknown(self) -> str:
        return "canceled"

    def statistics(self) -> Cancelled:
        return self

    def get_key_value(self, _: str) -> int:
        return 0


@without_interrupt
def test_a_cancelled_query_is_an_interrupt(monkeypatch: pytest.MonkeyPatch) -> None:
    for effort in (Effort(), Effort(1_000), Effort().portion(1_000)):
        with pytest.raises(KeyboardInterrupt):
            effort.check(Cancelled(), 60)

    def cancelled(self: Effort, solver: Any, seconds: float, *_: Any) -> Any:
        return original(self, Cancelled(), seconds)

    original = Effort.check
    monkeypatch.setattr(Effort, "check", cancelled)
    verdict = check(
        FENCED.over(lock.two_workers, store=TrustsStaleWriters), by=smt(), within=two_tokens
    )
    assert verdict == Unknown(verdict.of, reason="interrupted", notes=verdict.notes)


@pytest.mark.slow
@pytest.mark.parametrize("prop", [FENCED.over(lock.two_workers, store=TrustsStaleWriters)])
@without_interrupt
def test_too_little_effort_gives_unknown_and_enough_gives_a_verdict(prop: Property) -> None:
    little = [str(check(prop, by=smt(effort=2_000), within=two_tokens)) for _ in range(2)]
    assert little == ["Unknown (the effort limit was reached)"] * 2
    enough = check(prop, by=smt(effort=50_000_000), within=two_tokens)
    assert enough.broken
    assert str(enough) == str(check(prop, by=smt(), within=two_tokens))


@pytest.mark.slow
@without_interrupt
def test_a_proof_without_a_solver_query_takes_no_effort() -> None:
    assert isinstance(check(FENCED, by=smt(effort=1)), Holds)


def test_the_solver_gets_no_less_time_than_is_left() -> None:
    """A query that z3 cancels early would be taken for Ctrl-C."""
    solver = Mock(**{"check.return_value": "sat"})
    Effort().check(solver, 0.00299)
    solver.set.assert_any_call("timeout", 3)
