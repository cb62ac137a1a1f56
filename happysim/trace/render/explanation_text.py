"""Words an explanation. A number in brackets is that of a step in the diagram."""

from __future__ import annotations

from collections.abc import Hashable, Sequence
from dataclasses import replace

from happysim.content.styled_text import clip
from happysim.model.choice import Choice, Kind
from happysim.model.clock import is_clock_start
from happysim.model.message_class import message_class, unwrapped
from happysim.search.schedule import Run
from happysim.trace.needs import Delay, Explanation, Fault, Message
from happysim.trace.render.program_captions import program_caption
from happysim.trace.render.timed_facts import seconds

# The most lines of faults and of delays, and the most others that a line adds to its first.
_LINES_MAX = 5
_LIKEWISE_MAX = 2
# The most characters of the name of a message or a timer, and of the text of a fault.
_NAME_MAX = 30
_FAULT_MAX = 70


def explanation_lines(explanation: Explanation, run: Run) -> list[str]:
    """Return the lines that say what `run` needs. Items are indented below their heading."""
    faults = explanation.needed_faults
    lines = []
    if explanation.needs:
        lines.append("this run needs:")
        lines += _fault_lines(faults, run)
        lines += _delay_lines(explanation.delays, run)
    if explanation.other_faults:
        lines.append("its other faults:" if faults else "the faults of this run:")
        lines += _fault_lines(explanation.other_faults, run)
    if explanation.is_cut_short:
        lines.append("the search for what this run needs was cut short")
    elif explanation.is_replayed and not lines:
        lines.append("this run has no fault, and no single late message explains it")
    return lines


def named_steps(explanation: Explanation, run: Run) -> set[int]:
    """Return the steps of the needs that the lines name. Further needs are only counted."""
    named: list[Fault | Delay] = []
    for faults in _fault_groups(explanation.needed_faults, run)[:_LINES_MAX]:
        named += faults[: 1 + _LIKEWISE_MAX]
    for delays in _by_link(explanation.delays)[:_LINES_MAX]:
        named += delays[: 1 + _LIKEWISE_MAX]
    return {number for cause in named for number in cause.steps}


def cause_text(cause: Fault | Delay, run: Run) -> str:
    """Return the words for `cause` that follow "this run needs"."""
    return _fault_text(cause, run) if isinstance(cause, Fault) else _delay_text(cause, run)


def _fault_groups(faults: Sequence[Fault], run: Run) -> list[list[Fault]]:
    """Group the `faults` of one link's messages. If there are many, group similar others too."""
    groups: dict[Hashable, list[Fault]] = {}
    for fault in faults:
        first = run.schedule[fault.steps[0] - 1]
        key: Hashable = fault
        if fault.is_deviation:
            key = first.node
        elif first.source and not first.crashing:
            key = first.kind, first.source, first.node
        elif len(faults) > _LINES_MAX:
            key = first.kind, first.node, first.at
        groups.setdefault(key, []).append(fault)
    return list(groups.values())


def _fault_lines(faults: Sequence[Fault], run: Run) -> list[str]:
    lines = []
    for fault, *others in _fault_groups(faults, run):
        numbers = [f"({other.steps[0]})" for other in others]
        lines.append(_fault_text(fault, run) + _likewise(numbers))
    return _items(lines)


def _by_link(delays: Sequence[Delay]) -> list[list[Delay]]:
    links: dict[Hashable, list[Delay]] = {}
    for delay in delays:
        links.setdefault(delay.message.link, []).append(delay)
    return list(links.values())


def _delay_lines(delays: Sequence[Delay], run: Run) -> list[str]:
    lines = []
    for delay, *others in _by_link(delays):
        names = [_further_name(other.message, delay.message) for other in others]
        lines.append(_delay_text(delay, run) + _likewise(names, "also late:"))
    return _items(lines)


def _further_name(message: Message, first: Message) -> str:
    """Name `message` after `first`, which has the same link."""
    step = f"({message.arrives})" if message.arrives else f"(sent at {message.sent})"
    name = _name(message.delivery)
    return f"another {step}" if name == _name(first.delivery) else f"{name} {step}"


def _likewise(names: Sequence[str], words: str = "likewise") -> str:
    if not names:
        return ""
    more = f" and {len(names) - _LIKEWISE_MAX} more" if len(names) > _LIKEWISE_MAX else ""
    return f"; {words} {', '.join(names[:_LIKEWISE_MAX])}{more}"


def _items(lines: list[str]) -> list[str]:
    if len(lines) > _LINES_MAX:
        lines = [*lines[:_LINES_MAX], "and more, which --json lists"]
    return [f"  {line}" for line in lines]


def _fault_text(fault: Fault, run: Run) -> str:
    first, *later = fault.steps
    if fault.is_deviation:
        return f"{run.schedule[first - 1].node} deviates from its protocol ({first})"
    text = f"{_fault_name(first, run)} ({first})"
    return f"{text}, then {_fault_name(later[-1], run)} ({later[-1]})" if later else text


def _fault_name(number: int, run: Run) -> str:
    choice = run.schedule[number - 1]
    if choice.kind is Kind.FIRE and not choice.crashing:  # a fault inside a program
        caption = program_caption(choice, run.worlds[number - 1], None)
        text = str(choice)
        if caption is not None:
            text = ": ".join(filter(None, [caption.step.program, caption.event]))
        return clip(text, _FAULT_MAX, "...")
    if choice.crashing and choice.kind is not Kind.RESTART:
        return f"crash {choice.node} {choice.crashing}"
    if choice.source:
        what = {Kind.DROP: "the loss", Kind.DUPLICATE: "a copy"}.get(choice.kind, "another copy")
        name = "a packet" if run.world.tables.has_programs else _name(choice)
        return f"{what} of {name} from {choice.source} to {choice.node}"
    if is_clock_start(choice):
        return f"the inexact clock of {choice.node}"
    return clip(str(replace(choice, choosing="", reading="", drawing="")), _FAULT_MAX, "...")


def _delay_text(delay: Delay, run: Run) -> str:
    message = delay.message
    name = _message_name(message)
    receiver = message.delivery.node
    choice = run.schedule[delay.before - 1]
    if delay.before == message.arrives:
        sent_at = run.schedule[message.sent - 1].at if message.sent else 0
        return f"{name} to take {seconds((choice.at or 0) - (sent_at or 0))} to reach {receiver}"
    rival = f"{_name(choice)} ({delay.before})"
    if delay.of_reply:
        return f"{rival} to fire before {choice.node} has a reply to {name}"
    if choice.node != receiver:
        rival = f"step {delay.before}"
    if message.arrives:
        return f"{name} to reach {receiver} after {rival}"
    return f"{name} not to reach {receiver} before {rival}"


def _message_name(message: Message) -> str:
    name = _name(message.delivery)
    if message.arrives:
        return f"{name} ({message.arrives})"
    return f"{name} (sent by {message.delivery.source} at {message.sent})"


def _name(choice: Choice) -> str:
    """Return a word or two for the message, timer or action of `choice`."""
    if not choice.source and choice.kind not in (Kind.FIRE, Kind.ACT):
        return "its call" if choice.kind is Kind.INVOKE else f"its {choice.kind.value}"
    name = message_class(choice.what)
    if name in ("Foreign", "tuple") or not name[:1].isalpha():  # Only its value describes it.
        name = unwrapped(choice.what)
    name = clip(name, _NAME_MAX, "...")
    return f"timer {name}" if choice.kind is Kind.FIRE else name
