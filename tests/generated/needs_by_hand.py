"""Checks the needs in a JSON result, without the code that has found them.

The passing run of a need must begin as the counterexample does, lack the fault or the order, be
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
from happysim.model.message_class import message_class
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
        flaw_of_change = _FLAW_OF_CHANGE.get(need["kind"], _flaw_of_order)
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


def _role(choice: Choice) -> tuple[object, ...]:
    return choice.kind, choice.source, choice.node, message_class(choice.what)


def _flaw_of_order(need: Fields, failing: list[Choice], passing: list[Choice]) -> str | None:
    index = need["before"] - 1
    first = failing[index]
    missing = need.get("delivery") or need.get("turn")
    second = failing[need["after"] - 1] if need["after"] else Choice.parse(missing)
    if "delivery" in need and _message(second) != _message(Choice.parse(need["delivery"])):
        return "is about another message"
    if need["kind"] == "late message" and not need["sent"] < need["before"]:
        return "is about a message that was not in flight"
    if first.at is None and passing[:index] != failing[:index]:
        return "differs before the order"
    # The change may give a message other values, and an equal one may have arrived already.
    for key in _message, _role:
        early = [step for step in passing if step.at is not None and step.at < first.at]
        if need["before"] != need["after"]:
            places = [at for at, step in enumerate(passing) if key(step) == key(first)]
            places = [*places[[*map(key, failing[:index])].count(key(first)) :], len(passing)]
            early = passing[: places[0]]
        before, now = ([*map(key, steps)].count(key(second)) for steps in (failing[:index], early))
        if now > before:
            return None
    return "does not take the second step earlier"


def _flaw_of_timeout(need: Fields, failing: list[Choice], passing: list[Choice]) -> str | None:
    index = need["steps"][0] - 1
    timeout = _message(failing[index])
    if failing[index].at is None and passing[:index] != failing[:index]:
        return "differs before the timeout"
    before, now = ([*map(_message, steps)].count(timeout) for steps in (failing[:index], passing))
    return "still has the timeout" if now > before else None


def _flaw_of_wait(need: Fields, failing: list[Choice], passing: list[Choice]) -> str | None:
    late = failing[need["steps"][0] - 1]
    due = need["due"]
    if passing[:due] != failing[:due]:
        return "differs before the wait"
    is_sooner = any(_role(step) == _role(late) and step.at < late.at for step in passing[due:])
    return None if is_sooner else "still has the wait"


def _flaw_of_silence(need: Fields, failing: list[Choice], passing: list[Choice]) -> str | None:
    _, _, source, _, target, *_ = need["text"].split()
    end = failing[need["steps"][-1] - 1].at

    def arrivals(run: list[Choice]) -> int:
        on_link = (step for step in run if (step.source, step.node) == (source, target))
        return sum(step.kind is Kind.DELIVER and step.at <= end for step in on_link)

    return None if arrivals(passing) > arrivals(failing) else "still has the silence"


_FLAW_OF_CHANGE = {
    "fault": _flaw_of_fault,
    "timeout": _flaw_of_timeout,
    "long wait": _flaw_of_wait,
    "silence": _flaw_of_silence,
}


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
    # `converges` would fail on the way if the updates stopped there, but they do not.
    run = follow(world, passing, None if prop.divergence else prop, within=assuming)
    if len(run.worlds) == len(run.schedule):
        return "raises"
    wrong = prop.judge(run.world) if prop.divergence else run.wrong
    return None if wrong is None else f"fails: {wrong}"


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
