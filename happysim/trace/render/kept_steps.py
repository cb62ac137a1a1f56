"""The steps that a diagram draws however long it is, and those that follow from a run's needs."""

from __future__ import annotations

from collections.abc import Iterator

from happysim.model.choice import Kind
from happysim.search.schedule import Run
from happysim.trace.needs import Explanation, Order
from happysim.trace.render.explanation_text import named_steps
from happysim.trace.render.field_edits import timers_of
from happysim.trace.render.polls import is_fault
from happysim.trace.render.program_steps import steps_of
from happysim.trace.render.timed_facts import senders_of

# More faults than this would fill the diagram. Few runs have so many once they are shrunk.
_FAULT_STEPS_MAX = 24
# The most steps that follow from the needs and are ranked first.
_EFFECTS_MAX = 8


def kept_steps(run: Run, explanation: Explanation, is_stuck: bool) -> list[int]:
    """Return the last step of `run`, those that its `explanation` names, and its faults.

    A late message is also kept where it is sent. If the run `is_stuck`, add the steps that leave a
    node without a timer.
    """
    steps = enumerate(steps_of(run), 1)
    faults = [number for number, step in steps if is_fault(run, number, step)]
    if len(faults) > _FAULT_STEPS_MAX:  # One cut link may lose any number of messages.
        faults = [number for number in faults if run.schedule[number - 1].kind is not Kind.DROP]
    named = named_steps(explanation, run)
    named |= {message.sent for message in explanation.late_messages if message.sent}
    kept = [len(run.schedule), *sorted(named), *faults[:_FAULT_STEPS_MAX]]
    if is_stuck:
        kept += _last_timers(run)
    return list(dict.fromkeys(kept))


def _last_timers(run: Run) -> Iterator[int]:
    """Yield the step that ends the last timer of each node that has none when `run` ends."""
    last = len(run.worlds) - 1
    for name in run.world.node_classes:
        with_timer = (at for at in range(last, -1, -1) if timers_of(run.worlds[at], name))
        number = next(with_timer, last)
        if number < last:
            yield number + 1


def effects_of(run: Run, explanation: Explanation) -> list[int]:
    """Return the deliveries that follow from a need by a chain of messages, nearest first.

    They show what the delay or the fault has made the nodes say.
    """
    if not explanation.needs:
        return []
    senders = senders_of(run)
    found = []
    for need in explanation.needs:
        cause = need.cause
        starts = [cause.first, cause.second] if isinstance(cause, Order) else cause.steps
        hops: dict[int | None, int] = dict.fromkeys(filter(None, starts), 0)
        for number, sent in enumerate(senders, 1):
            if sent in hops and number not in hops:
                hops[number] = hops[sent] + 1
                found.append((hops[number], number))
    return list(dict.fromkeys(number for _, number in sorted(found)))[:_EFFECTS_MAX]
