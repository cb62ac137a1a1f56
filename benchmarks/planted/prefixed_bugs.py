"""The repository's bugs whose scenarios have a scripted prefix, moved to the initial state."""

from __future__ import annotations

import hashlib
import importlib
from collections.abc import Callable
from dataclasses import replace
from functools import cache, partial
from typing import Any, NoReturn
from unittest import mock

from happysim import Property, World
from happysim.spec.scenario import Scenario
from properties.flexible_paxos.bugs import servers_with_any_quorums
from properties.flexible_paxos.safety import first_leader
from properties.raft.bugs.leases import LeaseByTimer
from properties.support.files import bug_files, module_of


def digest(text: str) -> bytes:
    return hashlib.sha256(text.encode()).digest()


@cache
def bug_modules() -> tuple[str, ...]:
    return tuple(map(module_of, bug_files()))


def prefixed() -> dict[str, Property]:
    """Return the bugs by name, in ascending order of the SHA-256 of their variables' names."""
    found: dict[int, tuple[str, Property]] = {}
    for module in bug_modules():
        short = module.removeprefix("properties.").replace(".bugs", "").removesuffix(".safety")
        for name, prop in vars(importlib.import_module(module)).items():
            if isinstance(prop, Property) and prop.must_break and not name.startswith("_"):
                worlds = replace(prop.scenario, pasts=()).worlds.values()
                if any(each.numbers != each.tables.first for each in worlds):
                    found.setdefault(id(prop), (f"{short}.{name}", prop))
    return dict(sorted(found.values(), key=lambda each: digest(each[0].rpartition(".")[2])))


def from_the_start(prop: Property) -> Property:
    """Return `prop` over the initial state of its scenario, without bounds."""
    return _over_first_world(prop, partial(prop.scenario.function, **dict(prop.scenario.arguments)))


def control(prop: Property) -> Property:
    """Return `from_the_start(prop)` with the correct class in place of each buggy one.

    A scenario gets a buggy class as an argument, or names it. If the bug is in neither place, the
    control still has it, and fails. It also fails if the property was written for the state after
    the prefix, or needs the prefix's bound, as chain replication does for its fail-stop servers.
    """
    function = prop.scenario.function
    arguments = {name: _correct(each) for name, each in prop.scenario.arguments}
    names = {name: _correct(each) for name, each in function.__globals__.items()}
    if function is servers_with_any_quorums:
        # The bug is to accept quorums that do not intersect, so the correct class needs others.
        names["first_leader"] = lambda kind, phases, *more: first_leader(kind, (3, 2), *more)
    with mock.patch.dict(function.__globals__, names):
        return _over_first_world(prop, partial(function, **arguments))


def _correct(value: Any) -> Any:
    """Return the nearest correct base of `value` if it is a buggy class, and otherwise `value`."""
    # `LeaseByTimer` is in a file of bugs, but models the correct lease.
    for each in value.__mro__ if isinstance(value, type) else ():
        if each is LeaseByTimer or each.__module__ not in bug_modules():
            return each
    return value


class _Started(Exception):
    """Ends a scenario at `World.of`, because the correct class may not follow a bug's prefix."""


def _over_first_world(prop: Property, scenario: Callable[[], object]) -> Property:
    """Return `prop` over the first world that `scenario` creates."""

    def stop(*processes: Any, **options: Any) -> NoReturn:
        raise _Started(processes, options)

    try:
        with mock.patch.object(World, "of", stop):
            scenario()
    except _Started as started:
        processes, options = started.args
        return replace(prop, scenario=Scenario(lambda: World.of(*processes, **options)))
    raise ValueError(f"{prop.scenario} does not call World.of; create its world in the function")
