"""Vacuity detection: a witness is a state that must be reachable for an invariant to be tested."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Mapping, Sequence
from typing import Any, NamedTuple

from happysim.content.plain_text import count_of
from happysim.sandbox.function_marks import FunctionMark
from happysim.spec.judging.sort import Sort
from happysim.worlds.world import World


class Witness(NamedTuple):
    """A vacuity check: if no reachable state satisfies `holds`, a search reports `lack`.

    `holds` must also be true in or before each state that violates its invariant, because a search
    ends only when both are decided.

    Attributes:
        holds: A predicate on states.
        lack: What never happened if no state satisfies it.
        is_inferred: True if the property did not declare it. It is then reported only after a
            complete search, or after all the runs of a sample.
        only_if: If set, the lack is reported only if some state satisfies this predicate. Like
            `holds`, it must be true where the invariant is violated.
        name: If set, a suite requires this evidence, and counts it under that name.
        is_optional: True if another scenario of the suite may supply that evidence instead. Its
            lack is then a hint, and the scenario gets no more work for it.
    """

    holds: Callable[[World], bool]
    lack: str
    is_inferred: bool = False
    only_if: Callable[[World], bool] | None = None
    name: str = ""
    is_optional: bool = False


class Contest(NamedTuple):
    """A further witness of an invariant: that some prize, such as a lock, has a second winner.

    A correct design may never have one, so no search looks for it. But if runs show one, a bound
    without it says little about the invariant.

    Attributes:
        winners: Returns the pairs of a prize and its winner in a state.
        lack: What never happened if no prize has a second winner.
        is_in_one_run: Whether one state can show both. If not, a bound needs both in some runs, and
            also one run in which two nodes compete; see `search/vacuity/rivalries.py`.
        is_won_in_turns: Whether the winners are nodes, of which one after another can win in a run.
    """

    winners: Callable[[World], Sequence[tuple[Hashable, Hashable]]]
    lack: str
    is_in_one_run: bool = False
    is_won_in_turns: bool = False


class Missing(NamedTuple):
    """The `Note.detail` of a note that the required evidence `name` is missing."""

    name: str


class DefaultWork(int):
    """A limit on runs or states that a suite has set. It is exceeded if evidence is missing."""


# On the function of a property: the witnesses that it declares.
WITNESSES: FunctionMark[tuple[Witness, ...]] = FunctionMark("happysim_witnesses", default=())
CONTEST: FunctionMark[Contest | None] = FunctionMark("happysim_contest", default=None)
# On the function of a hidden property that looks for a witness; see the functions below.
IS_COMPANION: FunctionMark[bool] = FunctionMark("happysim_is_companion", default=False)
SOUGHT: FunctionMark[Witness | None] = FunctionMark("happysim_sought", default=None)
IS_REQUIRED: FunctionMark[bool] = FunctionMark("happysim_is_required", default=False)
# On the function of a suite's scenario: the names of the scenarios of each invariant.
PEERS: FunctionMark[Mapping[str, set[str]]] = FunctionMark("happysim_peers", default={})
# Likewise: the names of its evidence, one of which a pass of a liveness property requires.
WORK: FunctionMark[Sequence[str]] = FunctionMark("happysim_work", default=())


def witnesses_of(function: object) -> tuple[Witness, ...]:
    """Return the witnesses that the function of a property has declared."""
    return WITNESSES.of(function)


def is_companion(prop: Any) -> bool:
    """Return whether `prop` is the hidden `reachable` property that looks for a witness."""
    return IS_COMPANION.of(prop.function)


def expects_run(prop: Any) -> bool:
    """Return whether a search should find a run that reaches or violates `prop`."""
    return prop.sort is Sort.REACHABLE or prop.must_break or is_companion(prop)


def witness_of(companion: Any) -> Witness:
    """Return the witness that the hidden property `companion` looks for."""
    witness = SOUGHT.of(companion.function)
    assert witness is not None
    return witness


def is_required(prop: Any) -> bool:
    """Return whether `prop` looks for a witness without which a sample is inconclusive."""
    return IS_REQUIRED.of(prop.function)


def in_runs(runs: int) -> str:
    """Return a suffix such as " in 3 runs", for a note that is based on `runs` random runs."""
    return f" in {count_of(runs, 'run')}"
