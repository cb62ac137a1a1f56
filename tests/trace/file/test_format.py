"""The trace format round-trips, and malformed text is rejected with its line number."""

from __future__ import annotations

import ast
import os
import re
import subprocess
import sys
from dataclasses import replace
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from happysim import Choice, Faults, Host, Kind, Node, Script, World, action, call, message, on
from happysim.search.schedule import Run, follow
from happysim.spec.verdict import Course
from happysim.trace.file.format import ClassName, Step, Trace, TraceError, dumps
from happysim.trace.file.parser import loads
from happysim.trace.file.record import record
from properties.support.sizes import sized
from tests.support.texts import CHARACTERS

# Texts that resemble the format's syntax, or that do not fit on one line.
NASTY = [
    " @ 0123abcd",
    "\n",
    "end",
    "\r\nend\r\n",
    " = ",
    "    ",
    "'\"\\",
    "|",
    "->",
    "\u2028\x85\x1c",
    "é∀😀",
    "\ud800",
    "\x00\x1b[31m",
    " as call 1",
    "",
]
texts = st.lists(st.sampled_from(NASTY) | st.text(CHARACTERS, max_size=3), max_size=3).map("".join)


@message
class Say:
    text: Any


class Speaker(Node):
    """Says its texts in any order, and keeps what it hears."""

    lines: tuple[str, ...] = ()
    heard: list[Any] = []
    waiting: bool = False  # the engine's own name for something else

    def on_start(self, host: Host) -> None:
        host.set_timer("a timer @ ?")

    @action
    def speak(self, host: Host) -> None:
        host.broadcast(Say(host.choose(self.lines or ("",))))

    @on(Say)
    def hear(self, host: Host, sender: str, said: Say) -> None:
        self.heard.append(said.text)
        self.waiting = not self.waiting
        if host.operation is not None:
            host.respond(said.text)

    @on.timer("a timer @ ?")
    def tick(self, host: Host) -> None:
        if self.heard:
            raise ValueError(self.heard)


def asking(lines: tuple[str, ...]) -> Any:
    for line in lines:
        yield call("host:1", Say(line))


def meeting(lines: tuple[str, ...]) -> World:
    """Two speakers and a script, with names that could confuse a reader."""
    return World.of(
        Speaker("host:1", lines),
        Speaker("end", lines),
        Script("=é", asking, lines),
        faults=Faults(drops=2, duplicates=2, crashes=2, partitions=2, unsynced_loss=True),
    )


@pytest.mark.slow
@given(
    lines=st.lists(texts, max_size=2).map(tuple),
    picks=st.lists(st.integers(0, 999), max_size=9),
    argument=st.recursive(
        texts | st.integers() | st.floats(allow_nan=False, allow_infinity=False) | st.booleans(),
        lambda inner: st.lists(inner, max_size=2) | st.tuples(inner, inner),
        max_leaves=4,
    ),
    reason=texts,
)
@settings(max_examples=sized(25, 150))
def test_a_trace_round_trips(
    lines: tuple[str, ...], picks: list[int], argument: Any, reason: str
) -> None:
    world, schedule = meeting(lines), []
    for pick in picks:
        choices = list(world.enabled())
        choice, slot, move = choices[pick % len(choices)]
        schedule.append(choice)
        if getattr(move, "raised", None) is not None:
            break
        world = world.take(choice, slot, move)
    run = replace(follow(meeting(lines), schedule), wrong=reason)
    trace = record(run, prop="p:q", scenario="p:s", arguments=[("key", argument)], start="a @ b")
    text = dumps(trace)
    assert loads(text) == trace
    assert dumps(loads(text)) == text
    assert all(line.isprintable() for line in text.split("\n"))
    assert trace.schedule == tuple(map(str, schedule))
    assert repr(trace.arguments[0][1]) == repr(argument)


def test_the_initial_state_names_the_fields_that_differ_from_their_defaults() -> None:
    first = record(Run((), (meeting(("hi",)),)), prop="p:q", scenario="p:s").first
    assert dict(first.changed) == {
        "host:1.lines": "('hi',)",
        "host:1.timers": "['a timer @ ?']",
        "end.lines": "('hi',)",
        "end.timers": "['a timer @ ?']",
    }


# -- what cannot be written ----------------------------------------------------------------------


class Odd(Node):
    """Some class."""


@pytest.mark.parametrize(
    "value", [float("inf"), float("nan"), len, object(), frozenset({1}), [{"a": {1: print}}], [Odd]]
)
def test_a_non_literal_argument_is_rejected_with_its_name_and_value(value: Any) -> None:
    with pytest.raises(TraceError, match=r"^argument key of the scenario is .*, which a trace"):
        record(Run((), (meeting(()),)), prop="p:q", scenario="p:s", arguments=[("key", value)])


@pytest.mark.parametrize("value", [True, 1, 1.0, -0.0, 10**40, b"\xff", None, {3, 1}, set()])
def test_an_argument_keeps_its_type(value: Any) -> None:
    trace = record(Run((), (meeting(()),)), prop="p:q", scenario="p:s", arguments=[("key", value)])
    ((_, read_back),) = loads(dumps(trace)).arguments
    assert (type(read_back), repr(read_back)) == (type(value), repr(value))


def test_a_text_of_two_lines_is_rejected() -> None:
    world = World.of(Odd("n"))
    run = Run((Choice(Kind.FIRE, "n", what="two\nlines"),), (world, world))
    with pytest.raises(TraceError, match=r"printable single-line text, not 'fire n two\\n"):
        dumps(record(run, prop="p:q", scenario="p:s"))


@pytest.mark.parametrize("name", ["", "p", "p:", ":q", "no spaces:q", "p/q:r", "..p:q", "p\n:q"])
@pytest.mark.parametrize("header", ["prop", "scenario"])
def test_a_name_that_cannot_be_imported_is_rejected(header: str, name: str) -> None:
    names = {"prop": "p:q", "scenario": "p:s", header: name}
    with pytest.raises(TraceError, match=r"is not a `module:name` that a replay can import"):
        dumps(record(Run((), (meeting(()),)), **names))


def test_a_file_without_a_valid_module_name_must_be_renamed() -> None:
    with pytest.raises(TraceError, match="rename the file"):
        dumps(record(Run((), (meeting(()),)), prop="a name:q", scenario="a name:s"))


# -- what cannot be read -------------------------------------------------------------------------

TEXT = """happysim trace 2
property: properties.lock:unfenced
scenario: properties.lock:two_clients
argument: fenced = False
argument: names = ['a', {'b': (1, 2.5)}]
argument: kind = properties.lock:Careless
start: idle
reason: writes [2, 1]
found: shortest

world 2d94d988 defaults 46d1f0bc5a7c21e9
    lock.token = 7
deliver c1 -> lock Acquire() @ 8ad9da06
    lock.token = 1
    lock.holder = 'c1 = c2'
fire lock lease @ ?
end
"""


def test_every_part_of_a_trace_is_read() -> None:
    assert loads(TEXT) == Trace(
        "properties.lock:unfenced",
        "properties.lock:two_clients",
        (
            ("fenced", False),
            ("names", ["a", {"b": (1, 2.5)}]),
            ("kind", ClassName("properties.lock", "Careless")),
        ),
        "idle",
        "writes [2, 1]",
        "shortest",
        Step("world", "2d94d988", (("lock.token", "7"),)),
        (
            Step(
                "deliver c1 -> lock Acquire()",
                "8ad9da06",
                (("lock.token", "1"), ("lock.holder", "'c1 = c2'")),
            ),
            Step("fire lock lease", "?"),
        ),
        defaults="46d1f0bc5a7c21e9",
    )
    assert [step.line for step in loads(TEXT).steps] == [13, 16]
    assert loads(TEXT.replace("\n", "\r\n")) == loads(TEXT)
    assert loads(TEXT + "\n \n") == loads(TEXT)


IN_TIME = """happysim trace 2
property: a:b
scenario: a:c
until: 20 s
calm: 12.5 s
then: resume n1 at 7.25 s
then: mend n1 | n2 at 9 s

world ?
deliver n1 -> n2 Beat() @ ? at 4.000449622 s, sent at 4 s
end
"""


def test_a_timed_trace_is_read_with_its_course() -> None:
    trace = loads(IN_TIME)
    assert (trace.steps[0].at, trace.steps[0].sent) == (4_000_449_622, 4 * 10**9)
    assert trace.course == Course(
        20 * 10**9, (Choice(Kind.RESUME, "n1"), Choice(Kind.MEND, what="n1 | n2")), 12_500_000_000
    )
    assert [choice.at for choice in trace.course.ends] == [7_250_000_000, 9 * 10**9]
    assert trace.is_timed
    assert dumps(trace) == IN_TIME


@pytest.mark.parametrize(
    ("old", "new", "why"),
    [
        ("until: 20 s", "until: 20", "line 4: expected a time, such as `until: 20 s`"),
        ("calm: 12.5 s", "calm: n1 at 12.5 s", "line 5: expected a time, such as `calm: 20 s`"),
        ("until: 20 s\n", "", "`calm` and `then` need an end time"),
        ("resume n1 at 7.25 s", "resume n1", "line 6: expected the end of a fault"),
        ("sent at 4 s", "sent 4 s", "a step, ` @ ` and its digest"),
    ],
)
def test_an_invalid_time_is_reported_with_its_line(old: str, new: str, why: str) -> None:
    with pytest.raises(TraceError, match=re.escape(why)):
        loads(IN_TIME.replace(old, new))


DEEP = 20_000
MALFORMED = {
    "another file": (1, "happysim trace 2", "#!/bin/sh", "not a trace"),
    "another version": (1, "trace 2", "trace 3", "version '3' of the format; this happysim"),
    "no version": (1, "trace 2", "trace ", "not a trace: it should begin with"),
    "unknown header": (5, "argument: names", "seed: 7\nx", "not 'seed: 7'; remove the line"),
    "no value": (2, "property: properties.lock:unfenced", "property:", "expected `name: value`"),
    "header twice": (9, "found: shortest", "reason: b", "`reason` is given twice"),
    "argument twice": (5, "argument: names", "argument: fenced", "argument fenced is given twice"),
    "no property": (9, "property: properties.lock:unfenced\n", "", "needs `property: module:name`"),
    "a path": (10, "properties.lock:two", "../../lock:two", "needs `scenario: module:name`"),
    "a call": (10, "two_clients", "two_clients()", "needs `scenario: module:name`"),
    "argument without =": (4, "fenced = False", "fenced", "expected `argument: name = lit"),
    "a class by its path": (4, "False", "properties/lock:Careless", "class as `module:Class`, not"),
    "a class by its attribute": (4, "False", "properties.lock:Careless.x", "`module:Class`, not"),
    "argument of no name": (4, "fenced = False", "f-x = False", "not 'f-x = False'"),
    "argument that calls": (4, "False", "__import__('os').system('x')", "name = literal`, or"),
    "argument that looks up": (4, "False", "fenced", "name = literal`"),
    "argument that computes": (4, "False", "2 ** 9", "name = literal`"),
    "argument of a formatted text": (4, "False", "f'{1}'", "name = literal`"),
    "unhashable argument": (4, "False", "{[]: 1}", "name = literal`"),
    "deep list": (4, "False", "[" * DEEP + "]" * DEEP, "nested more than"),
    "deep sum": (4, "False", "1" + "+1" * DEEP, "name = literal`"),
    "deep sign": (4, "False", "-" * DEEP + "1", "name = literal`"),
    "huge number": (4, "False", "9" * DEEP, "name = literal`"),
    "open text": (4, "False", "'abc", "name = literal`"),
    "null character": (4, "False", "'\0'", "name = literal`"),
    "no blank line": (10, "\n\nworld", "\nworld", "expected `name: value`"),
    "no world": (11, "world 2d94d988", "deliver a -> b M() @", "`world` and its digest"),
    "short digest": (11, "2d94d988", "2d94d98", "expected `world` and its digest"),
    "short checksum": (11, "46d1f0bc5a7c21e9", "46d1f0bc", "expected `world` and its digest"),
    "digest in capitals": (13, "8ad9da06", "8AD9DA06", "a step, ` @ ` and its digest"),
    "no digest": (13, " @ 8ad9da06", "", "seconds), not 'deliver c1 -> lock Acquire()'"),
    "no choice": (16, "fire lock lease @", "launch lock lease @", "'launch' is not a kind of step"),
    "only a digest": (16, "fire lock lease @ ?", " @ ?", "a step, ` @ ` and its digest"),
    "field without =": (14, "token = 1", "token: 1", "expected a changed field: `    node.field ="),
    "more": (18, "end\n", "end\nfire a b @ ?\n", "nothing may follow `end`"),
}  # fmt: skip


@pytest.mark.parametrize(("line", "old", "new", "why"), MALFORMED.values(), ids=MALFORMED)
def test_a_malformed_trace_is_rejected_with_file_and_line(
    line: int, old: str, new: str, why: str
) -> None:
    assert old in TEXT
    with pytest.raises(TraceError) as refused:
        loads(TEXT.replace(old, new, 1), "some.trace")
    said = str(refused.value)
    assert said.startswith(f"some.trace, line {line}: ")
    assert why in said
    assert len(said) < 300


def test_a_trace_truncated_anywhere_is_rejected() -> None:
    for size in range(len(TEXT) - 1):  # all but the last line's end
        with pytest.raises(TraceError, match=r"^trace, line \d+: "):
            loads(TEXT[:size])
    for left in ("", "deliver a -> b Pi", "en"):
        with pytest.raises(TraceError, match=r"line 17: the file is truncated: "):
            loads(TEXT.removesuffix("end\n") + left)


def test_reading_a_literal_runs_no_code(monkeypatch: pytest.MonkeyPatch) -> None:
    def refuse(*_: Any) -> None:
        raise AssertionError("evaluated")

    monkeypatch.setattr("builtins.eval", refuse)
    monkeypatch.setattr("builtins.exec", refuse)
    assert ast.literal_eval("[1]") == loads(TEXT.replace("False", "[1]")).arguments[0][1]


SETS = """
from happysim import Node, World
from happysim.search.schedule import Run
from happysim.trace.file.format import dumps
from happysim.trace.file.record import record

names = {chr(97 + i) * 3 for i in range(20)}
run = Run((), (World.of(Node("n")),))
print(dumps(record(run, prop="p:q", scenario="p:s", arguments=[("names", names)])))
"""


@pytest.mark.slow
def test_a_trace_does_not_depend_on_the_hash_seed() -> None:
    texts = [
        subprocess.run(
            [sys.executable, "-c", SETS],
            env={**os.environ, "PYTHONHASHSEED": seed},
            capture_output=True,
            check=True,
        ).stdout
        for seed in ("1", "2")
    ]
    assert texts[0] == texts[1]
