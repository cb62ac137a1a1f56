"""Finds the steps of programs that only repeat others, such as polls, retries and heartbeats.

A fault, or a change of anything but a local variable, divides a run into stretches. If a step
recurs within one, with the same request and reply, only its first and last occurrences get a row.
The last one stays because the change that follows may act on its reply.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Hashable, Iterator, Mapping, Sequence
from itertools import groupby

from happysim.model.program_step import Activity, Executed, ProgramStep, StepKind
from happysim.search.schedule import Run
from happysim.trace.render.cluster_steps import EDITS_STEPS_MAX, cluster_of
from happysim.trace.render.program_captions import state_notes
from happysim.trace.render.program_steps import activities_of, programs_in, servers_in, steps_of
from happysim.trace.render.values_read import changes_read

# Fewer repeated steps than this are quicker to read than to look up.
_POLLS_MIN = 8
# The row that stands for folded steps must replace at least so many.
_ADJACENT_MIN = 3
# What differs from one poll to the next: a timestamp in a request, and the delay of a timer.
_TIMESTAMP = re.compile(r"\b\d{10,}(\.\d+)?\b")
_NUMBER = re.compile(r"\b\d[\d.]*")
_FAULTS = (
    StepKind.DROP,
    StepKind.DUPLICATE,
    StepKind.CANCEL,
    StepKind.CRASH,
    StepKind.RESTART,
    StepKind.PAUSE,
    StepKind.RESUME,
    StepKind.PARTITION,
    StepKind.HEAL,
)


def polls_of(run: Run) -> frozenset[int]:
    """Return the numbers of the steps of `run` that a folded diagram leaves out as repetitions."""
    if "polls" not in vars(run):  # A run is drawn many times.
        vars(run)["polls"] = _polls(run) if run.world.tables.has_programs else frozenset()
    return vars(run)["polls"]  # type: ignore[no-any-return]


def are_polls(run: Run, numbers: Sequence[int]) -> bool:
    """Return whether all that `run` would draw of the steps `numbers` are repetitions."""
    cluster = cluster_of(run)
    rows = [number for number in numbers if cluster is None or number in cluster.texts]
    repeats = cluster.repeats if cluster else ()
    return len(rows) > 1 and polls_of(run).union(repeats).issuperset(rows)


def shape_of(step: ProgramStep) -> Hashable:
    """Return what `step` has in common with its repetitions."""
    varying = _NUMBER if step.kind is StepKind.TIMER else _TIMESTAMP
    texts = [varying.sub("", text) for text in step.commands or [step.detail]]
    return step.kind, step.program, step.peer, step.reply, *texts


def is_fault(run: Run, number: int, step: ProgramStep | None) -> bool:
    """Return whether step `number` of `run`, a program's `step`, begins or ends a fault."""
    choice = run.schedule[number - 1]
    return choice.is_fault or choice.kind.is_timed or (step is not None and step.kind in _FAULTS)


def _polls(run: Run) -> frozenset[int]:
    steps = dict(enumerate(steps_of(run), 1))
    cluster = cluster_of(run)
    # The last step and those of a cycle are always drawn.
    end = len(steps) - (run.cycle or 1)
    rows = [number for number in (cluster.texts if cluster else steps) if number <= end]
    shapes: dict[int, Hashable] = {}
    for number in rows:
        step = steps[number]
        if step is not None and cluster is None:
            shapes[number] = shape_of(step)
        elif step is not None and cluster is not None and number not in cluster.late:
            shapes[number] = shape_of(step._replace(detail=cluster.texts[number]))
    if len(shapes) - len({*shapes.values()}) < _POLLS_MIN:
        return frozenset()

    has_edits = cluster.has_edits if cluster else len(steps) <= EDITS_STEPS_MAX
    if has_edits:
        activities, _ = activities_of(run, None)
    elif cluster is not None:  # Its rows show no variables, so equal ones would say nothing new.
        activities = dict.fromkeys(steps, Activity())
    else:
        return frozenset()
    # Between processes, the objects of libraries are mostly connections.
    shares_memory = cluster is None and not servers_in(run.worlds[0])
    for number in shapes.keys() & activities.keys():
        shapes[number] = shapes[number], *_work_in(activities[number], shares_memory)
    repeated = {
        number
        for stretch in _stretches(run, steps, activities)
        for number in _middle_occurrences(stretch, shapes)
    }
    gaps = ([*gap] for is_repeated, gap in groupby(rows, repeated.__contains__) if is_repeated)
    polls = frozenset(number for gap in gaps if len(gap) >= _ADJACENT_MIN for number in gap)
    return polls if len(polls) >= _POLLS_MIN else frozenset()


def _work_in(activity: Activity, shares_memory: bool) -> Iterator[Hashable]:
    """Yield what distinguishes steps with one event: where their code stops, and its effects.

    If a run `shares_memory`, its race may be inside a library.
    """
    for part in activity.slices:
        if shares_memory:
            yield part.site, part.ending, part.library_edits
        elif part.site.own is not None:
            yield part.site.own, part.ending
        yield from (effect for effect in part.effects if type(effect) is Executed)


def _stretches(
    run: Run, steps: Mapping[int, ProgramStep | None], activities: Mapping[int, Activity]
) -> Iterator[list[int]]:
    """Yield the numbers of each series of `steps` without a fault or a known change."""
    cluster = cluster_of(run)
    read = cluster.changes if cluster else changes_read(run, None)
    programs = programs_in(run.worlds[0])
    stretch: list[int] = []
    for number in range(1, len(run.schedule)):
        step = steps[number]
        if (
            step is None
            or number not in activities
            or is_fault(run, number, step)
            or read.get(number)
            or _changes_shared_data(activities[number])
            or any(state_notes(step, run.worlds[number - 1], run.worlds[number], programs))
        ):
            yield stretch
            stretch = []
        else:
            stretch.append(number)
    yield stretch


def _changes_shared_data(activity: Activity) -> bool:
    """Return whether a step's `activity` changes data of the user's other than local variables."""
    return any(edit not in part.local_edits for part in activity.slices for edit in part.edits)


def _middle_occurrences(stretch: Sequence[int], shapes: Mapping[int, Hashable]) -> Iterator[int]:
    alike: dict[Hashable, list[int]] = defaultdict(list)
    for number in stretch:
        if number in shapes:
            alike[shapes[number]].append(number)
    for numbers in alike.values():
        yield from numbers[1:-1]
