"""Converts a solver's model to a schedule, and validates it by replay.

The model's steps, sorted by time, form a schedule, which is only trusted after the real handlers
have executed it. If a message is received more often than it was sent, the network must duplicate
it within its budget. Otherwise the model is spurious, and the message is reported so that the
formula can count its copies.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass

from happysim.errors import ScheduleError
from happysim.model.choice import Choice, Kind
from happysim.search.schedule import Run, follow_under
from happysim.smt.local.closure import Closure
from happysim.smt.local.reduction import ReducedClosure
from happysim.smt.runs.encoding import ModelStep
from happysim.spec.property import Property
from happysim.spec.run_rules import UNTIMED


@dataclass(frozen=True)
class SpuriousModel:
    """A z3 model that is not a real run.

    `missing_copies` has the numbers of any messages that it receives more often than they are sent.
    """

    missing_copies: tuple[int, ...] = ()


def lifted(reduced: ReducedClosure, steps: Sequence[ModelStep]) -> list[ModelStep]:
    """Map `steps` of the `reduced` graphs to the corresponding steps of the full graphs."""
    at = [0] * len(reduced.classes)
    made = []
    for step in steps:
        full = reduced.lift(step.slot, at[step.slot], step.edge)
        at[step.slot] = full.target
        made.append(step._replace(edge=full))
    return made


def is_walk(reduced: ReducedClosure, steps: Sequence[ModelStep]) -> bool:
    """Return whether each process's `steps` form a connected path from its initial vertex.

    The paths are in the `reduced` local state graphs. The steps of a z3 model may fail this if the
    formula over-approximates cycles.
    """
    at = [0] * len(reduced.classes)
    for step in steps:
        if at[step.slot] != step.edge.source:
            return False
        at[step.slot] = step.edge.target
    return True


def schedule_of(closure: Closure, steps: Sequence[ModelStep]) -> list[Choice] | SpuriousModel:
    """Convert the solver's `steps` to a schedule, inserting duplications as needed.

    Returns `SpuriousModel` if a message is received more often than the fault budget allows.
    """
    copies = Counter(closure.in_flight)
    left = closure.ledger.budgets[1]
    duplicates = closure.tables.network.kind == "duplicating"
    choices: list[Choice] = []
    short, copied = [], []
    for place, step in enumerate(steps):
        envelope = step.edge.receives
        if envelope >= 0 and not duplicates:
            if not copies[envelope]:
                short.append(envelope)
            elif (
                copies[envelope] == 1 and left and _is_received_again(steps[place + 1 :], envelope)
            ):
                choices.append(duplication_of(closure, envelope))
                copied.append(envelope)
                copies[envelope] += 1
                left -= 1
            copies[envelope] -= 1
        choices.append(step.edge.choice)
        copies.update(step.edge.sends)
    # Also count the messages that were duplicated: the budget may be better spent elsewhere.
    return SpuriousModel(tuple(dict.fromkeys((*short, *copied)))) if short else choices


def _is_received_again(steps: Sequence[ModelStep], envelope: int) -> bool:
    """Return whether `steps` receive message number `envelope` before they send it again."""
    for step in steps:
        if step.edge.receives == envelope:
            return True
        if envelope in step.edge.sends:
            return False
    return False


def duplication_of(closure: Closure, envelope: int) -> Choice:
    """Return the step that duplicates the message `envelope`."""
    of = closure.tables.envelopes.values[envelope]
    names = closure.tables.names
    return Choice(Kind.DUPLICATE, names[of.target], names[of.source], of.text)


def replay_model(
    reduced: ReducedClosure, steps: Sequence[ModelStep], prop: Property
) -> Run | SpuriousModel:
    """Replay `steps`. Return the run if it is possible and violates (or reaches) `prop`.

    Exceptions from handlers or the property propagate. They are real even if the model is spurious,
    because all steps before them were executed.
    """
    if not is_walk(reduced, steps):
        return SpuriousModel()
    choices = schedule_of(reduced.full, lifted(reduced, steps))
    if isinstance(choices, SpuriousModel):
        return choices
    try:
        run = follow_under(UNTIMED, reduced.full.start, choices, prop)
    except ScheduleError:
        return SpuriousModel()
    return run if run.wrong is not None else SpuriousModel()
