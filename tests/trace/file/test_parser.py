"""Each header of a trace at the borders of its values, and each error with its line."""

from __future__ import annotations

from operator import attrgetter

import pytest

from happysim.trace.file.format import TraceError
from happysim.trace.file.parser import loads

HEAD = "happysim trace 2\nproperty: lock:unfenced\nscenario: lock:two_clients\n"
STEPS = "world 2d94d988\nfire a tick @ 8ad9da06\n    a.ticks = 1\nend\n"


def with_headers(lines):
    """Parse a trace of one step whose further headers are `lines`, from line 4 on."""
    return loads(f"{HEAD}{lines}\n\n{STEPS}")


def error_of(parse, text):
    with pytest.raises(TraceError) as raised:
        parse(text)
    return str(raised.value).removeprefix("trace, line ")


@pytest.mark.parametrize(
    ("lines", "attributes", "values"),
    [
        ("found: x", "cycle hot is_stuck accepted hash_seeds", (None, 0, False, None, 0)),
        ("cycle: 0", "cycle hot is_stuck", (0, 0, False)),
        ("cycle: 1", "cycle hot is_stuck", (1, 0, False)),
        ("hot: 1000000", "cycle hot is_stuck", (0, 1_000_000, False)),
        ("stuck: 999999999", "cycle hot is_stuck", (0, 999_999_999, True)),
        ("accept: 1 step", "accepted", 1),
        ("hash seeds: 99", "hash_seeds", 99),
        ("call limit: 0.25 s", "call_seconds", 0.25),
        ("search: 1,200 runs", "search_size.amount search_size.unit.value", (1200, "run")),
        ("setup: faults 5f0c, nodes 0001", "setup", {"faults": "5f0c", "nodes": "0001"}),
        ("options: -k x", "options", ("-k", "x")),
        ("reason: a\u00a0b", "reason", "a\u00a0b"),
        ("found: x\n\nstart: y", "found start", ("x", "y")),
        ("until: 2.5 s", "course.until course.has_overtime", (2_500_000_000, None)),
        ("until: 2 s\ncalm: 1 s\novertime: no", "course.calm course.has_overtime", (10**9, False)),
        ("until: 2 s\novertime: yes", "course.calm course.has_overtime", (None, True)),
    ],
)
def test_a_header_gives_its_value(lines, attributes, values):
    assert attrgetter(*attributes.split())(with_headers(lines)) == values


@pytest.mark.parametrize(
    ("lines", "error"),
    [
        ("cycle: 2", "4: `cycle` must be a number of steps from 0 to 1, not '2'"),
        ("hot: 0", "4: `hot` must be a number of steps from 1 to 1000000, not '0'"),
        ("hot: many", "4: `hot` must be a number of steps from 1 to 1000000, not 'many'"),
        ("stuck: 0", "4: `stuck` must be a number of steps from 1 to 999999999, not '0'"),
        ("cycle: 1\nhot: 1", "5: a trace cannot have both `hot` and `cycle`; remove one"),
        ("accept: 1", "4: expected a number of steps, such as `accept: 10 steps`, not '1'"),
        ("search: 5", "4: expected a size such as `search: 540 runs`, not '5'"),
        ("setup: faults", "4: expected a digest such as `setup: faults 5f0c`, not 'faults'"),
        ("hash seeds: 100", "4: `hash seeds` must be a number from 0 to 99, not '100'"),
        ("call limit: 0 s", "4: `call limit` must be a positive time"),
        ("call limit: 1", "4: `call limit` must be a positive time"),
        ("until: 2 s\novertime: maybe", "5: `overtime` must be yes or no, not 'maybe'"),
        ("until: soon", "4: expected a time, such as `until: 20 s`"),
        ("until: 2 s\ncalm: heal at 1 s", "5: expected a time, such as `calm: 20 s`"),
        ("until: 2 s\nthen: 1 s", "5: expected the end of a fault"),
        ("until: 2 s\nthen: heal", "5: expected the end of a fault"),
        ("calm: 1 s", "5: `calm` and `then` need an end time"),
        ("then: heal at 1 s", "5: `calm` and `then` need an end time"),
        ("then: drop a -> b M() at 2 s, sent at 1 s", "5: `calm` and `then` need an end time"),
        ("draws: other", "5: `draws` must be "),
        ("found: x\nfound: y", "5: the header `found` is given twice; remove one"),
        ("argument: n = 1\nargument: n = 2", "5: the argument n is given twice"),
        ("argument: n", "4: expected `argument: name = literal`"),
        ("argument: 1 = 1", "4: expected `argument: name = literal`"),
        ("argument: n = '\u00a0'", "4: this line contains an invalid character"),
        ("test: unquoted", "4: expected a name in quotes after `test:`, not 'unquoted'"),
        ("test: ''", "4: expected a name in quotes after `test:`"),
        ("test: 1", "4: expected a name in quotes after `test:`"),
    ],
)
def test_a_bad_header_is_rejected_with_its_line(lines, error):
    assert error_of(with_headers, lines).startswith(error)


@pytest.mark.parametrize(
    ("line", "advice"),
    [
        ("found", ""),
        ("x" * 70, ""),
        ("zzz: 1", "; remove the line, or upgrade happysim if a newer one has written it"),
    ],
)
def test_only_an_unknown_header_is_blamed_on_a_newer_release(line, advice):
    expected = f"4: expected `name: value`, or a blank line after the header, not {line[:60]!r}"
    assert error_of(with_headers, line) == expected + advice


@pytest.mark.parametrize(
    ("old", "new", "error"),
    [
        ("happysim", "text\nhappysim", "2: a trace must begin with `happysim trace 2`"),
        ("happysim trace 2", "\n\nother", "1: not a trace"),
        ("trace 2", "trace 9", "1: version '9' of the format"),
        ("lock:unfenced", "no name", "4: the header needs `property: module:name`"),
        ("world 2d94d988", "world", "5: expected `world` and its digest, not 'world'"),
        (" @ 8ad9da06", "", "6: expected a step, ` @ ` and its digest"),
        ("fire a", "zzzzzz a", "6: 'zzzzzz' is not a kind of step; the kinds are deliver, fire"),
        ("fire a", "fire  a", "6: this step is misspelled: 'fire  a tick'; write `fire a tick`"),
        ("fire a tick", "deliver a", "6: 'deliver a' is not a valid step; write "),
        ("tick @", "tick drawing a.f#0001 x @", "6: 'a.f#0001 x' is not valid after `drawing`"),
        ("a.ticks = 1", "a.ticks", "7: expected a changed field"),
        ("a.ticks = 1", "act a x = 1", "7: expected a changed field"),
        ("end\n", "en", "8: the file is truncated: its last line must be `end`"),
        ("\nend\n", "", "8: the file is truncated: expected a step or `end`"),
        ("end\n", "end\nmore", "9: nothing may follow `end`"),
    ],
)
def test_a_bad_line_is_rejected_with_its_number(old, new, error):
    assert error_of(loads, f"{HEAD}\n{STEPS}".replace(old, new)).startswith(error)
