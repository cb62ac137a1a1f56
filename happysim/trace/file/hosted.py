"""Hosted traces: those that need pytest or `happysim try` to set their property up.

A test needs its fixtures, and a trial its app and servers, so no module has such a property. The
line `scenario:` names the host instead, and the arguments say what it has to set up:

    property: test_race:test_counter
    scenario: happysim:every_order
    argument: test = 'test_race.py::test_counter'

A property that pytest has checked keeps its own names. If it may depend on pytest, for example on a
fixture, the header `test` names its test.

The host then binds the trace to its property, after which it replays like any other.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from happysim.search.verdict_run import run_of
from happysim.spec.verdict import Broken
from happysim.trace.file.format import Step, Trace
from happysim.trace.file.record import record, with_origin

TEST, TRIAL, DRAWN = "happysim:every_order", "happysim:try", "happysim:runs"


def is_hosted(trace: Trace) -> bool:
    """Return whether `trace` needs pytest or `happysim try` to set its property up."""
    return bool(trace.test) or trace.scenario in (TEST, TRIAL, DRAWN)


def property_name(module: str, name: str) -> str:
    """Return `module:name` with unsafe characters replaced, as the property of a test's trace.

    No such property exists; the name only decides where the file is saved.
    """
    return ":".join(re.sub(r"[^\w-]+", "_", each).strip("_")[:80] or "_" for each in (module, name))


def hosted_trace(verdict: Broken, prop: str, host: str, arguments: Mapping[str, Any]) -> Trace:
    """Return the trace of `verdict`, a failure of a test or of `happysim try` (the `host`).

    States are left out, because they may hold the real time or a temporary path, which would make
    each pytest session save a new file. Raises `TraceError` if one of `arguments` is not a literal.
    """
    run = run_of(verdict)
    trace = record(
        run,
        prop=prop,
        scenario=host,
        arguments=[*arguments.items()],
        found="shortest" if verdict.shortest else "1-minimal" if verdict.minimal else "",
        loose=verdict.of.scenario.loose,
        course=verdict.course,
    )
    trace = replace(trace, raises_if_endless=verdict.of.scenario.raises_if_endless)
    trace = with_origin(trace, verdict, run)
    steps = tuple(replace(each, digest="?", changed=()) for each in trace.steps)
    return replace(trace, first=Step("world", "?"), defaults="", steps=steps)
