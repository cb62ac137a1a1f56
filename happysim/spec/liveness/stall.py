"""`Stall`: the evidence that a state is dead, and why nothing moves after it."""

from __future__ import annotations

import re
from collections.abc import Container, Iterator
from dataclasses import dataclass, field
from difflib import SequenceMatcher
from typing import TYPE_CHECKING, NamedTuple

from happysim.content.plain_text import count_of
from happysim.model.choice import Choice
from happysim.model.message_class import unwrapped
from happysim.model.note import Note, info, unexplored
from happysim.spec.evidence_rule import doubt_on

if TYPE_CHECKING:
    from happysim.spec.property import Property

# The most steps and fields in each list of a report, and the most characters of a value.
_STEPS_MAX, _FIELDS_MAX, _WIDTH_MAX = 14, 6, 110
AFTERMATH_MAX = 1000
# Splits the text of a value before each item that is a container or an object.
_ITEMS = re.compile(r"(?=, \w*[(\[{])|(?<=[)\]}])")
# The reasons why a run is only a `Suspicion`.
TOO_LONG = (
    "that run was too long to decide; make the longest timeout at most about 100 times the "
    "shortest interval"
)
NO_BUDGET = "the budget ran out before longer runs could decide that; raise the budget"
COUNTS = "it may only be counting towards the limit in {}; lower that limit to decide"


class Repeat(NamedTuple):
    """A step that happens again and again.

    Attributes:
        step: The text of one occurrence.
        also_to: The other receivers of such a message from the same sender, with the same effect.
        varies: Whether other occurrences have other values in their message or timer.
        effect: "changes nothing", "only resets" and its timers, "the goal is lost again", or "".
        never_arrive: The messages that it sends to a node that is down, or over a link that is cut.
    """

    step: str
    also_to: tuple[str, ...]
    varies: bool
    effect: str
    never_arrive: tuple[str, ...]


class Change(NamedTuple):
    """Two values of a node's `field`, such as `n1.term`, as text."""

    field: str
    before: str
    after: str

    def __str__(self) -> str:
        before, after = self.before, self.after
        if len(before) + len(after) > _WIDTH_MAX:
            # Show only the items that differ.
            old, new = (_ITEMS.split(each) for each in (before, after))
            edits = SequenceMatcher(None, old, new).get_opcodes()
            _, *ends = next(each for each in edits if each[0] != "equal")
            before, after = "".join(old[ends[0] : ends[1]]), "".join(new[ends[2] : ends[3]])
            if not (before and after):
                return (
                    f"{self.field}: {'+' if after else '-'} {_short((before + after).strip(', '))}"
                )
            before, after = f"...{before}...", f"...{after}..."
        return f"{self.field}: {_short(before)} -> {_short(after)}"


class SetTimer(NamedTuple):
    """A timer of a stuck node. `seconds` is its range, or None if it was set without a delay."""

    node: str
    name: str
    seconds: tuple[float, float] | None
    fires: bool

    def __str__(self) -> str:
        low, high = self.seconds or (0, 0)
        delay = f"{low:g} s" if low == high else f"{low:g} to {high:g} s"
        notes = [] if self.seconds is None else [delay]
        if not self.fires:
            notes.append("never fires")
        return f"{self.name} ({', '.join(notes)})" if notes else self.name


@dataclass(frozen=True)
class Stall:
    """Why a cluster stays stuck: what its fault-free runs in virtual time keep doing.

    Attributes:
        unmet: The property's message at the end of one such run, which may be empty.
        runs: The number of such runs, none of which recovered.
        steps: The length of the longest one.
        seconds: Its virtual duration.
        lasting: The faults that remain, such as "n3 is down".
        repeats: The steps that repeat, in their order.
        nodes: The nodes that are up.
        timers: The timers that these have set.
        settled: The fields that change after the counterexample's last step, and then no more.
        changing: The fields that keep changing, each with two successive values.
        depends_on_phase: Whether it recovers if its pending timers have other times left.
        aftermath: The first steps of one such run, up to the last that does not repeat.
    """

    unmet: str
    runs: int
    steps: int
    seconds: float
    lasting: tuple[str, ...]
    repeats: tuple[Repeat, ...]
    nodes: tuple[str, ...]
    timers: tuple[SetTimer, ...]
    settled: tuple[Change, ...]
    changing: tuple[Change, ...]
    depends_on_phase: bool
    aftermath: tuple[Choice, ...] = field(default=(), compare=False, repr=False)

    @property
    def evidence(self) -> str:
        """The grounds for the verdict, in one sentence."""
        seconds = f"{self.seconds:,.0f}" if 10 <= self.seconds < 1e9 else f"{self.seconds:.2g}"
        return (
            f"stuck: none of {self.runs} timed runs without new faults recovers, the longest in "
            f"{self.steps:,} steps ({seconds} s); this is evidence, not a cycle"
        )

    def lines(self, read: Container[str] = ()) -> Iterator[str]:
        """Yield the explanation as lines of text. Items are indented below their heading.

        The fields in `read`, those that the goal reads, come first and are never left out.
        """
        if self.lasting:
            yield f"From here on, {'; '.join(self.lasting)}."
        if self.depends_on_phase:
            yield "It stays stuck only for some offsets between its timers."
        yield from _fields("These fields settle:", self.settled, read)
        yield from _listed("This repeats:", [*map(_repeat_text, self.repeats)], _STEPS_MAX)
        yield from _fields("These fields keep changing:", self.changing, read)
        yield "Timers that are set:"
        for node in self.nodes:
            timers = [str(each) for each in self.timers if each.node == node]
            yield f"  {node}: {_short(', '.join(timers)) or 'none'}"


class Suspicion(NamedTuple):
    """A state that did not recover in a run of so many `steps`, and `why` that is no evidence.

    `unmet` and `changing` are as in a `Stall`. `schedule` has the steps that lead to the state.
    """

    why: str
    unmet: str
    steps: int
    changing: tuple[Change, ...] = ()
    schedule: tuple[object, ...] | None = None

    def note_on(self, prop: Property) -> Note:
        """Return the doubt about `prop`, or a plain note if only the budget has left it open."""
        text = self.text(prop.name)
        if self.why == NO_BUDGET:
            return info(text, subject=prop.name)
        return maybe_stuck(prop, text, "make the wait short enough for a run to decide it")

    def text(self, name: str) -> str:
        """Return the sentence about the property called `name`."""
        where = "in some state" if self.schedule is None else "from the start"
        if self.schedule:
            shown = "; ".join(_short(str(each)) for each in self.schedule[-_STEPS_MAX:])
            count = len(self.schedule)
            omitted = f"{count} steps that end in " if count > _STEPS_MAX else ""
            where = f"after {omitted}`{shown}`"
        changing = ", ".join(map(str, self.changing[:_FIELDS_MAX]))
        return (
            f"{name} may be stuck {where}: {self.unmet or 'the goal is unmet'}, also after "
            f"{count_of(self.steps, 'more step')}{f' ({changing})' if changing else ''}; "
            f"but {self.why}"
        )


def maybe_stuck(prop: Property, text: str, answer: str) -> Note:
    """Return the doubt `text` that some state may never reach the goal of `prop`."""
    return doubt_on(prop, unexplored(text, "it may be stuck", prop.name), answer, "maybe-stuck")


def _repeat_text(repeat: Repeat) -> str:
    lost = f"never arrives: {_short(', '.join(repeat.never_arrive))}" if repeat.never_arrive else ""
    others = f"also to {', '.join(repeat.also_to)}" if repeat.also_to else ""
    varies = "values vary" if repeat.varies else ""
    notes = "; ".join(filter(None, [others, varies, repeat.effect, lost]))
    return _short(unwrapped(repeat.step)) + (f"  <- {notes}" if notes else "")


def _fields(heading: str, changes: tuple[Change, ...], read: Container[str]) -> Iterator[str]:
    first = [each for each in changes if each.field.partition(".")[2] in read]
    texts = [*map(str, dict.fromkeys([*first, *changes]))]
    return _listed(heading, texts, max(_FIELDS_MAX, len(first) + 1))


def _listed(heading: str, items: list[str], most: int) -> Iterator[str]:
    shown = items if len(items) <= most else items[: most - 1]
    if items:
        yield heading
    yield from (f"  {each}" for each in shown)
    if len(shown) < len(items):
        yield f"  and {len(items) - len(shown)} more, which the JSON output lists"


def _short(text: str) -> str:
    half = _WIDTH_MAX // 2
    return text if len(text) <= _WIDTH_MAX else f"{text[: half - 2]} ... {text[3 - half :]}"
