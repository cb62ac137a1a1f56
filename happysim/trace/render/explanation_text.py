"""Words an explanation. A number in brackets is that of a step in the diagram."""

from __future__ import annotations

from collections.abc import Hashable, Sequence
from dataclasses import replace
from typing import TypeVar

from happysim.content.plain_text import unescaped
from happysim.content.styled_text import clip
from happysim.model.choice import IN_OUTAGE, Choice, Kind
from happysim.model.clock import is_clock_start
from happysim.model.message_class import message_class, unwrapped
from happysim.model.waiting.text import is_answer_name
from happysim.search.schedule import Run
from happysim.trace.needs import (
    Explanation,
    Fault,
    Lag,
    LongWait,
    Order,
    Ordering,
    Silence,
    Timeout,
)
from happysim.trace.render.dict_messages import dict_name, tag_of
from happysim.trace.render.program_captions import program_caption
from happysim.trace.render.timed_facts import seconds
from happysim.trace.render.waiting_handlers import timers_of_waits

# The most lines of faults, and the most like faults whose steps one line names.
_LINES_MAX = 5
_LIKE_FAULTS_MAX = 4
# The most characters of the name of a message or a timer, and of the text of a fault.
_NAME_MAX = 30
_FAULT_MAX = 70

_T = TypeVar("_T")


def explanation_lines(explanation: Explanation, run: Run) -> list[str]:
    """Return the lines that say what `run` needs. Items are indented below their heading."""
    faults = explanation.needed_faults
    lines = []
    if explanation.needs:
        lines.append("this run needs:")
        lines += _fault_lines(faults, run)
        lines += [f"  {cause_text(cause, run)}" for cause in explanation.orderings]
    if explanation.other_faults or run.start_crashes:
        lines.append("its other faults:" if faults else "the faults of this run:")
        lines += [f"  {crash} (0)" for crash in run.start_crashes]
        lines += _fault_lines(explanation.other_faults, run)
    if explanation.is_cut_short:
        lines.append("the search for what this run needs was cut short")
    elif explanation.is_replayed and not lines and _has_messages(run):
        lines.append("this run has no fault, and no single order of two steps explains it")
    return lines


def _has_messages(run: Run) -> bool:
    """Return whether `run` sends a message. If not, nobody expects a race."""
    return any(world.tables.in_flight(world.cells) for world in run.worlds)


def named_steps(explanation: Explanation, run: Run) -> set[int]:
    """Return the steps that the lines of the needs name, which the diagram and the page mark."""
    named = {number for cause in explanation.orderings for number in cause.steps}
    for faults in _first_and_last(_fault_groups(explanation.needed_faults, run), _LINES_MAX):
        for fault in _first_and_last(faults, _LIKE_FAULTS_MAX):
            named |= {fault.steps[0], fault.steps[-1]}
    return named


def cause_text(cause: Fault | Ordering, run: Run) -> str:
    """Return the words for `cause` that follow "this run needs"."""
    match cause:
        case Fault():
            return _fault_text([cause], run)
        case Timeout():
            return f"{_step_name(cause.step, run)} at {run.schedule[cause.step - 1].node}"
        case LongWait():
            return _wait_text(cause, run)
        case Lag():
            return _lag_text(cause, run)
        case Silence():
            return _silence_text(cause, run)
        case Order():
            return _order_text(cause, run)


def _first_and_last(items: Sequence[_T], count: int) -> list[_T]:
    """Return at most `count` of `items`. The last is among them, because it is often fatal."""
    return [*items[: count - 1], items[-1]] if len(items) > count else list(items)


def _fault_groups(faults: Sequence[Fault], run: Run) -> list[list[Fault]]:
    """Group the `faults` that have the same words."""
    groups: dict[Hashable, list[Fault]] = {}
    for fault in faults:
        key = _beginning(fault, run) if len(fault.steps) == 1 else fault
        groups.setdefault(key, []).append(fault)
    return list(groups.values())


def _fault_lines(faults: Sequence[Fault], run: Run) -> list[str]:
    groups = _fault_groups(faults, run)
    lines = [_fault_text(group, run) for group in _first_and_last(groups, _LINES_MAX)]
    if len(groups) > _LINES_MAX:
        lines.insert(-1, f"{len(groups) - _LINES_MAX} more, which --json lists")
    return [f"  {line}" for line in lines]


def _fault_text(faults: Sequence[Fault], run: Run) -> str:
    """Return the line for `faults`, which have the same words."""
    numbers = [f"({fault.steps[0]})" for fault in _first_and_last(faults, _LIKE_FAULTS_MAX)]
    if len(faults) > _LIKE_FAULTS_MAX:
        numbers.insert(-1, "...")
    text = f"{_beginning(faults[0], run)} {', '.join(numbers)}"
    _, *later = faults[0].steps
    return f"{text}, then {_fault_name(later[-1], run)} ({later[-1]})" if later else text


def _beginning(fault: Fault, run: Run) -> str:
    if fault.is_deviation:
        return f"{run.schedule[fault.steps[0] - 1].node} deviates from its protocol"
    return _fault_name(fault.steps[0], run)


def _fault_name(number: int, run: Run) -> str:
    choice = run.schedule[number - 1]
    if choice.kind is Kind.FIRE and not choice.crashing:  # a fault inside a program
        caption = program_caption(choice, run.worlds[number - 1], None)
        text = str(choice)
        if caption is not None:
            text = ": ".join(filter(None, [caption.step.program, caption.event]))
        return clip(unescaped(text), _FAULT_MAX, "...")
    if choice.crashing and choice.kind is not Kind.RESTART:
        return f"crash {choice.node} {choice.crashing}"
    if choice.source:
        what = {Kind.DROP: "the loss", Kind.DUPLICATE: "a copy"}.get(choice.kind, "another copy")
        name = "a packet" if run.world.tables.has_programs else _name(choice)
        when = f" {IN_OUTAGE}" if choice.in_outage else ""
        return f"{what} of {name} from {choice.source} to {choice.node}{when}"
    if is_clock_start(choice):
        return f"the inexact clock of {choice.node}"
    bare = replace(choice, choosing="", reading="", drawing="")
    return clip(unescaped(str(bare)), _FAULT_MAX, "...")


def _wait_text(wait: LongWait, run: Run) -> str:
    choice = run.schedule[wait.step - 1]
    due_at = run.schedule[wait.due - 1].at if wait.due else 0
    step = _step_name(wait.step, run)
    if wait.request is not None and choice.kind is not Kind.ACT:
        step = f"it calls {_name(wait.request)} ({wait.step})"
    return f"{choice.node} to wait {seconds((choice.at or 0) - (due_at or 0))} before {step}"


def _silence_text(silence: Silence, run: Run) -> str:
    source, target, sent = silence
    began_at = run.schedule[sent[0] - 1].at if sent[0] else 0
    length = seconds((run.schedule[sent[-1] - 1].at or 0) - (began_at or 0))
    lost = f"{len(sent)} messages in a row, from ({sent[0]}) to ({sent[-1]}), never arrive"
    return f"silence from {source} to {target} for {length}: {lost}"


def _lag_text(lag: Lag, run: Run) -> str:
    node = lag.turn.node
    timer = timers_of_waits(run.worlds[lag.due], node).get(lag.turn.what)
    turn = _name(lag.turn) if timer is None else f"the {timer.name}"
    verb = "take effect" if lag.of_messages else "come"
    process = run.schedule[lag.before - 1].node
    place = "" if process == node else f" at {process}"
    before = _step_name(lag.before, run)
    return f"{turn} (due at {node} since {lag.due}) not to {verb} before {before}{place}"


def _order_text(order: Order, run: Run) -> str:
    choice = run.schedule[order.first - 1]
    first = _step_name(order.first, run)
    second, process = _second_name(order, run)
    if order.first == order.second:
        assert order.message is not None
        sent_at = run.schedule[order.message.sent - 1].at if order.message.sent else 0
        return f"{first} to take {seconds((choice.at or 0) - (sent_at or 0))} to reach {process}"
    if order.of_reply:
        verb = "fire" if choice.kind is Kind.FIRE else "come"
        return f"{first} to {verb} before {choice.node} has a reply from {process} to {second}"
    if order.second is None and order.late_message:
        place = f" at {choice.node}" if choice.node not in ("", process) else ""
        return f"{second} not to reach {process} before {first}{place}"
    if order.is_overtaken:
        return f"{second} to reach {process} after {first}"
    if choice.kind is Kind.DELIVER:
        return f"{first} to reach {process} before {second}"
    if order.message is not None:
        return f"{first} to come before {second} reaches {process}"
    return f"{first} to come before {second} at {process}"


def _second_name(order: Order, run: Run) -> tuple[str, str]:
    """Return the words for the second step of `order`, and its process."""
    if order.second is not None:
        return _step_name(order.second, run), run.schedule[order.second - 1].node
    assert order.message is not None
    delivery, sent, _ = order.message
    name = _name(delivery)
    first = run.schedule[order.first - 1]
    is_namesake = name == _name(first) and delivery.source == first.source
    if is_namesake and delivery.what != first.what:
        # The diagram lacks this message, so its name alone would seem to mean the other one.
        name = clip(unescaped(unwrapped(delivery.what)), _FAULT_MAX, "...")
    return f"{name} (sent by {delivery.source} at {sent})", delivery.node


def _step_name(number: int, run: Run) -> str:
    choice = run.schedule[number - 1]
    if choice.kind is Kind.FIRE:
        timer = timers_of_waits(run.worlds[number - 1], choice.node).get(choice.what)
        if timer is not None:
            return f"the {timer.name} ({number})"
    sender = f" from {choice.source}" if choice.source else ""
    return f"{_name(choice)}{sender} ({number})"


def _name(choice: Choice) -> str:
    """Return a word or two for the message, timer or action of `choice`."""
    if not choice.source and choice.kind not in (Kind.FIRE, Kind.ACT):
        return "its call" if choice.kind is Kind.INVOKE else f"its {choice.kind.value}"
    if choice.source and (name := dict_name(choice.what)):
        return clip(unescaped(name), _FAULT_MAX, "...")
    name = message_class(choice.what)
    if name in ("Foreign", "tuple") or not name[:1].isalpha():  # Only its value describes it.
        name = unwrapped(choice.what)
    if choice.source and is_answer_name(name):
        return f"the answer to {clip(name.rpartition('.')[0], _NAME_MAX, '...')}"
    if choice.source and name.isidentifier() and (tag := tag_of(choice.what)) not in (None, name):
        name = f"{name} '{tag}'"
    name = clip(unescaped(name), _NAME_MAX, "...")
    return f"timer {name}" if choice.kind is Kind.FIRE else name
