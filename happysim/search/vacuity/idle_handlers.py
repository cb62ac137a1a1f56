"""Finds actions that are never enabled, timers that are never set, and idle nodes."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from happysim.model.node import Node
from happysim.model.note import Note, doubt, vacuous
from happysim.sandbox.cpython import names_in, nested_code
from happysim.sandbox.reachable_code import ReachableCode
from happysim.search.vacuity.sources import ignores_arguments, is_users
from happysim.search.vacuity.unheard_broadcasts import unheard_handlers
from happysim.spec.coverage.goals import home_of_handler
from happysim.spec.declarations.records import outer_values
from happysim.spec.report import Report
from happysim.worlds.world import World


class Idle(NamedTuple):
    """Handlers that never ran.

    Attributes:
        owner: The most general class that has them all.
        handlers: Their keys in `Report.handlers`.
        note: The doubt, for the case that no other scenario runs them.
    """

    owner: type
    handlers: tuple[str, ...]
    note: Note


def idle_handlers(report: Report, classes: Iterable[type[Node]]) -> Iterator[Idle]:
    """Yield the handlers of `classes` that never ran in the complete `report`, if that is odd.

    A single message handler that never runs is ordinary, and is left to `--coverage`. So is the
    handler of a timer that some code sets.
    """
    for kind in classes:
        declared = kind.happysim_handlers
        for name, action in declared.actions.items():
            # `when=lambda self: False` switches an action off.
            is_off = is_users(action.when) and ignores_arguments(action.when)
            if not is_off and (titles := _idle_titles(report, kind, [name])):
                lack = vacuous(f"the action {titles[0]} was never enabled")
                note = doubt(lack, "correct its when=", waiver=f"unused:{titles[0]}")
                yield Idle(_owner(kind, [name]), titles, note)
        for timer, name in declared.timers.items():
            if (titles := _idle_titles(report, kind, [name])) and not _may_set(kind, timer):
                lack = vacuous(f"the timer {timer!r} of {titles[0]} is never set")
                note = doubt(lack, f"call host.set_timer({timer!r})", waiver=f"unused:{titles[0]}")
                yield Idle(_owner(kind, [name]), titles, note)
        is_passive = kind.on_start is Node.on_start and not (declared.actions or declared.timers)
        names = [*declared.messages.values()]
        if is_passive and report.steps and (titles := _idle_titles(report, kind, names)):
            lack = vacuous(f"no {kind.__name__} ever received a message")
            note = doubt(lack, "send it one, or leave it out", waiver=f"unused:{kind.__name__}")
            yield Idle(_owner(kind, names), titles, note)


def idle_receivers(report: Report, start: World) -> Iterator[Idle]:
    """Yield the handlers that never ran in the complete `report`, and that a broadcast misses."""
    for kind, name, _, note in unheard_handlers(start):
        if titles := _idle_titles(report, kind, [name]):
            yield Idle(_owner(kind, [name]), titles, note)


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


def _idle_titles(report: Report, kind: type[Node], names: Sequence[str]) -> tuple[str, ...]:
    """Return the titles of the handlers `names` of `kind`, or none if one of them may have run."""
    titles = tuple(home_of_handler(kind, name)[0] for name in names)
    return titles if all(report.handlers.get(title) is False for title in titles) else ()


def _owner(kind: type[Node], names: Sequence[str]) -> type:
    return [base for base in kind.__mro__ if all(hasattr(base, name) for name in names)][-1]
