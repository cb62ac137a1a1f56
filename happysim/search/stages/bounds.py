"""Settles the scenario and the `Bounds` of a search, from the arguments of `explore`."""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import TypeVar

from happysim.search.stages.option_checks import check_bounds, check_policy, reject_unsupported
from happysim.search.stages.option_notes import ignored
from happysim.search.strategies.portfolio import Portfolio
from happysim.spec.constraint import combined, parts_of
from happysim.spec.declared_bounds import lost_options
from happysim.spec.policy import capabilities
from happysim.spec.property import Property
from happysim.spec.report import OwnNote, Report
from happysim.spec.scenario import Bounds, Scenario
from happysim.spec.suite import is_of_suite, with_own_seed

_T = TypeVar("_T")


def with_history_variables(scenario: Scenario, properties: Sequence[Property]) -> Scenario:
    """Return `scenario` with the history variables in its states that `properties` read."""
    return scenario.keeping(past for prop in properties for past in prop.scenario.pasts)


def validated_bounds(given: Bounds, scenario: Scenario, properties: Sequence[Property]) -> Bounds:
    """Return the `given` bounds, with those that are None taken from `scenario`.

    Raises `ScenarioError` if one is invalid, and `PropertyError` if the strategy cannot check one
    of `properties`.
    """
    declared = scenario.bounds
    policy = _given_or(given.by, declared.by or Portfolio())
    check_policy(policy)
    constraint = combined(
        _given_or(given.within, declared.within), _given_or(given.assuming, declared.assuming)
    )
    _, assumption = parts_of(constraint)
    bounds = replace(
        given,
        max_depth=_given_or(given.max_depth, declared.max_depth),
        max_worlds=_given_or(given.max_worlds, declared.max_worlds),
        seconds=_given_or(given.seconds, declared.seconds),
        memory_mib=_given_or(given.memory_mib, declared.memory_mib),
        within=constraint,
        by=with_own_seed(policy, scenario),
        assuming=assumption,
    )
    check_bounds(bounds)
    seconds_max = capabilities(policy).seconds_max
    if seconds_max is not None:  # The watchdog enforces the strategy's own limit too.
        bounds = replace(bounds, seconds=min(seconds_max, bounds.seconds or math.inf))
    reject_unsupported(properties, policy)
    return bounds


def lost_bounds(report: Report, scenario: Scenario, bounds: Bounds) -> Iterator[OwnNote]:
    """Yield a note for each option of a function that `scenario` only calls."""
    if is_of_suite(scenario):
        return
    within, _ = parts_of(bounds.within)
    chosen = None if capabilities(bounds.by).has_all_searches else bounds.by
    for option, function in lost_options(scenario, replace(bounds, within=within, by=chosen)):
        note = ignored(option, f"because {scenario} does not inherit the @bounded of {function}")
        for prop in report.verdicts:
            yield prop, note


def _given_or(given: _T | None, declared: _T) -> _T:
    return declared if given is None else given
