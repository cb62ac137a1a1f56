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

The first line names the version. The initial state follows the first blank line: its digest, a
checksum of the fields that have their defaults (`initial_state.py`), and then the other fields.
Each later unindented line is the text of a choice, with a digest of the world after it and, in a
simulated run, its time (`@ 9be1277a at 0.000412 s`). The indented lines below it give the new
values of the fields that it changed. They let a replay name the first field that diverged, and may
be deleted by hand. Long values are abbreviated; see `changed_fields.py`.

A simulated run records every event with its time, and each delivery also with the time of sending.
Its header says how the run would have continued after the violation, so that a replay can find the
same bug if it now shows a little later:

    until: 20 s
    then: resume sender at 7 s
    then: deliver sender -> watcher Beat(2) at 3.6 s, sent at 2 s

If it misses a liveness goal, `calm` is the start of its fault-free period. With `overtime: no`, the
user chose that period, and `until` is a deadline. With `overtime: yes`, a replay goes on as a check
does (`sim/overtime.py`).

Older timed traces have only the times of choices, and lack the deliveries that only reset a timer.
Version 1 named every field of the initial state, and had no checksum. All of these can be read.

A lasso says how many of its last choices can repeat forever, as in `cycle: 7`. The digests before
and after them are equal, unless the property has a view. `cycle: 0` is a run after which no step
has to happen. `hot: 1000` is a run that continued fairly for that many more steps without reaching
its goal. `stuck: 1000` is one after which timed runs of up to that many steps all missed it; a
replay makes such runs again.

`start` names the initial state, if the scenario has several.
`test: 'tests/test_NAME.py::safe'` names the pytest test that sets the property up; see `hosted.py`.
`options: --slow` lists the project's options that pytest was given, without their values. A name
with unusual characters is written as a string literal.

A trace of programs has `hash seeds: 6`. If its run does not repeat, a replay that would pass
without a warning first tries up to that many hash seeds; see `divergence/other_hash_seeds.py`.

With `draws: by site`, each step of a simulated program lists its random draws after `drawing`; see
`model/draws.py`. Without that line, they follow from the time at which the program starts.

With `exceptions: crash`, a step that raises crashes its node, and the run goes on. With
`call limit: 0.25 s`, a handler raises once it has had that much CPU time. With
`endless runs: raise`, a step fails if a program can never terminate after it. The line
`caught assertions: raise` of earlier releases is ignored, because those now always fail.

With `finer steps: cuts, preemptions`, each program that leaves out those options has 1 for them.
With `inside lines`, one with a written number of preemptions has them after calls too.
With `file changes` there, it may crash inside a step, and lose the unsynced changes of names.
With `draws` or `set orders`, adopted objects get other outcomes of those.

`search: 540 runs` is the size of the search that found the bug (`spec/search_size.py`), and
`setup` has digests of the scenario (`setup.py`). They decide whether a pass gets a warning. They do
not count for the file's name, so the same run is saved once, however it was found.

A user may add `accept: 10 steps`, if a fix lets a replay follow only so many of the steps.

A trace is data. It holds no seeds or pickles, and loading one evaluates nothing: arguments are
literals or names of classes, choices are compared as text. But a replay calls the scenario with
those arguments. `resolve.py` says what is imported and run.
"""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Any

from happysim.content.describe import describe, digest
from happysim.content.freeze import freeze
from happysim.content.plain_text import excerpt
from happysim.errors import HappysimError
from happysim.model.raised import AfterRaise
from happysim.sim.runtime.event_queue import seconds_text
from happysim.spec.property import Property
from happysim.spec.search_size import SearchSize
from happysim.spec.verdict import Course
from happysim.trace.file.canonical_values import is_too_large
from happysim.trace.file.project_settings import project_of

VERSION = 2
VERSIONS = ("1", "2")  # the versions that can be read
MAGIC = "happysim trace "
# The first line of a trace, wherever an edit has left it.
HEADER = re.compile(r"happysim\s+trace\s+\d", re.IGNORECASE)
# The length of a world's digest in a trace, and of a trace's digest in its file name.
DIGITS = 8
# The value of the `budgets` header if faults cost nothing, as in a simulation.
UNLIMITED = "unlimited"
MODULE = re.compile(r"[\w-]+(\.[\w-]+)*+")
# The value of the `draws` header.
BY_SITE = "by site"
# The value of the headers `endless runs` and `caught assertions`.
RAISE = "raise"
# A name that needs no quotes.
NAME = re.compile(rf"{MODULE.pattern}:[\w.<>\[\]-]+")
# Windows reserves these names, whatever follows their first dot.
_DEVICE = re.compile(r"(con|prn|aux|nul|(com|lpt)[0-9\xb9\xb2\xb3])(?=\.|$)", re.IGNORECASE)
# Most file systems allow 255 bytes in a name, and Windows 260 characters in a whole path.
_NAME_BYTES_MAX = 100
# No file system has a path for a module with a longer name.
_MODULE_MAX = 4096


class TraceError(HappysimError):
    """Raised if a trace cannot be read or saved, or names something that does not exist.

    The message names the file and the line. It quotes only a part of a long line.
    """

    def __init__(self, message: str) -> None:
        super().__init__(excerpt(message))


class TraceSkipped(TraceError):
    """Raised if pytest skips the test that a trace names."""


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

    `digest` is "?" for a choice without a world after it (its handler raised), or not recorded. In
    a simulated run, `at` is its time and `sent` is when its message was sent, in nanoseconds.
    """

    choice: str
    digest: str
    changed: tuple[tuple[str, str], ...] = ()
    at: int | None = None
    sent: int | None = None
    line: int = field(default=0, compare=False)


@dataclass(frozen=True)
class Trace:
    """A saved run: the names of its property and its scenario, and its schedule.

    With `loose`, the scenario's fault budgets do not apply. `first` is the initial state, and
    `defaults` a checksum of the fields that it leaves out, or empty if it names all. `course` says
    how a simulated run would have continued; only a completely recorded run has it.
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
    # The line number of each header by its name. An argument's key is `argument NAME`.
    lines: Mapping[str, int] = field(default_factory=dict, compare=False, repr=False)
    # For a liveness counterexample, the values of the headers `cycle` and `hot`.
    cycle: int | None = None
    hot: int = 0
    # For a hosted trace: the property that its host has set up. See `hosted.py`.
    bound: Property | None = field(default=None, compare=False, repr=False)
    # Whether the steps that `hot` counts were timed. Its header is then `stuck`.
    is_stuck: bool = False
    # The header `accept`: a pass that follows at least this many steps gets no warning.
    accepted: int | None = field(default=None, compare=False)
    # The headers `search` and `setup`. The latter has a digest for each part of the scenario.
    search_size: SearchSize | None = field(default=None, compare=False, kw_only=True)
    setup: Mapping[str, str] = field(default_factory=dict, compare=False, kw_only=True)
    # The headers `test` and `options`.
    test: str = ""
    options: tuple[str, ...] = ()
    # The header `packets`: the form of the programs, if neither the world nor `loose` implies it.
    form: str = ""
    # The header `hash seeds`.
    hash_seeds: int = 0
    # The header `exceptions`.
    after_raise: AfterRaise = AfterRaise.END
    # The header `call limit`.
    call_seconds: float | None = None
    # The header `endless runs`.
    raises_if_endless: bool = field(default=False, kw_only=True)
    # The header `finer steps`.
    finer_options: tuple[str, ...] = field(default=(), kw_only=True)
    # The header `draws`.
    has_draws: bool = False

    def where(self, header: str) -> str:
        """Return the file and the line of `header`, for an error message."""
        line = self.lines.get(header)
        return self.source if line is None else f"{self.source}, line {line}"

    @property
    def schedule(self) -> tuple[str, ...]:
        return tuple(step.choice for step in self.steps)

    @property
    def is_timed(self) -> bool:
        """True if every choice has a time."""
        return bool(self.steps) and all(step.at is not None for step in self.steps)

    @property
    def has_old_draws(self) -> bool:
        """True if it is of a simulation with programs, from before traces held their draws."""
        return not self.has_draws and any("next 'it begins'" in each.choice for each in self.steps)

    @property
    def name(self) -> str:
        """The path of the trace below a folder of traces. It includes a digest of the text."""
        return file_name(self.prop, digest(self.text_of_run)[:DIGITS])

    @property
    def text_of_run(self) -> str:
        """The text without the headers that only decide on a warning."""
        return dumps(replace(self, accepted=None, search_size=None, setup={}))

    @cached_property
    def is_as_saved(self) -> bool:
        """True if the file is unedited: its name still holds the digest of its text.

        The headers `accept`, `search` and `setup` do not count.
        """
        try:
            text = self.text_of_run
        except TraceError:
            return False
        versions = (text.replace(f"{MAGIC}{VERSION}", f"{MAGIC}{each}", 1) for each in VERSIONS)
        return any(f"--{digest(each)[:DIGITS]}." in self.source for each in versions)


def file_name(prop: str, digits: str) -> str:
    """Return the relative path for a trace of `prop`, which is `module:name`.

    `digits` is the digest of the trace's text.
    """
    module, _, name = prop.partition(":")
    return f"{portable(project_of(module).folder_of(module))}/{portable(name)}--{digits}.trace"


def portable(name: str) -> str:
    """Return `name` as a file name that is valid on Linux, macOS and Windows.

    Several names may give the same result, or results that differ only in case.
    """
    plain = re.sub(r"^[.-]|[^\w.\[\]-]+", "_", name)
    plain = plain.encode()[:_NAME_BYTES_MAX].decode(errors="ignore")
    return f"_{plain}" if not plain or _DEVICE.match(plain) else plain


def argument_text(key: str, value: Any) -> str:
    """Return the scenario argument `value` as text that is the same in every process."""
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
    if is_too_large(text):
        raise TraceError(f"argument {key} is too large for a trace; compute it in the scenario")
    return text


def dumps(trace: Trace) -> str:
    """Return the text of `trace`.

    Raises `TraceError` if that could not be read back: a module cannot be imported, or a text does
    not fit on one line.
    """
    lines = [f"{MAGIC}{VERSION}"]
    for header, name in ("property", trace.prop), ("scenario", trace.scenario):
        if not is_name(name, trace.test):
            raise TraceError(
                f"{name!r} is not a `module:name` that a replay can import; rename the file to a "
                "valid module name"
            )
        lines.append(f"{header}: {name if NAME.fullmatch(name) else ascii(name)}")
    lines += [f"argument: {key} = {argument_text(key, value)}" for key, value in trace.arguments]
    headers = {
        "test": trace.test and ascii(trace.test),
        "options": " ".join(trace.options),
        "start": trace.start,
        "budgets": UNLIMITED if trace.loose else "",
        "packets": trace.form,
        "draws": BY_SITE if trace.has_draws else "",
        "exceptions": "" if trace.after_raise is AfterRaise.END else trace.after_raise.value,
        "call limit": "" if trace.call_seconds is None else f"{trace.call_seconds:g} s",
        "endless runs": RAISE if trace.raises_if_endless else "",
        "finer steps": ", ".join(trace.finer_options),
        "hash seeds": str(trace.hash_seeds or ""),
        "reason": trace.reason,
        "found": trace.found,
        "search": str(trace.search_size or ""),
        "setup": ", ".join(f"{part} {digits}" for part, digits in trace.setup.items()),
        "cycle": "" if trace.cycle is None or trace.hot else str(trace.cycle),
        "stuck" if trace.is_stuck else "hot": str(trace.hot or ""),
        "accept": "" if trace.accepted is None else accept_text(trace.accepted),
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


def one_line(reason: str) -> str:
    """Return `reason` as the header of that name has it."""
    words = " ".join(reason.split())
    return "".join(letter if letter.isprintable() else ascii(letter)[1:-1] for letter in words)


def is_name(name: str, test: str) -> bool:
    """Return whether a trace can name `name`. If it has a `test`, no module is imported by name."""
    module, _, rest = name.partition(":")
    return bool(rest and (test or (len(module) <= _MODULE_MAX and MODULE.fullmatch(module))))


def accept_text(steps: int) -> str:
    """Return the value of the header `accept` for a replay that follows this many `steps`."""
    return "1 step" if steps == 1 else f"{steps} steps"


def _course_lines(course: Course | None) -> Iterator[str]:
    if course is not None:
        yield f"until: {seconds_text(course.until)} s"
        if course.calm is not None:
            yield f"calm: {seconds_text(course.calm)} s"
            if course.has_overtime is not None:
                yield f"overtime: {'yes' if course.has_overtime else 'no'}"
        yield from (f"then: {each} at {seconds_text(each.at or 0)} s" for each in course.ends)
        for each, sent in course.arrivals:
            yield f"then: {each} at {seconds_text(each.at or 0)} s, sent at {seconds_text(sent)} s"


def _indented(step: Step) -> Iterator[str]:
    return (f"    {name} = {text}" for name, text in step.changed)
