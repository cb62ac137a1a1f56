"""Runs a handler a second time to detect nondeterminism, and explains how two runs differ."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator

from happysim.content.describe import describe
from happysim.content.freeze import freeze
from happysim.content.snapshots.global_objects import learn_registries
from happysim.content.snapshots.snapshot import Snapshot, are_equal_but_for_copying, differences
from happysim.content.snapshots.tree import constants_in
from happysim.errors import DeterminismError
from happysim.model.node import Node, own_fields
from happysim.model.program_node import is_program
from happysim.sandbox.determinism import run_shifted
from happysim.step.handler_result import HandlerResult
from happysim.step.local_step import (
    ADVICE,
    DISABLED,
    Outcome,
)
from happysim.step.node_setup import NodeSetup

_ADOPTED_ADVICE = (
    "a handler and its adopted objects may depend only on their own state and the message, not on "
    "a global, a class attribute, id() or the hash() of a string; keep such a value in an "
    "attribute of the object, or draw it with `random`"
)


def confirmed(
    process: NodeSetup, name: str, run: HandlerResult, run_again: Callable[[], HandlerResult]
) -> HandlerResult:
    """Return the result `run` of the handler `name`, or a better one from `run_again`.

    Raises `DeterminismError` if two runs have different outcomes.
    """
    if is_program(process.kind):  # A program's steps are cached, and have their own audit.
        return run
    # Under `run_shifted`, `id` and the hashes of strings give other results.
    again = run_shifted(run_again).outcome
    if again == run.outcome:
        return run
    if are_equal_but_for_copying(run.outcome, again):
        # Each run may have put a new object into a global, where it was taken for a constant.
        learn_registries(run_again)
        run = run_again()
        again = run_shifted(run_again).outcome
    if again != run.outcome:
        where = process._where(name)
        raise DeterminismError(describe_difference(where, process.kind, run.outcome, again))
    return run


def describe_difference(handler: str, kind: type[Node], first: Outcome, second: Outcome) -> str:
    """Return the error message for two identical runs of `handler` with different outcomes."""
    where = f"{handler} is not deterministic"
    advice = _ADOPTED_ADVICE if kind.happysim_adopts else ADVICE
    if first is DISABLED or second is DISABLED:
        return f"{where}: it was enabled in only one of two identical runs; {advice}"
    if first.raised or second.raised:
        raised = first.raised or second.raised
        return f"{where}: {raised} in only one of two identical runs; {advice}"
    if remade := _remade_class(first, second):
        return (
            f"{handler} makes a new class `{remade.__name__}` inside a function each time that it "
            "runs, so equal states would differ. Define that class once, at the top of its module"
        )
    for field, one, two in zip(
        kind.happysim_fields, first.state.fields, second.state.fields, strict=True
    ):
        if one != two and field not in own_fields(kind):
            what = _difference_in_waits(kind, first, second)
            return f"{where}: {what} in two identical runs; {advice}"
        if one != two:
            path, was, now = differences(field, one, two)[0]
            same = next((at for at, each in enumerate(was) if each != now[at : at + 1]), len(was))
            cut = same - 30 if same > 50 else 0
            shown = " and ".join(f"{'...' if cut else ''}{each[cut:]:.60}" for each in (was, now))
            part = _innermost_object(was[:same]) if cut else ""
            place = f"`{part}` in field `{path}`" if part else f"field `{path}`"
            return f"{where}: {place} became {shown} in two identical runs; {advice}"
    timers = (first.state, first.delays) != (second.state, second.delays)
    part = "its timers" if timers else "the messages it sent"
    if first._replace(progress=None) == second._replace(progress=None):
        part = "the data it synced"
    return f"{where}: {part} differed in two identical runs; {advice}"


def _innermost_object(text: str) -> str:
    """Return the last object that the start of a value's `text` leaves open: `prng=Random(...)`."""
    opened: list[str] = []
    for bracket in re.finditer(r"(?:(?:\w+=)?\w+)?\(|\)", text):
        if bracket[0] != ")":
            opened.append(bracket[0])
        elif opened:
            opened.pop()
    named = [start for start in opened if start != "("]
    return f"{named[-1]}...)" if named else ""


def _remade_class(first: Outcome, second: Outcome) -> type | None:
    """Return a class in `first` for which `second` has another of the same name, if any."""
    others = list(_classes_in(second))
    names = {(other.__module__, other.__qualname__) for other in others}
    for kind in _classes_in(first):
        if kind not in others and (kind.__module__, kind.__qualname__) in names:
            return kind
    return None


def _classes_in(value: object) -> Iterator[type]:
    if isinstance(value, type):
        yield value
    elif isinstance(value, tuple | Snapshot):
        for part in value if isinstance(value, tuple) else constants_in(value.tree):
            yield from _classes_in(part)


def _difference_in_waits(kind: type[Node], first: Outcome, second: Outcome) -> str:
    """Name a local that differs between two outcomes of a node whose handlers wait."""
    from happysim.model.waiting.waiters import waiters_of  # noqa: PLC0415 - few models need it

    def locals_in(outcome: Outcome) -> dict[str, str]:
        fields = dict(zip(kind.happysim_fields, outcome.state.fields, strict=True))
        places = (place for waiter in waiters_of(kind, fields) for place in waiter.places)
        return {
            f"`{name}` in {place.method}": describe(freeze(value))
            for place in places
            for name, value in place.locals.items()
        }

    others = locals_in(second)
    for local, text in locals_in(first).items():
        if others.get(local, text) != text:
            return f"{local} became {text:.60} and {others[local]:.60}"
    return "its handlers went on to wait for different things"
