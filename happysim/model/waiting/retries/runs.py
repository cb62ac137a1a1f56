"""A *run* is a task with the parts of its `gather`. These functions take stored tasks."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from happysim.model.waiting.tasks import Gathering, Locking, Origin, Part, Ready, Task

Run = tuple[Task, ...]


class Await(NamedTuple):
    """A frame with only its Boolean locals, which often say whether its run was the first."""

    routine: int
    label: int
    flags: tuple[bool, ...]


class Place(NamedTuple):
    """Where a run of the node class `kind` is: its `awaits`, and the classes of its `waits`."""

    kind: type
    awaits: tuple[Await, ...]
    waits: tuple[type, ...]


def runs_in(tasks: Sequence[Task]) -> list[Run]:
    """Return the runs that `tasks` form. In each, a task comes before its parts."""
    return [tuple(_with_parts(task, tasks)) for task in tasks if type(task.origin) is not Part]


def _with_parts(task: Task, tasks: Sequence[Task]) -> Iterator[Task]:
    yield task
    if type(task.wait) is Gathering:
        parts = {
            part.origin.position: part
            for part in tasks
            if type(part.origin) is Part and part.origin.number == task.wait.number
        }
        for position in sorted(parts):
            yield from _with_parts(parts[position], tasks)


def place_of(run: Run, kind: type) -> Place:
    """Return the place of `run` in a node of the class `kind`."""
    awaits = []
    for task in run:
        for routine, label, saved in task.frames:
            flags = tuple([value for value in saved if type(value) is bool])
            awaits.append(Await(routine, label, flags))
    return Place(kind, tuple(awaits), tuple([type(task.wait) for task in run]))


def must_stay(run: Run) -> bool:
    """Return whether other tasks or a guard can see `run`, so that it must stay in its node."""
    origin = run[0].origin
    is_action = type(origin) is Origin and origin.action is not None
    return is_action or any(task.locks or task.is_packed for task in run)


def renumbered(run: Run, first: int) -> Run:
    """Return `run` with its gathers numbered from `first`."""
    gathers = [task.wait.number for task in run if type(task.wait) is Gathering]
    if not gathers:
        return run
    numbers = {old: new for new, old in enumerate(gathers, first)}
    tasks = []
    for task in run:
        wait = task.wait
        origin = task.origin
        if type(wait) is Gathering:
            wait = wait._replace(number=numbers[wait.number])
        if type(origin) is Part:
            origin = origin._replace(number=numbers[origin.number])
        tasks.append(task._replace(wait=wait, origin=origin))
    return tuple(tasks)


def alone(run: Run) -> Run:
    """Return `run` without all that depends on the other tasks of its node."""
    tasks = []
    for task in renumbered(run, 0):
        wait = task.wait
        if type(wait) is Locking:
            wait = wait._replace(place=0)
        if type(wait) is Ready:
            wait = wait._replace(turn=0)
        if getattr(wait, "wake", None) is not None:
            wait = wait._replace(wake=None)  # type: ignore[union-attr, call-arg]
        tasks.append(task._replace(wait=wait))
    return tuple(tasks)
