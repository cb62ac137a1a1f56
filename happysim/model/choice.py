"""Choice: one transition, such as a delivery, a timer or a fault."""

from __future__ import annotations

import enum
import re
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Any

from happysim.model.crash_point import CrashPoint
from happysim.model.draws import SITE, draws_in
from happysim.model.fault_steps import FaultStep, OfCut, OfNode, with_spared
from happysim.model.fault_text import CRASH_POINT, FORMS, budget_of, parse_fault, split_spared
from happysim.model.quoted_names import string_in


class Kind(enum.StrEnum):
    """The type of a `Choice`. Its value is the first word of the choice's text.

    `PAUSE`, `RESUME`, `SLOW`, `CLOG`, `RELEASE`, `LINK`, `CLOCK` and `DISK` occur only in
    simulations. An untimed replay skips them, and a simulation's `CUT` and `MEND` too.
    In a `WAIT` only time passes. It ends a timed run in which time alone decides a property.
    """

    DELIVER = "deliver"
    FIRE = "fire"
    ACT = "act"
    INVOKE = "invoke"
    START = "start"
    DROP = "drop"
    DUPLICATE = "duplicate"
    CRASH = "crash"
    RESTART = "restart"
    PARTITION = "partition"
    HEAL = "heal"
    FILL = "fill"
    FREE = "free"
    RESET = "reset"
    # Simulations record these. A search needs only `CUT` and `MEND`: it delays a step by not
    # choosing it, and loses a message by never delivering it.
    PAUSE = "pause"
    RESUME = "resume"
    SLOW = "slow"
    CUT = "cut"
    MEND = "mend"
    CLOG = "clog"
    RELEASE = "release"
    LINK = "link"
    CLOCK = "clock"
    DISK = "disk"
    WAIT = "wait"

    @property
    def is_timed(self) -> bool:
        """True if an untimed replay skips this kind in a simulated run; see `Choice.is_timed`."""
        return self in _TIMED

    @property
    def is_fault(self) -> bool:
        """True if this kind is a fault, or the end of one, and so uses a budget of `Faults`."""
        return self in BUDGET_OF


# The budgets of `Faults`, in order, each with the kind of choice that uses it. If a kind has
# several, every choice of that kind uses the first. A choice with an additional fault, such as a
# torn write, also uses the budget of that fault.
BUDGETS = {
    "drops": Kind.DROP,
    "duplicates": Kind.DUPLICATE,
    "crashes": Kind.CRASH,
    "restarts": Kind.RESTART,
    "partitions": Kind.PARTITION,
    "heals": Kind.HEAL,
    "wipes": Kind.RESTART,
    "stales": Kind.RESTART,
    "tears": Kind.CRASH,
    "rots": Kind.RESTART,
    "misdirects": Kind.RESTART,
    "lies": Kind.CRASH,
    "fills": Kind.FILL,
    "frees": Kind.FREE,
    "partial_sends": Kind.CRASH,
    "cuts": Kind.CUT,
    "mends": Kind.MEND,
    "restores": Kind.RESTART,
    "resets": Kind.RESET,
}
BUDGET_OF = {kind: name for name, kind in reversed(BUDGETS.items())}
# The faults of one direction of a link, and all faults of the network that a search injects.
OF_CUTS = frozenset({Kind.CUT, Kind.MEND})
OF_NETWORK = OF_CUTS | {Kind.PARTITION, Kind.HEAL}
# The kinds that end a fault.
REPAIRS = frozenset({Kind.RESTART, Kind.HEAL, Kind.MEND, Kind.FREE})
# The kinds that are about a message between two processes.
OF_MESSAGES = frozenset({Kind.DELIVER, Kind.DROP, Kind.DUPLICATE})
# Kinds in which a node runs a handler.
OF_HANDLERS = frozenset({Kind.DELIVER, Kind.FIRE, Kind.ACT, Kind.START, Kind.RESTART})
# The kinds that have a `Choice.fault`.
FAULT_KINDS = frozenset(Kind(step.kind) for step in FORMS)
_FAULTS_OF_PROCESSES = frozenset(Kind(step.kind) for step in FORMS if issubclass(step, OfNode))
_OF_PROCESSES = _FAULTS_OF_PROCESSES | {Kind.FIRE, Kind.ACT, Kind.START}
# Only a simulation injects a fault that has no budget.
_TIMED = FAULT_KINDS.difference(BUDGET_OF) | OF_CUTS | {Kind.WAIT}
_KINDS = {kind.value: kind for kind in Kind}
# Patterns for the suffixes of a choice's text. They skip string literals, which may hold anything.
# Possessive, because backtracking would keep a hundred bytes for each character.
QUOTED = r"'(?:[^'\\]++|\\.)*+'|\"(?:[^\"\\]++|\\.)*+\""
_ONE_READING = r"(?:(?:impl )?-?\d+|full|copied)"
_READING = re.compile(QUOTED + rf"| reading (?P<text>{_ONE_READING}(?:, {_ONE_READING})*)$")
_CRASHING = re.compile(QUOTED + rf"| crashing (?P<text>{CRASH_POINT.pattern})$")
_CHOOSING = re.compile(QUOTED + r"| choosing (?P<text>.*)$")
_LIKE_SYNTAX = re.compile(r"['\"]| (?:choosing|reading|drawing|crashing)\b")
# It follows a node whose name is in quotes, which would otherwise be read as a caption.
_IS_NODE = "(a node)"
IN_OUTAGE = "in the outage"
_FIRST_WORD = re.compile(r"[^ ]+")
_FIRST_NAME = re.compile(r"[^ '\"(][^ (]*")
_DRAWING = re.compile(QUOTED + rf"| drawing (?P<text>{SITE}.*)$")


@dataclass(frozen=True, repr=False)
class Choice:
    """One transition of a world: a delivery, a timer, an action, a client's step or a fault.

    `str(choice)` identifies it among the choices of a state, even in another process or after a
    code change. `World.step`, schedules and traces accept this text::

        deliver c1 -> lock Acquire()              a message arrives
        deliver c1 -> lock Acquire() as call 1    a client's request arrives
        deliver lock -> c1 answer 1 to call 1     a response reaches a client script
        invoke c1 -> lock Acquire() as call 1     a client script makes a call
        invoke c1 -> log Line()                   a client script posts a message
        fire n1 election                          a timer fires
        fire c1 timeout, fire c1 sleep            a script's call times out, or it wakes
        act c1 choose choosing 2                  a script chooses, and sends no request
        act rm1 prepare, act tm abort(2)          an action runs, with its values of `over`
        start n1 choosing 'a'                     a node starts, and its on_start chooses
        drop c1 -> lock Acquire()                 a message is lost
        drop c1 -> lock Acquire() in the outage   its receiver is down, or its link is blocked
        duplicate c1 -> lock Acquire()            a message is duplicated
        crash n1, crash n1 losing 1               a node crashes, losing unsynced writes
        crash n1 losing writes to log             it loses those, and keeps later ones
        crash n1 leaving messages to n2           on an ordered network, those may still arrive
        restart n1                                a node restarts
        partition n1 | n2 n3, heal                the network splits, or heals
        cut n1 -> n2, mend n1 -> n2               a link fails in one direction, or heals
        reset n1 n2                               the connection of two processes is reset
        deliver n2 -> n1 Disconnected()           one end learns of that
        act n1 move crashing at sync 2 losing 1   a node crashes inside a handler
        act n1 ask crashing at return without send 2    a partial broadcast

    On an ordered network, a partial broadcast reads `severing send 2`. On `tcp()`, a delivery or a
    reset names its connection unless that is the first: `reset n1 n2 on connection 2`.
    A timer is in quotes if its name would be misread: `fire n1 'done choosing one'`.

    Attributes:
        kind: The type of the transition.
        node: The process that takes the step.
        source: The sender, if the step concerns a message.
        what: The message, timer, action, partition or link, as text.
        choosing: The results of the handler's `Host.choose` calls, as text.
        reading: The handler's clock readings in a simulation, in nanoseconds, as text.
        at: The virtual time of the step in a simulation, in nanoseconds. Ignored by `==`.
        crashing: Where the node crashes inside the handler, if it does: `at sync 2 losing 1`.
        drawing: The random draws of a simulated program in this step, each after its site:
            `client.choice#91bc 3 of 6`.
        in_outage: Whether it is a drop that an outage causes, and that uses no budget.
    """

    kind: Kind
    node: str = ""
    source: str = ""
    what: str = ""
    choosing: str = ""
    reading: str = ""
    at: int | None = field(default=None, compare=False)
    crashing: str = ""
    drawing: str = ""
    in_outage: bool = False

    @classmethod
    def parse(cls, text: str, at: int | None = None) -> Choice | None:
        """Return the choice written as `text`, with the time `at`, or None if it is malformed."""
        parts = _parts_of(text)
        if parts is None:
            return None
        made = cls(at=at, **parts)
        if (meant := made._as_meant()) is not None and str(meant) == text:
            return meant
        return made if str(made) == text else None

    @classmethod
    def of(cls, fault: FaultStep, at: int | None = None) -> Choice:
        """For the engine: return the choice that injects `fault` at the time `at`."""
        node = fault.node if isinstance(fault, OfNode) else ""
        return cls(Kind(fault.kind), node, what=fault.text, at=at)

    @property
    def fault(self) -> FaultStep | None:
        """For the engine: its value, if it begins, changes or ends a fault of nodes or links."""
        return parse_fault(self.kind, self.node, self.what) if self.kind in FAULT_KINDS else None

    @property
    def link(self) -> tuple[str, str] | None:
        """The sender and the receiver, if this choice cuts or mends one direction of one link."""
        fault = self.fault if self.kind in OF_CUTS else None
        return fault.link if isinstance(fault, OfCut) else None

    @property
    def is_timed(self) -> bool:
        """True if only a simulation can take this step, so that an untimed replay skips it.

        A cut or a mend with a time is such a step: it drops messages, and uses no budget.
        """
        return self.kind in _TIMED and (self.at is not None or self.link is None)

    @property
    def is_fault(self) -> bool:
        """True if this choice uses a budget of `Faults`, or loses a message in an outage."""
        return (self.kind.is_fault and not self.is_timed) or bool(self.crashing)

    @property
    def is_crash(self) -> bool:
        """True if the node crashes, either between handlers or inside this one."""
        return self.kind is Kind.CRASH or bool(self.crashing)

    @property
    def spared(self) -> tuple[str, ...]:
        """For the engine: the receivers whose ordered links its crash leaves as they are."""
        return split_spared(self.what if self.kind is Kind.CRASH else self.crashing)[1]

    def sparing(self, spared: Sequence[str]) -> Choice:
        """For the engine: return this crash with these as its `spared`."""
        if self.kind is Kind.CRASH:
            return replace(self, what=with_spared(split_spared(self.what)[0], spared))
        return replace(self, crashing=with_spared(split_spared(self.crashing)[0], spared))

    @cached_property
    def budgets(self) -> tuple[str, ...]:
        """The names of the `Faults` budgets that this choice uses."""
        paid = [] if self.is_timed or self.in_outage else [BUDGET_OF.get(self.kind, "")]
        if self.kind in (Kind.CRASH, Kind.RESTART):
            paid.append(budget_of(self.what))
        if point := CrashPoint.parse(self.crashing):
            paid += point.budgets
        return tuple(name for name in paid if name)

    def __str__(self) -> str:
        return self._text

    def __repr__(self) -> str:
        return f"<{self}>"

    def _repr_pretty_(self, printer: Any, cycle: bool) -> None:
        """Print as `repr` in Hypothesis and IPython, which would otherwise list the fields."""
        printer.text(repr(self))

    @cached_property
    def _text(self) -> str:
        text = self._text_with(self.what)
        if self.kind is Kind.FIRE and _LIKE_SYNTAX.search(self.what) and self._is_misread(text):
            return self._text_with(ascii(self.what))
        if not self.what and _is_caption(self.kind, self.node):
            return self._text_with(_IS_NODE)
        return text

    def _is_misread(self, text: str) -> bool:
        """Return whether a parser would take another timer than this one's from `text`."""
        parts = _parts_of(text)
        if parts is None or parts["what"] != self.what:
            return True
        meant = self._as_meant()
        return meant is not None and str(meant) == text

    def _as_meant(self) -> Choice | None:
        """Return the choice whose text may have this `what`, because a name would be misread."""
        if self.kind is Kind.FIRE and (timer := string_in(self.what)) is not None:
            return replace(self, what=timer)
        return replace(self, what="") if self.what == _IS_NODE else None

    def _text_with(self, what: str) -> str:
        route = f"{self.source} -> {self.node}" if self.source else self.node
        words = [self.kind.value, route, what]
        if self.kind is Kind.INVOKE:
            words = [self.kind.value, self.node, "->", what]
        if self.choosing:
            words.append(f"choosing {self.choosing}")
        if self.reading:
            words.append(f"reading {self.reading}")
        if self.drawing:
            words.append(f"drawing {self.drawing}")
        if self.crashing:
            words.append(f"crashing {self.crashing}")
        if self.in_outage:
            words.append(IN_OUTAGE)
        return " ".join(word for word in words if word)


def _parts_of(text: str) -> dict[str, Any] | None:
    """Return the fields of the choice `text` by name, or None if it is malformed."""
    word, _, body = text.partition(" ")
    kind = _KINDS.get(word)
    if kind is None:
        return None
    parts: dict[str, Any] = {"kind": kind}
    # The names come off first, because they may hold quotes, or be words such as `choosing`.
    if kind in OF_MESSAGES:
        parts["source"], _, body = body.partition(" -> ")
        parts["node"], _, body = body.partition(" ")
        if kind is Kind.DROP and body.endswith(f" {IN_OUTAGE}"):
            parts["in_outage"] = True
            body = body.removesuffix(f" {IN_OUTAGE}")
    elif kind is Kind.INVOKE:
        parts["node"], _, body = body.partition(" -> ")
    elif kind in _OF_PROCESSES and not _is_caption(kind, body):
        parts["node"], _, body = body.partition(" ")
    if kind.is_timed or kind in OF_NETWORK:
        return {**parts, "what": body}
    # So does a first word that a user has chosen: a node, or the name of a timer or an action.
    first = _FIRST_WORD.match(body) if kind in (Kind.INVOKE, Kind.RESET) else None
    if kind in (Kind.FIRE, Kind.ACT):
        first = _FIRST_NAME.match(body)
    start = first[0] if first else ""
    rest = body[len(start) :] if first else f" {body}"
    if kind in OF_HANDLERS and " crashing " in rest:
        rest, parts["crashing"] = _split(rest, _CRASHING)
    if kind in OF_HANDLERS and " drawing " in rest:
        rest, parts["drawing"] = _split(rest, _DRAWING)
        try:
            draws_in(parts["drawing"])
        except ValueError:
            return None
    rest, parts["reading"] = _split(rest, _READING)
    rest, parts["choosing"] = _split(rest, _CHOOSING)
    return {**parts, "what": start + rest if first else rest[1:]}


def _is_caption(kind: Kind, body: str) -> bool:
    """Return whether `body` is only a quoted caption, which may stand without a node."""
    return kind.is_timed and string_in(body) is not None


def _split(text: str, mark: re.Pattern[str]) -> tuple[str, str]:
    """Split the `text` of a choice at the first match of `mark` outside quotes.

    Return the text before it and the match's group "text", or `text` and "" if nothing matches.
    """
    found = next((each for each in mark.finditer(text) if each["text"] is not None), None)
    return (text, "") if found is None else (text[: found.start()], found["text"])
