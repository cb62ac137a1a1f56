"""Chooses the steps and fields of a counterexample that a reader should see first.

The last changes of the values that the property reads are folded last, and in a run of programs the
steps that lead up to each fault. A run of nodes never folds the last changes of what accessors
read, nor the steps of `kept_steps.py`. A message that the explanation names also keeps its values.
`cluster_steps.py` has the rules for a simulated cluster of programs, and `polls.py` for polls.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Hashable, Sequence
from itertools import chain, zip_longest
from typing import NamedTuple

from happysim.model.choice import Choice, Kind
from happysim.model.program_step import ProgramStep, StepKind
from happysim.search.schedule import Run
from happysim.spec.property import Property
from happysim.trace.needs import Explanation
from happysim.trace.render.accessor_edits import accessor_edits
from happysim.trace.render.cluster_steps import Cluster, cluster_of
from happysim.trace.render.dependencies import dependencies_of
from happysim.trace.render.folding import repetitions
from happysim.trace.render.kept_steps import effects_of, kept_steps
from happysim.trace.render.polls import is_fault, shape_of
from happysim.trace.render.program_steps import steps_of
from happysim.trace.render.timed_facts import facts_of, senders_of
from happysim.trace.render.values_read import changes_read

# Of a longer run of programs, only so many steps are ranked, and so many faults.
_PROGRAM_STEPS_MAX, _PROGRAM_FAULTS_MAX = 200, 10
# So many changes of what the property reads, actions and faults are folded last.
_CHANGES_KEPT, _ACTIONS_KEPT, _FAULTS_KEPT = 10, 5, 10
# So many of the last changes of what accessors read from nodes are never folded.
_ACCESSED_KEPT = 20
# In a cluster of programs, so many changes come before its messages.
_CLUSTER_CHANGES_KEPT = 20
# The event of such a step does not say what happens in it.
_ALL_ALIKE = (StepKind.THREAD, StepKind.CONTINUE)


class Outline(NamedTuple):
    """What matters in a run. Steps are numbered from 1.

    Attributes:
        ranked: Steps that the violation depends on, the most important first.
        routine: Steps that only pass the time or carry a message, such as heartbeats and polls.
        fields: The paths that the property reads in any node, such as `term` or `impl.log`.
        kept: How many of the first of `ranked` are never folded.
    """

    ranked: list[int]
    routine: Collection[int]
    fields: Collection[str]
    kept: int = 0


def outline_of(
    run: Run, prop: Property, dead: int | None = None, explanation: Explanation | None = None
) -> Outline:
    """Rank the steps of `run`, a counterexample to `prop` or a witness of it.

    If `run` was continued after its violation, `dead` is the number of its original steps.
    Without an `explanation`, only its faults are known to matter.
    """
    if not run.schedule:
        return Outline([], (), ())
    is_stuck = prop.is_of_liveness or run.stall is not None
    if cluster := cluster_of(run):
        return _of_cluster(run, cluster)
    if run.world.tables.has_programs and (is_stuck or not facts_of(run)):
        return _of_programs(run)
    end = len(run.schedule) if dead is None else dead
    explanation = explanation or Explanation()
    kept = kept_steps(run, explanation, is_stuck)
    ranked, routine, fields, changing = dependencies_of(run, prop, is_stuck, end, kept)
    if not is_stuck:
        changing += [number for number, each in changes_read(run, None).items() if each]
        ranked = _cause_first(run, ranked, changing, routine)
    accessed = sorted(accessor_edits(run), reverse=True)[:_ACCESSED_KEPT]
    kept = list(dict.fromkeys([*kept, *accessed]))
    first = [*kept, *effects_of(run, explanation)]
    return Outline([*dict.fromkeys([*first, *ranked])], routine - {*first}, fields, len(kept))


def _cause_first(
    run: Run, ranked: list[int], changing: Collection[int], routine: Collection[int]
) -> list[int]:
    """Move the last of the steps `changing`, and the last actions, to the front of `ranked`.

    An action comes with the first delivery of a message that it sent. Only the last step and the
    first faults stay ahead of them.
    """
    senders, actions = senders_of(run), []
    for number, choice in enumerate(run.schedule, 1):
        if choice.kind is Kind.ACT and number not in routine:
            actions.append([number, senders.index(number) + 1] if number in senders else [number])
    faults = [number for number in ranked[:_FAULTS_KEPT] if _is_fault(run.schedule[number - 1])]
    last = sorted({*changing}, reverse=True)[:_CHANGES_KEPT]
    kept = chain(ranked[:1], faults, last, *actions[::-1][:_ACTIONS_KEPT], ranked)
    return [*dict.fromkeys(kept)]


def _of_cluster(run: Run, cluster: Cluster) -> Outline:
    """Rank the last step, every fault, the changes of what is read, and then the news."""
    changing = [number for number in cluster.ranked if cluster.changes.get(number)]
    if changing:
        news = [number for number in cluster.ranked if number not in cluster.repeats]
        latest = sorted(changing, reverse=True)[:_CLUSTER_CHANGES_KEPT]
        others = [*latest, *_cause_first(run, news, (), ())]
    else:  # A property of the history reads no variable, so any may be the cause.
        others = _for_history(run, cluster)
    kept = dict.fromkeys([len(run.schedule), *reversed(cluster.faults)])
    if len(kept) > _FAULTS_KEPT:  # Many faults must not push out the last changes.
        kept |= dict.fromkeys(others[:_CHANGES_KEPT])
    ranked = list(dict.fromkeys([*kept, *others]))
    carrying = {n for n, step in cluster.steps.items() if step and step.kind is StepKind.TRANSPORT}
    return Outline(ranked, carrying - {*ranked}, (), len(kept))


def _for_history(run: Run, cluster: Cluster) -> list[int]:
    """Take turns among the causes of the last step, the stores, and the clients' calls and answers.

    Stores change an attribute or an item. They and the clients' steps come latest first.
    """
    latest, clients = sorted(cluster.ranked, reverse=True), run.world.script_calls
    edits = {number: each for number in latest if (each := cluster.edits.get(number))}
    stores = [n for n in edits if not edits[n][0].path.isidentifier()] or [*edits]
    steps = {number: run.schedule[number - 1] for number in latest}
    calls = [number for number, each in steps.items() if each.source in clients]
    answers = [number for number, each in steps.items() if each.source and each.node in clients]
    turns = zip_longest(cluster.ranked, stores[:_CHANGES_KEPT], calls, answers[:_ACTIONS_KEPT])
    return [*dict.fromkeys(filter(None, chain.from_iterable(turns)))]


def _is_fault(choice: Choice) -> bool:
    return choice.is_fault or choice.kind.is_timed


def _of_programs(run: Run) -> Outline:
    """Rank the last step, the faults, changes of what the property reads, and then the others.

    A program's state has no fields whose reads could be followed.
    """
    count, steps = len(run.schedule), [*steps_of(run)]
    cycles = repetitions([each and each[:4] for each in steps]) if all(steps) else ()
    routine = {number for each in cycles for number in each}
    faults = [number for number, step in enumerate(steps, 1) if is_fault(run, number, step)]
    faults = faults[:_PROGRAM_FAULTS_MAX]
    others = _nearest_first(steps, [*faults, count])
    others = [number for number in others if number not in routine][:_PROGRAM_STEPS_MAX]
    read = filter(changes_read(run, {*others}).get, sorted(others, reverse=True))
    ranked = dict.fromkeys([count, *faults, *read, *others])
    return Outline([*ranked], routine, ())


def _nearest_first(steps: Sequence[ProgramStep | None], anchors: Sequence[int]) -> list[int]:
    """Return the numbers of `steps`, by their distance to the next of `anchors`.

    A step that recurs counts at its first and its last occurrence. The others come last, and add no
    distance, so that a long wait does not push out the steps that have led to it.
    """
    alike: dict[Hashable, list[int]] = defaultdict(list)
    for number, step in enumerate(steps, 1):
        if step is not None and step.kind not in _ALL_ALIKE:
            alike[shape_of(step)].append(number)
    repeats = {number for numbers in alike.values() for number in numbers[1:-1]}
    distances: dict[int, tuple[bool, int]] = {}
    distance = 0
    for number in range(len(steps), 0, -1):
        if number in anchors:
            distance = 0
        elif number not in repeats:
            distance += 1
        distances[number] = number in repeats, distance
    return sorted(distances, key=distances.__getitem__)
