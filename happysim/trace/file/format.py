"""The trace format and its writer: a run as text that can be edited, and replayed on changed code.

    happysim trace 2
    property: properties.lock.bugs:tokens_reach_the_store_in_order
    scenario: properties.lock.bugs:two_clients
    argument: fenced = False
    reason: writes [2, 1]

    world 5f0c9a11 defaults 46d1f0bc8ad9da06
        store.fenced = False
    deliver c1 -> lock Acquire() @ 9be1277a
        lock.token = 1
        lock.holder = 'c1'
    ...
    end

The first line names the version. After the first blank line stands the first world: its digest, a
checksum of the fields that have their defaults (`first_world.py`), and below it the others. Each
unindented line that follows is a choice, by content, with a digest of the world after it and, where
a simulation took it, its time (`@ 9be1277a at 0.000412 s`); the indented lines below say which
fields it changed, and to what. They let a replay name the first field that drifted, and may be left
out by hand.

A run in time has all that happened in it, each choice with its time, and a message also with the
time when it was sent. Its header says how it would have gone on after the violation, so that it can
be seen whether a mistake is still there that shows a little later:

    until: 20 s
    then: resume sender at 7 s

Older ones have the times of choices alone, and lack deliveries that only set a timer anew. Version
1 named every field of the first world, and had no checksum. All are read.

A lasso says how many of its last choices can repeat for ever, `cycle: 7`: the digest before them is
that after them, unless the property has a view. `cycle: 0` is a run after which nothing has to
happen; `hot: 1000` one that was followed fairly for so many more steps in vain.

A trace is data. It holds no seeds, indices or pickles, and loading one evaluates nothing: arguments
are literals or names of classes, choices are compared as text. `resolve.py` says what is imported,
and run, when a trace is replayed.
"""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any

from happysim.content.describe import describe, digest
from happysim.content.freeze import freeze
from happysim.errors import HappysimError
from happysim.sim.runtime.event_queue import seconds_text
from happysim.spec.property import Property
from happysim.spec.verdict import Course
from happysim.trace.file.project import project_of

VERSION = 2
VERSIONS = ("1", "2")  # all that are read
MAGIC = "happysim trace "
# So many digits of a world's digest stand in a trace, and of a trace's digest in its file's name.
DIGITS = 8
# What the header says where faults cost nothing, as in a simulation.
UNLIMITED = "unlimited"
NAME = re.compile(r"[\w-]+(\.[\w-]+)*:[\w.<>\[\]-]+")


class TraceError(HappysimError):
    """Raised if a trace cannot be read or saved, or names something that does not exist.

    The message names the file and the line.
    """


@dataclass(frozen=True)
class ClassName:
    """An argument that is a class: where it is defined, and its name there."""

    module: str
    name: str

    def __str__(self) -> str:
        return f"{self.module}:{self.name}"


@dataclass(frozen=True)
class Step:
    """One choice of a trace: its text, the digest of the world after it, the fields it changed.

    `digest` is "?" for a choice without a world after it (its handler raised), or not recorded.
    `at` is the nanosecond of a choice that a simulation took, `sent` when its message left.
    """

    choice: str
    digest: str
    changed: tuple[tuple[str, str], ...] = ()
    at: int | None = None
    sent: int | None = None
    line: int = field(default=0, compare=False)


@dataclass(frozen=True)
class Trace:
    """A run by content: which property, of which scenario, on which schedule.

    With `loose`, faults cost nothing, whatever budgets the scenario gives them. `defaults` is a
    checksum of the fields that `first` leaves out; it is empty where `first` names all of them.
    `course` says how a run in time would have gone on; only one that is kept in full has it.
    """

    prop: str
    scenario: str
    arguments: tuple[tuple[str, Any], ...]
    start: str
    reason: str
    found: str
    first: Step
    steps: tuple[Step, ...]
    loose: bool = False
    defaults: str = ""
    course: Course | None = None
    source: str = field(default="trace", compare=False)
    # The line of each header, by its name; of an argument, by `argument` and its own.
    lines: Mapping[str, int] = field(default_factory=dict, compare=False, repr=False)
    # As in `Broken`.
    cycle: int | None = None
    hot: int = 0
    # The property that the host of a hosted trace has made for it; see `hosted.py`.
    bound: Property | None = field(default=None, compare=False, repr=False)

    def where(self, header: str) -> str:
        """The file and the line of a header, for an error."""
        line = self.lines.get(header)
        return self.source if line is None else f"{self.source}, line {line}"

    @property
    def schedule(self) -> tuple[str, ...]:
        return tuple(step.choice for step in self.steps)

    @property
    def is_in_time(self) -> bool:
        """True where every choice has its time."""
        return bool(self.steps) and all(step.at is not None for step in self.steps)

    @property
    def name(self) -> str:
        """Where it is kept below a folder of traces; its digits are a digest of the content."""
        return file_name(self.prop, digest(dumps(self))[:DIGITS])

    @cached_property
    def is_as_saved(self) -> bool:
        """True where nobody has changed the file since: its name holds a digest of the content."""
        try:
            text = dumps(self)
        except TraceError:
            return False
        versions = (text.replace(f"{MAGIC}{VERSION}", f"{MAGIC}{each}", 1) for each in VERSIONS)
        return any(f"--{digest(each)[:DIGITS]}." in self.source for each in versions)


def file_name(prop: str, digits: str) -> str:
    """The file of a trace of a property, `module:name`, below a folder of traces."""
    module, _, name = prop.partition(":")
    return f"{project_of(module).folder_of(module)}/{name}--{digits}.trace"


def argument_text(key: str, value: Any) -> str:
    """An argument as text, the same in every process, even for a set."""
    if isinstance(value, ClassName):
        return str(value)
    try:
        text = describe(freeze(value, key))
        same = freeze(ast.literal_eval(text), key) == freeze(value, key)
    except (HappysimError, ValueError, SyntaxError):
        text, same = "", False
    if not same:
        raise TraceError(
            f"argument {key} of the scenario is {value!r:.60} (a {type(value).__name__}), which a "
            "trace cannot store; pass a class, or finite numbers, text, and tuples, lists, dicts "
            "or sets of them"
        )
    return text


def dumps(trace: Trace) -> str:
    """A trace as text.

    Raises `TraceError` where it could not be read again: for a name that leads nowhere, or a text
    that does not fit on one line.
    """
    for name in (trace.prop, trace.scenario):
        if not NAME.fullmatch(name):
            module = name.partition(":")[0]
            advice = "give the property a name in its module: `name = ...`"
            if not NAME.fullmatch(f"{module}:name"):
                advice = "rename the file to a valid module name"
            raise TraceError(f"{name!r} is not a `module:name` that a replay can import; {advice}")
    lines = [f"{MAGIC}{VERSION}"]
    lines.append(f"property: {trace.prop}")
    lines.append(f"scenario: {trace.scenario}")
    lines += [f"argument: {key} = {argument_text(key, value)}" for key, value in trace.arguments]
    headers = {
        "start": trace.start,
        "budgets": UNLIMITED * trace.loose,
        "reason": trace.reason,
        "found": trace.found,
        "cycle": "" if trace.cycle is None or trace.hot else str(trace.cycle),
        "hot": str(trace.hot or ""),
    }
    lines += [f"{name}: {text}" for name, text in headers.items() if text]
    lines += _course_lines(trace.course)
    defaults = f" defaults {trace.defaults}" if trace.defaults else ""
    lines += ["", f"world {trace.first.digest}{defaults}", *_indented(trace.first)]
    for step in trace.steps:
        time = "" if step.at is None else f" at {seconds_text(step.at)} s"
        time += "" if step.sent is None else f", sent at {seconds_text(step.sent)} s"
        lines += [f"{step.choice} @ {step.digest}{time}", *_indented(step)]
    for line in lines:
        if not line.isprintable():
            raise TraceError(f"a trace can only store printable single-line text, not {line!r:.80}")
    return "\n".join([*lines, "end", ""])


def _course_lines(course: Course | None) -> Iterator[str]:
    if course is not None:
        yield f"until: {seconds_text(course.until)} s"
        if course.calm is not None:
            yield f"calm: {seconds_text(course.calm)} s"
        yield from (f"then: {each} at {seconds_text(each.at or 0)} s" for each in course.ends)


def _indented(step: Step) -> Iterator[str]:
    return (f"    {name} = {text}" for name, text in step.changed)
