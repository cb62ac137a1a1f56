"""Describes a choice in a world of programs as a `ProgramStep`, for diagrams.

It runs only for counterexamples, so it costs a search nothing.
"""

from __future__ import annotations

import re
import xmlrpc.client
from collections import Counter
from contextlib import suppress
from copy import deepcopy
from typing import Any

from happysim.model.choice import Choice, Kind
from happysim.model.program_step import ProgramStep, StepKind, picks_of
from happysim.programs import packets
from happysim.programs.observing.sites import commands_in
from happysim.programs.packets import Packet
from happysim.programs.pending_event import Pending
from happysim.programs.scheduler import PACES
from happysim.programs.schedulers.search.pauses import is_resume
from happysim.programs.schedulers.search.picks import is_draw
from happysim.programs.schedulers.search.program_search import BEGINS, GOES_ON, ProgramSearch
from happysim.programs.schedulers.search.search_scheduler import EARLY
from happysim.programs.schedulers.search.server_transition import is_start
from happysim.programs.schedulers.search.with_servers import ServerSearch
from happysim.programs.schedulers.simulation.channel import Acknowledged, Channel, Segment
from happysim.programs.schedulers.simulation.timed_program import TimedProgram, text_of_entry
from happysim.programs.states.instance import CANCEL, DUE, GO_ON, PACKET
from happysim.programs.threads.switching import NEXT_LINE

# By the name of a method of `Transition` whose argument is a program: the kind and the text of a
# step.
_OF_PROGRAMS = {
    "start": (StepKind.START, BEGINS),
    "go_on": (StepKind.CONTINUE, GOES_ON),
    "crash": (StepKind.CRASH, "crash"),
    "crash_client": (StepKind.CRASH, "crash"),
    "restart": (StepKind.RESTART, "restart"),
    "pause": (StepKind.PAUSE, "pause"),
}
_OF_NETWORK = {"partition": StepKind.PARTITION, "heal": StepKind.HEAL}
_OF_PACKETS = {"drop": StepKind.DROP, "duplicate": StepKind.DUPLICATE}
_ENDS = {packets.EOF: "end of stream", packets.CLOSE: "closes the connection"}
_QUEUED = {GO_ON: StepKind.CONTINUE, CANCEL: StepKind.CANCEL}
# The first line and the body of an HTTP message. Any other data is all body.
_HTTP = re.compile(r"(?:([^\r]*HTTP/1\.[^\r]*).*?\r\n\r\n)?(.*)", re.DOTALL)
_HAS_BODY = re.compile(rb"(?i)\ncontent-length: *[1-9]")


def step_of(
    search: ProgramSearch, choice: Choice, node: Any, moved: Any, message: Any
) -> ProgramStep:
    """Describe `choice` for a diagram.

    `node` and `moved` are the node that runs the programs, before and after the step.
    `message` is the message that it concerns, if any. See `ProgramControl.step_of`.
    """
    picks = picks_of(choice, ())
    if node is None or choice.kind is not Kind.FIRE:
        step = _of_world(search, choice, message)
    elif not node.happysim_is_searched:
        step = _of_timed(search, node)
    elif picked := picks_of(choice, node.options):
        step = _of_option(search, node.state, picked[0], moved.state if moved else "")
        picks = picked[1:]
    else:  # A step that was rejected has not recorded which of several choices it was.
        first = next(iter(node.happysim_members), node.name)
        step = ProgramStep(StepKind.OTHER, first, f"one of: {'; '.join(node.options)}")
    if isinstance(moved, TimedProgram) and choice.kind in (Kind.DELIVER, Kind.FIRE):
        arrived = [_of_simulated(search, e) for e in _arrivals(node, moved, choice.source, message)]
        if (step.packet or step.kind is StepKind.TRANSPORT) and (arrived or moved.own != node.own):
            idle = ProgramStep(StepKind.CONTINUE, node.name, GOES_ON)
            step = max([*arrived, idle], key=lambda each: each.kind is StepKind.DELIVER)
        if step.kind is StepKind.TIMER:  # Timers of the same instant fire in one step.
            at, pending = node.event_queue[0][0], node.happysim_local().pending
            due = [pending[e[3]] for e in node.event_queue if e[0] == at and e[2] == DUE]
            others = dict.fromkeys(e.text for e in due if not e.is_thread and e.text != step.detail)
            arrived += [step._replace(detail=f"also due: {each}") for each in others]
        step = step._replace(arrivals=tuple(arrived))
    picks = tuple(each for each in picks if not _is_usual(each))
    return step._replace(picks=picks, decisions=tuple(each for each in picks if not is_draw(each)))


def _is_usual(pick: object) -> bool:
    return pick in (*PACES, NEXT_LINE) or (type(pick) is str and pick.startswith(EARLY))


def _of_world(search: ProgramSearch, choice: Choice, message: Any) -> ProgramStep:
    """Describe a choice that the world makes for a program: a fault, or a message to it."""
    what, packet = choice.what, message.packet if isinstance(message, Segment) else None
    if packet or type(message) is Acknowledged:
        what = _of_simulated(search, packet).detail if packet else "an acknowledgement"
        if choice.kind is Kind.DELIVER:
            return ProgramStep(StepKind.TRANSPORT, choice.node, f"in transit: {what}", "", packet)
    word = "" if choice.kind is Kind.DELIVER else choice.kind.value
    kind = StepKind.__members__.get(choice.kind.name, StepKind.OTHER)
    return ProgramStep(kind, choice.node, f"{word} {what}".strip(), choice.source)


def _of_timed(search: ProgramSearch, node: Any) -> ProgramStep:
    if not node.own or not node.event_queue:
        return ProgramStep(StepKind.START, node.name, BEGINS)
    _, _, kind, what = node.event_queue[0]
    if kind == DUE:
        return _of_pending(node.name, node.happysim_local().pending[what])
    if kind == PACKET:
        return _of_simulated(search, what)
    return ProgramStep(_QUEUED.get(kind, StepKind.TRANSPORT), node.name, text_of_entry(kind, what))


def _arrivals(node: Any, moved: Any, source: str, message: Any) -> list[Packet]:
    """Return the packets that a simulated program receives in a step: all due events run in it."""
    queued, left = ([e[3] for e in each.event_queue if e[2] == PACKET] for each in (node, moved))
    if isinstance(message, Segment):
        channel = deepcopy(node.channels.get(source)) or Channel(message.boots)
        queued += channel.take(message) if message.number else [message.packet]
    return [*(Counter(queued) - Counter(left)).elements()]


def _of_simulated(search: ProgramSearch, packet: Packet) -> ProgramStep:
    """Describe the arrival of `packet`, with the body of an HTTP message or an XML-RPC call."""
    step = _of_packet(search, packet)
    if search.is_alone or packet.kind != packets.DATA:
        return step._replace(kind=StepKind.CONNECT) if packet.kind in _ENDS else step
    line, body = _HTTP.findall(packet.data.decode(errors="replace"))[0]
    line, body = re.sub(r" ?HTTP/1\.\d ?", "", line), body.strip()
    if line and not body and _HAS_BODY.search(packet.data):
        return step._replace(kind=StepKind.HEAD, detail=line)
    with suppress(Exception):  # Most bodies are not XML-RPC, which fails in many ways.
        values, method = xmlrpc.client.loads(body)
        body = f"{method}({repr([*values])[1:-1]})" if method else f"returns {values[0]!r}"
    is_text = body.isprintable() and "\ufffd" not in body
    return step._replace(detail=f"{line} {body}".strip()) if is_text and line + body else step


def _of_option(search: ProgramSearch, state: str, text: str, after: str) -> ProgramStep:
    first = next(iter(search.caches))
    if not state:
        return ProgramStep(StepKind.START, first, BEGINS)
    global_state = search.known[state].state
    option = search.known[state].options[text]
    name = option.method.__name__
    if name in _OF_PROGRAMS:
        kind, caption = _OF_PROGRAMS[name]
        return ProgramStep(kind, option.subject, caption)
    if name in _OF_NETWORK:
        return ProgramStep(_OF_NETWORK[name], "", text)
    programs = dict(zip(search.caches, global_state.programs, strict=True))
    if name == "cancel":
        program, cancelled = option.arguments
        texts = {task: each for each, task in programs[program].cancellable}
        return ProgramStep(StepKind.CANCEL, program, texts[cancelled])
    if not option.is_of_event:
        return ProgramStep(StepKind.OTHER, first, text)
    event = global_state.timeline.event(option.subject)
    if event.packet is None:
        step = _of_pending(event.owner, programs[event.owner].pending[event.place])
    else:
        step = _of_packet(search, event.packet)
    if isinstance(search, ServerSearch):
        step = step._replace(reply=search.replies.get((state, text, after), ""))
    return _with_fault(step, name)


def _with_fault(step: ProgramStep, method: str) -> ProgramStep:
    """Return `step` relabeled for the fault that the `Transition` method `method` injects."""
    if method in _OF_PACKETS:
        return step._replace(kind=_OF_PACKETS[method], detail=f"{method} {step.detail}")
    if method == "cut":
        return step._replace(detail=f"{step.detail}, cut")
    if method == "delay":
        stalled = step.peer if step.kind is StepKind.REQUEST else step.program
        what = f"the reply {step.detail}" if step.kind is StepKind.REPLY else step.detail
        return ProgramStep(StepKind.PAUSE, stalled, f"pause before {what}")
    return step


def _of_pending(program: str, pending: Pending) -> ProgramStep:
    kind = StepKind.THREAD if pending.is_thread else StepKind.TIMER
    return ProgramStep(kind, program, pending.text)


def _of_packet(search: ProgramSearch, packet: Packet) -> ProgramStep:
    end = packet.end
    if is_start(packet):
        return ProgramStep(StepKind.START, end.owner, BEGINS)
    if is_resume(packet):
        return ProgramStep(StepKind.RESUME, end.owner, "resume")
    is_setup = packet.kind in (packets.CONNECT, packets.ACCEPT)
    kind = StepKind.CONNECT if is_setup else StepKind.DELIVER
    if search.is_alone:
        return ProgramStep(kind, end.owner, packet.text(is_alone=True), packet=packet)
    step = ProgramStep(kind, end.owner, packet.readable(packet.content()), end.other.owner, packet)
    machine = search.caches[end.server].config.server if end.server in search.caches else None
    if machine is None:
        return step._replace(detail=_ENDS.get(packet.kind, step.detail))
    if packet.kind != packets.DATA:
        return step._replace(
            detail="a reset" if packet.kind == packets.RESET else "close the connection"
        )
    if not end.serves:
        return step._replace(kind=StepKind.REPLY, detail=machine.kind.describe_reply(packet.data))
    commands = commands_in(packet, machine)
    return step._replace(
        kind=StepKind.REQUEST, detail="; ".join(commands), commands=commands, line=packet.host
    )
