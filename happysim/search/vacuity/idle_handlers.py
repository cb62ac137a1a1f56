"""Warns of actions that were never enabled, timers that are never set, and idle nodes."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from happysim.model.node import Node
from happysim.model.note import Note, vacuous
from happysim.sandbox.cpython import names_in, nested_code
from happysim.sandbox.reachable_code import ReachableCode
from happysim.search.vacuity.sources import ignores_arguments, is_users
from happysim.spec.coverage.goals import home_of_handler
from happysim.spec.declarations.records import outer_values
from happysim.spec.report import Report


class Idle(NamedTuple):
    """The handlers that a warning reports as never run. It is that warning's `Note.detail`.

    Attributes:
        handlers: The keys of `Report.handlers` that never ran.
        owner: The most general class that has them all.
    """

    handlers: tuple[str, ...]
    owner: type


def idle_handlers(report: Report, classes: Iterable[type[Node]], scope: str) -> Iterator[Note]:
    """Yield a warning for each handler of `classes` that never ran in `report`, if that is odd.

    `scope` is text that qualifies "never", such as " within the state constraint". A single message
    handler that never runs is ordinary, and is left to `--coverage`. So is the handler of a timer
    that some code sets.
    """
    for kind in classes:
        declared = kind.happysim_handlers
        for name, action in declared.actions.items():
            # `when=lambda self: False` switches an inherited action off.
            is_inherited = sum(name in vars(base) for base in kind.__mro__) > 1
            is_off = is_inherited and is_users(action.when) and ignores_arguments(action.when)
            if not is_off and (idle := _idle(report, kind, [name])):
                yield _note(f"the action {idle.handlers[0]} was never enabled", scope, idle)
        if not report.complete:
            continue
        for timer, name in declared.timers.items():
            if (idle := _idle(report, kind, [name])) and not _may_set(kind, timer):
                yield _note(f"the timer {timer!r} of {idle.handlers[0]} is never set", "", idle)
        is_passive = kind.on_start is Node.on_start and not (declared.actions or declared.timers)
        if (
            is_passive
            and report.steps
            and (idle := _idle(report, kind, [*declared.messages.values()]))
        ):
            yield _note(f"no {kind.__name__} ever received a message", scope, idle)


def _may_set(kind: type[Node], timer: str) -> bool:
    """Return whether the code of the node class `kind` uses `set_timer` and the string `timer`."""
    members = [each for base in kind.__mro__ for each in vars(base).values()]
    functions = ReachableCode(members).functions
    if not any("set_timer" in names_in(each.__code__) for each in functions):
        return False
    known = [*members]
    for function in functions:
        known += outer_values(function).values()
        known += (each for code in nested_code(function.__code__) for each in code.co_consts)
    return any(isinstance(each, str) and each == timer for each in known)


def _idle(report: Report, kind: type[Node], names: Sequence[str]) -> Idle | None:
    titles = tuple(home_of_handler(kind, name)[0] for name in names)
    is_idle = titles and all(report.handlers.get(each) is False for each in titles)
    owners = [base for base in kind.__mro__ if all(hasattr(base, name) for name in names)]
    return Idle(titles, owners[-1]) if is_idle else None


def _note(said: str, scope: str, idle: Idle) -> Note:
    return vacuous(said + scope, said, detail=idle)
