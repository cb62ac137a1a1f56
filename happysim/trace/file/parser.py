"""The parser of trace files. `format.py` describes the format."""

from __future__ import annotations

import ast
import re
from contextlib import suppress
from dataclasses import replace
from typing import Any

from happysim.content.input_files import too_deep_text
from happysim.content.wrong_names import misspelled
from happysim.model.choice import QUOTED, Choice, Kind
from happysim.model.program_form import FINER_OPTIONS, ON_LINKS
from happysim.model.raised import AfterRaise
from happysim.sim.runtime.event_queue import NS
from happysim.spec.search_size import SearchSize, Unit
from happysim.spec.verdict import Course
from happysim.trace.file.canonical_values import SYNTAX_MAX, is_too_large
from happysim.trace.file.format import (
    BY_SITE,
    HEADER,
    MAGIC,
    NAME,
    RAISE,
    UNLIMITED,
    VERSION,
    VERSIONS,
    ClassName,
    Step,
    Trace,
    TraceError,
    is_name,
)
from happysim.trace.file.normalize_lines import INDENT, lines_of
from happysim.trace.file.spelling import FORMS, is_choice, odd_character, suggested_spelling

# Headers that hold free text, which may contain any characters.
_FREE = ("reason: ", "argument: ")
_CHOICE = re.compile(
    r"(?P<text>\S.*?) @ (?P<digest>[0-9a-f]{8}|\?)"
    r"(?: at (?P<at>\d{1,12}(?:\.\d{1,9})?) s(?:, sent at (?P<sent>\d{1,12}(?:\.\d{1,9})?) s)?)?"
)
_ARRIVAL = re.compile(r"(?P<end>.*), sent at (?P<sent>\d{1,12}(?:\.\d{1,9})?) s")
_TIME = re.compile(r"(?:(?P<text>\S.*?) at )?(?P<at>\d{1,12}(?:\.\d{1,9})?) s")
_FIRST = re.compile(r"world ([0-9a-f]{8}|\?)(?: defaults ([0-9a-f]{16}))?")
# A line that git, Mercurial or diff3 writes around the sides of a merge conflict.
_CONFLICT = re.compile(r"(<{7,}|>{7,}|\|{7,})( |$)|={7,}$")
_KINDS = frozenset(kind.value for kind in Kind)
_HEADERS = (
    "property",
    "scenario",
    "argument",
    "start",
    "budgets",
    "packets",
    "draws",
    "exceptions",
    "call limit",
    "caught assertions",
    "endless runs",
    "finer steps",
    "hash seeds",
    "reason",
    "found",
    "search",
    "setup",
    "until",
    "calm",
    "overtime",
    "then",
    "cycle",
    "hot",
    "stuck",
    "accept",
    "test",
    "options",
)
# The headers that have only one value.
_ONLY = {
    "budgets": UNLIMITED,
    "packets": ON_LINKS,
    "draws": BY_SITE,
    "exceptions": AfterRaise.CRASH.value,
    "caught assertions": RAISE,
    "endless runs": RAISE,
}
_NAMES = ("property", "scenario", "test")
# A replay takes `hot` more steps, so this limit keeps a file from making it endless.
_HOT_MAX = 1_000_000
# A class as an argument, `module:Class`. No literal looks like this.
_CLASS = re.compile(r"[^\W\d]\w*(\.[^\W\d]\w*)*+:[^\W\d]\w*")
# Levels of brackets. Python's recursion limit ends a search before it can save a deeper value.
_NESTING_MAX = 1000
# Python's parser reads arguments, and takes no more.
_ARGUMENT_NESTING_MAX = 200
_BRACKET = re.compile(rf"{QUOTED}|(?P<open>[(\[{{])|(?P<close>[)\]}}])")


def _nanoseconds(seconds: str) -> int:
    whole, _, part = seconds.partition(".")
    return int(whole) * NS + int(part.ljust(9, "0"))


def _bad_header_message(line: str) -> str:
    name, separator, _ = line[:60].partition(": ")
    said = f"expected `name: value`, or a blank line after the header, not {line[:60]!r}"
    if not separator:
        return said
    if name in _HEADERS:
        return f"the header `{name}` is given twice; remove one"
    if similar := misspelled(name, _HEADERS):
        return f"{said}; did you mean `{similar}: ...`?"
    return f"{said}; remove the line, or upgrade happysim if a newer one has written it"


def loads(text: str, source: str = "trace") -> Trace:
    """Parse the trace `text`. Raises `TraceError`, with the line number, if it is malformed."""
    return _Parser(text, source).read()


class _Parser:
    """Parses the text of one trace file line by line, and reports errors with their line."""

    def __init__(self, text: str, source: str) -> None:
        self.lines = lines_of(text)
        self.source = source
        self.at = 0
        self.places: dict[str, int] = {}
        self.course: Course | None = None

    def fail(self, why: str, line: int | None = None) -> TraceError:
        return TraceError(f"{self.source}, line {line or self.at}: {why}")

    def next(self, wanted: str) -> str:
        """Return the next line that is not empty. `wanted` names it if the file is truncated."""
        while self.at < len(self.lines):
            self.at += 1
            line = self.lines[self.at - 1]
            if line:
                if not line.startswith(_FREE):
                    self.check_characters(line)
                    self.check_nesting(line, _NESTING_MAX)
                return line
        self.at += 1
        raise self.fail(f"the file is truncated: expected {wanted}")

    def peek(self) -> str:
        """Return the next line that is not empty without consuming it, or "" if there is none."""
        rest = range(self.at, len(self.lines))
        return next((self.lines[at] for at in rest if self.lines[at]), "")

    def check_characters(self, line: str) -> None:
        """Raise `TraceError` if `line` has an invisible character or an unusual space."""
        odd = odd_character(line)
        if odd:
            meant = suggested_spelling(line.partition(" @ ")[0])
            advice = f"write `{meant}`" if meant else "remove it, or replace it with a space"
            raise self.fail(f"this line contains an invalid character ({odd}); {advice}")

    def check_nesting(self, text: str, levels: int) -> None:
        """Raise `TraceError` if the brackets in `text` are nested more than `levels` deep."""
        if sum(map(text.count, "([{")) <= levels:
            return
        depth = 0
        for token in _BRACKET.finditer(text):
            if token["open"]:
                depth += 1
            elif token["close"]:
                depth -= 1
            if depth > levels:
                raise self.fail(too_deep_text(levels))

    def read(self) -> Trace:
        self.check_conflicts()
        self.check_version(self.next("the version"))
        headers, arguments = self.headers()
        line = self.next("the initial state")
        match = _FIRST.fullmatch(line)
        if match is None:
            raise self.fail(f"expected `world` and its digest, not {line!r:.60}")
        start_line = self.at
        first = Step("world", match[1], self.changed(), line=start_line)
        steps = []
        while (line := self.next("a step or `end`")) != "end":
            steps.append(self.step(line))
        for number in range(self.at, len(self.lines)):
            if self.lines[number].strip():
                raise self.fail("nothing may follow `end`", number + 1)
        return Trace(
            headers["property"],
            headers["scenario"],
            arguments,
            headers.get("start", ""),
            headers.get("reason", ""),
            headers.get("found", ""),
            first,
            tuple(steps),
            "budgets" in headers,
            match[2] or "",
            self.course,
            self.source,
            self.places,
            *self.lasso(headers, len(steps)),
            is_stuck="stuck" in headers,
            accepted=self.accepted(headers.get("accept")),
            search_size=self.search_size(headers.get("search")),
            setup=self.setup(headers.get("setup")),
            test=headers.get("test", ""),
            options=tuple(headers.get("options", "").split()),
            form=headers.get("packets", ""),
            has_draws="draws" in headers,
            after_raise=AfterRaise(headers.get("exceptions", AfterRaise.END)),
            call_seconds=self.call_seconds(headers.get("call limit")),
            raises_if_endless="endless runs" in headers,
            finer_options=self.finer_options(headers.get("finer steps")),
            hash_seeds=self.hash_seeds(headers.get("hash seeds", "0")),
        )

    def finer_options(self, value: str | None) -> tuple[str, ...]:
        """Parse `value`, that of the header `finer steps` if there is one."""
        options = () if value is None else tuple(value.split(", "))
        if not set(options) <= set(FINER_OPTIONS):
            why = f"expected `finer steps: {', '.join(FINER_OPTIONS)}` or some of those"
            raise self.fail(f"{why}, not {value!r:.20}", self.places["finer steps"])
        return options

    def accepted(self, value: str | None) -> int | None:
        """Parse `value`, that of the header `accept` if there is one."""
        match = re.fullmatch(r"([0-9]{1,9}) steps?", value or "")
        if value is not None and match is None:
            why = f"expected a number of steps, such as `accept: 10 steps`, not {value!r:.20}"
            raise self.fail(why, self.places["accept"])
        return int(match[1]) if match else None

    def search_size(self, value: str | None) -> SearchSize | None:
        """Parse `value`, that of the header `search` if there is one."""
        if value is None:
            return None
        match = re.fullmatch(r"([0-9][0-9,]{0,24}) (level|state|run|job)s?", value)
        if match is None:
            why = f"expected a size such as `search: 540 runs`, not {value!r:.20}"
            raise self.fail(why, self.places["search"])
        return SearchSize(int(match[1].replace(",", "")), Unit(match[2]))

    def setup(self, value: str | None) -> dict[str, str]:
        """Parse `value`, that of the header `setup` if there is one."""
        digests: dict[str, str] = {}
        if not value:
            return digests
        for entry in value.split(", "):
            match = re.fullmatch(r"([a-z]{1,20}) ([0-9a-f]{4}(?:-[0-9a-f]{4})*)", entry)
            if match is None:
                why = f"expected a digest such as `setup: faults 5f0c`, not {entry!r:.20}"
                raise self.fail(f"{why}; correct the line, or delete it", self.places["setup"])
            digests[match[1]] = match[2]
        return digests

    def hash_seeds(self, value: str) -> int:
        """Parse `value`, that of the header `hash seeds`."""
        if not re.fullmatch(r"[0-9]{1,2}", value):
            why = f"`hash seeds` must be a number from 0 to 99, not {value!r:.20}"
            raise self.fail(why, self.places["hash seeds"])
        return int(value)

    def call_seconds(self, value: str | None) -> float | None:
        """Parse `value`, that of the header `call limit` if there is one."""
        if value is None:
            return None
        match = re.fullmatch(r"([0-9]{1,3}(?:\.[0-9]{1,6})?) s", value)
        if match is None or not float(match[1]):
            why = f"`call limit` must be a positive time such as `0.25 s`, not {value!r:.20}"
            raise self.fail(why, self.places["call limit"])
        return float(match[1])

    def overtime(self, value: str | None) -> bool | None:
        """Parse `value`, that of the header `overtime` if there is one."""
        if value not in (None, "yes", "no"):
            why = f"`overtime` must be yes or no, not {value!r:.20}"
            raise self.fail(why, self.places["overtime"])
        return None if value is None else value == "yes"

    def lasso(self, headers: dict[str, str], choices: int) -> tuple[int | None, int]:
        """Return how a liveness counterexample goes on: the header `cycle`, `hot` or `stuck`.

        `cycle` counts the final steps that repeat, of `choices` in all, and is None for other
        traces. The others count further steps that did not reach the goal.
        """
        limits = ("cycle", 0, choices), ("hot", 1, _HOT_MAX), ("stuck", 1, 10**9 - 1)
        for name, least, most in limits:
            text = headers.get(name, str(least))
            if not re.fullmatch(r"[0-9]{1,9}", text) or not least <= int(text) <= most:
                why = f"`{name}` must be a number of steps from {least} to {most}, not {text!r:.20}"
                raise self.fail(why, self.places[name])
        given = [name for name in ("stuck", "hot", "cycle") if name in headers]
        if len(given) > 1:
            why = f"a trace cannot have both `{given[0]}` and `{given[1]}`; remove one"
            raise self.fail(why, self.places[given[0]])
        if given in ([], ["cycle"]):
            return int(headers["cycle"]) if given else None, 0
        return 0, int(headers[given[0]])

    def check_conflicts(self) -> None:
        for number, line in enumerate(self.lines, 1):
            if _CONFLICT.match(line):
                raise self.fail(
                    "the file has an unresolved merge conflict; take one side as a whole, as with "
                    "`git checkout --ours` or `--theirs`, or save the trace again",
                    number,
                )

    def check_version(self, line: str) -> None:
        if not line.startswith(MAGIC):
            for number, each in enumerate(self.lines, 1):
                if HEADER.search(each):
                    raise self.fail(
                        f"a trace must begin with `{MAGIC}{VERSION}`; remove the text before that, "
                        "or make its lines comments with `#`",
                        number,
                    )
            raise self.fail(f"not a trace: it should begin with `{MAGIC}{VERSION}`", 1)
        version = line.removeprefix(MAGIC)
        if version not in VERSIONS:
            raise self.fail(
                f"version {version!r:.20} of the format; this happysim reads versions "
                f"{' and '.join(VERSIONS)}; install a newer one from its repository"
            )

    def is_past_headers(self) -> bool:
        """Return whether the next line is empty, and no further header follows it."""
        ahead = self.peek()
        return bool(ahead) and not self.lines[self.at] and ahead.partition(":")[0] not in _HEADERS

    def headers(self) -> tuple[dict[str, str], tuple[tuple[str, Any], ...]]:
        found: dict[str, str] = {}
        arguments: dict[str, Any] = {}
        ends: list[Choice] = []
        arrivals: list[tuple[Choice, int]] = []
        while not self.is_past_headers():
            line = self.next("the header, up to a blank line")
            name, separator, value = line.partition(": ")
            if not separator or name not in _HEADERS or name in found:
                raise self.fail(_bad_header_message(line))
            if name == "argument":
                key, literal = self.argument(value)
                if key in arguments:
                    raise self.fail(f"the argument {key} is given twice")
                self.check_characters(value)
                arguments[key] = literal
                name = f"argument {key}"
            elif name == "then" and (arrival := _ARRIVAL.fullmatch(value)):
                arrivals.append((self.end(arrival["end"]), _nanoseconds(arrival["sent"])))
            elif name == "then":
                ends.append(self.end(value))
            else:
                found[name] = self.name(name, value) if name in _NAMES else value
            self.places[name] = self.at
        self.at += 1
        for header in (each for each in _ONLY if found.get(each, _ONLY[each]) != _ONLY[each]):
            raise self.fail(f"`{header}` must be {_ONLY[header]!r} or omitted")
        for name in ("property", "scenario"):
            if not is_name(found.get(name, ""), found.get("test", "")):
                raise self.fail(f"the header needs `{name}: module:name`")
        if "until" in found:
            calm = self.time("calm", found["calm"]) if "calm" in found else None
            until = self.time("until", found["until"])
            self.course = Course(until, tuple(ends), calm, arrivals=tuple(arrivals))
            self.course = replace(self.course, has_overtime=self.overtime(found.get("overtime")))
        elif "calm" in found or ends or arrivals:
            raise self.fail("`calm` and `then` need an end time, such as `until: 20 s`")
        return found, tuple(arguments.items())

    def name(self, header: str, value: str) -> str:
        """Parse `value`, the plain or quoted name in `header`."""
        if header != "test" and not value.startswith(("'", '"')):
            return value if NAME.fullmatch(value) else ""
        with suppress(ValueError, TypeError, SyntaxError, MemoryError, RecursionError):
            text = None if is_too_large(value) else ast.literal_eval(value)
            if isinstance(text, str) and text:
                return text
        raise self.fail(f"expected a name in quotes after `{header}:`, not {value!r:.60}")

    def time(self, name: str, value: str) -> int:
        """Parse `value`, the time in the header `name`, into nanoseconds."""
        match = _TIME.fullmatch(value)
        if match is None or match["text"]:
            raise self.fail(f"expected a time, such as `{name}: 20 s`", self.places[name])
        return _nanoseconds(match["at"])

    def end(self, value: str) -> Choice:
        """Parse a `then:` header: the choice that would have ended a fault."""
        match = _TIME.fullmatch(value)
        choice = Choice.parse(match["text"] or "", _nanoseconds(match["at"])) if match else None
        if choice is None:
            raise self.fail("expected the end of a fault, such as `then: resume n1 at 7 s`")
        return choice

    def argument(self, text: str) -> tuple[str, Any]:
        key, separator, value = text.partition(" = ")
        self.check_nesting(value, _ARGUMENT_NESTING_MAX)
        if is_too_large(value):
            raise self.fail(
                f"an argument has more than {SYNTAX_MAX:,} characters apart from its strings, "
                "which is the limit"
            )
        try:
            if not separator or not key.isidentifier():
                raise ValueError
            if _CLASS.fullmatch(value):
                return key, ClassName(*value.split(":"))
            return key, ast.literal_eval(value)
        except (ValueError, TypeError, SyntaxError, MemoryError, RecursionError):
            shown = f"{text!r:.60}"
            raise self.fail(
                f"expected `argument: name = literal`, or a class as `module:Class`, not {shown}"
            ) from None

    def step(self, line: str) -> Step:
        match = _CHOICE.fullmatch(line)
        if match is None and not any(self.lines[self.at :]):
            raise self.fail("the file is truncated: its last line must be `end`")
        if match is None:
            raise self.fail(
                "expected a step, ` @ ` and its digest (in a timed trace also ` at ` and its time "
                f"in seconds), not {line!r:.60}"
            )
        if not is_choice(match["text"]):
            raise self.fail(self.invalid_step_message(match["text"]))
        line_number, at, sent = self.at, match["at"], match["sent"]
        return Step(
            match["text"],
            match["digest"],
            self.changed(),
            None if at is None else _nanoseconds(at),
            None if sent is None else _nanoseconds(sent),
            line_number,
        )

    def invalid_step_message(self, text: str) -> str:
        """Return the error message for the invalid step `text`, with advice."""
        kind, meant = text.split(" ", maxsplit=1)[0], suggested_spelling(text)
        if meant:
            return f"this step is misspelled: {text!r:.60}; write `{meant}`"
        if kind not in _KINDS:
            kinds = ", ".join(each.value for each in Kind)
            return f"{kind!r:.30} is not a kind of step; the kinds are {kinds}"
        if " drawing " in text:
            return (
                f"{text.rpartition(' drawing ')[2]!r:.60} is not valid after `drawing`; write a "
                "draw as its site and a value: 0.25 (below 1), 3 of 6 (from 0 to 5), or 0x1f"
            )
        return f"{text!r:.60} is not a valid step; write {FORMS[Kind(kind)]}"

    def changed(self) -> tuple[tuple[str, str], ...]:
        found = []
        while self.peek().startswith(INDENT):
            name, separator, text = self.next("a field").strip().partition(" = ")
            # A choice that was indented may hold ` = ` as well.
            if not separator or " " in name:
                raise self.fail("expected a changed field: `    node.field = value`")
            found.append((name, text))
        return tuple(found)
