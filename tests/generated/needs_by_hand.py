"""Checks the needs in a JSON result, without the code that has found them.

The passing run of a need must begin as the counterexample does, lack the fault or the delay, be
possible, and pass. An untimed one is stepped through with `World.step`.
"""

from __future__ import annotations

import contextlib
import json
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from happysim import Choice, World
from happysim.errors import HandlerRaised, ScheduleError
from happysim.model.choice import Kind
from happysim.search.schedule import follow
from happysim.search.timing.validation import forbidden_by_timing
from happysim.spec.constraint import parts_of
from happysim.spec.property import Property, Sort
from happysim.trace.file.resolve import resolve
from happysim.trace.file.storage import read

Fields = dict[str, Any]


def flaws(prop: Property, run: Fields) -> Iterator[str]:
    """Yield what is wrong with the needs of `run`, the JSON of a counterexample to `prop`."""
    world = prop.scenario.worlds[run["start"] or ""]
    failing = _choices(run["steps"])
    for need in run["explanation"]["needs"]:
        passing = _choices(need["passing_run"])
        flaw_of_change = _flaw_of_fault if need["kind"] == "fault" else _flaw_of_delay
        try:
            flaw = flaw_of_change(need, failing, passing) or _flaw_of_run(prop, world, passing)
        except (ScheduleError, HandlerRaised) as error:
            flaw = f"is impossible: {error}"
        if flaw:
            yield f"the passing run {flaw}; {prop.name} needs {need['text']}"


def _choices(steps: list[Fields]) -> list[Choice]:
    return [Choice.parse(step["choice"], step["time_ns"]) for step in steps]


def _message(choice: Choice) -> tuple[object, ...]:
    return choice.kind, choice.source, choice.node, choice.what


def _flaw_of_fault(need: Fields, failing: list[Choice], passing: list[Choice]) -> str | None:
    index = need["steps"][0] - 1
    fault = failing[index]
    if fault.at is None and passing[:index] != failing[:index]:
        return "differs before the fault"
    if fault.kind is Kind.DELIVER and not fault.crashing:  # It may be sent again later.
        return "is the failing run" if passing == failing else None
    own, others = (
        sum(step == fault and step.at == fault.at for step in run) for run in (failing, passing)
    )
    return "still has the fault" if others >= own else None


def _flaw_of_delay(need: Fields, failing: list[Choice], passing: list[Choice]) -> str | None:
    message = _message(Choice.parse(need["delivery"]))
    index = need["before"] - 1
    rival = failing[index]
    if need["arrives"] and _message(failing[need["arrives"] - 1]) != message:
        return "is about another message"
    if not need["sent"] < need["before"] <= (need["arrives"] or len(failing)):
        return "is about a message that was not in flight"
    if rival.at is not None:
        latest = rival.at - (need["before"] == need["arrives"])
        early = [step for step in passing if step.at <= latest]
    elif passing[:index] != failing[:index]:
        return "differs before the delay"
    else:
        rest = passing[index:]
        early = passing[: index + rest.index(rival, 1)] if rival in rest[1:] else passing
    # An equal message may have arrived already.
    before, now = ([*map(_message, steps)].count(message) for steps in (failing[:index], early))
    return None if now > before else "does not deliver the message earlier"


def _flaw_of_run(prop: Property, world: World, passing: list[Choice]) -> str | None:
    scenario = prop.scenario
    assuming = None
    if not scenario.loose:
        _, assuming = parts_of(scenario.bounds.constraint)
        if not any(step.at is not None for step in passing):
            _step_through(world, passing)
        elif forbidden := forbidden_by_timing(world, passing, prop.is_of_liveness):
            return f"breaks the timing: {forbidden}"
    if prop.sort is Sort.EVENTUALLY:
        worlds = follow(world, passing, within=assuming).worlds
        is_met = any(prop.judge(state) is None for state in worlds)
        trigger = prop.liveness.when
        is_asked = trigger is None or any(map(trigger, worlds))
        return "never reaches the goal" if is_asked and not is_met else None
    run = follow(world, passing, prop, within=assuming)
    if len(run.worlds) == len(run.schedule):
        return "raises"
    return None if run.wrong is None else f"fails: {run.wrong}"


def _step_through(world: World, schedule: list[Choice]) -> None:
    keeps_messages = world.tables.network.kind == "duplicating"
    for choice in schedule:
        after = world.step(choice)
        is_delivery = choice.kind is Kind.DELIVER and not choice.crashing
        if not (keeps_messages and is_delivery and choice not in world.choices()):
            world = after


def main(words: list[str]) -> int:
    """Print the flaws of the results in the file `words[0]`."""
    found: list[str] = []
    with contextlib.redirect_stdout(sys.stderr):
        for result in json.loads(Path(words[0]).read_text(encoding="utf-8")):
            found += flaws(resolve(read(Path(result["trace"])), Path.cwd()), result["run"])
    json.dump({"results": [{"text": text} for text in found]}, sys.stdout)
    return 0
