"""The `every_order` mark: model-checks an `async def` test over all schedules."""

from __future__ import annotations

import inspect
from unittest import TestCase

import pytest

from happysim.front.plugin.async_fixtures import with_fixtures
from happysim.front.plugin.settings import search_settings
from happysim.front.policies import policy_text
from happysim.front.reporting.counterexamples import show, shrink_and_prove
from happysim.front.reporting.errors_as_text import error_as_text
from happysim.programs.program import program
from happysim.programs.schedulers.nontermination import NeverEnds
from happysim.programs.states.instance import PytestOutcome
from happysim.search.check import explore
from happysim.search.until_raised import until_raised
from happysim.spec.verdict import Broken, Holds, Verdict
from happysim.worlds.world import World

MARK = "every_order"
_OF_PROGRAM, _OF_WORLD = tuple(program.__kwdefaults__ or ()), ("faults", "allows")
_OPTIONS = sorted({*_OF_PROGRAM, *_OF_WORLD, *(explore.__kwdefaults__ or ())})


def judge(item: pytest.Function, mark: pytest.Mark) -> None:
    """Search all that may happen to a test; it fails with the shortest run that breaks it."""
    if isinstance(item.instance, TestCase):
        pytest.fail(f"{item.name}: {MARK} runs no unittest.TestCase; use fixtures", pytrace=False)
    if not inspect.iscoroutinefunction(item.obj):
        pytest.fail(f"{item.name}: only an `async def` test runs in {MARK}", pytrace=False)
    if wrong := [*mark.args, *(name for name in mark.kwargs if name not in _OPTIONS)]:
        known = ", ".join(f"{name}=" for name in _OPTIONS)
        pytest.fail(f"{MARK} has no option {wrong[0]!r}; it takes {known}", pytrace=False)
    main = with_fixtures(item)
    main.__module__ = item.module.__name__  # Makes an installed test's package the user's.
    options = {"folder": item.funcargs.get("tmp_path"), **mark.kwargs}
    own = {name: options.pop(name) for name in _OF_PROGRAM if name in options}
    world = {name: options.pop(name) for name in _OF_WORLD if name in options}

    def scenario() -> World:
        return World.of(program(item.originalname, main, **own), **world)

    try:
        chosen, budgets = search_settings(item.config)
        policy = chosen.for_default(options.get("by"))
        if policy is not None and policy is not options.get("by"):
            item.user_properties.append(("policy", f"{item.name}: by={policy_text(policy)}"))
        verdict, _ = until_raised(scenario, **{**budgets, **options, "by": policy})
    except Exception as error:
        refused = error_as_text(error)
    else:
        refused = ""
    if refused:
        pytest.fail(refused, pytrace=False)
    _conclude(item, verdict)


def _conclude(item: pytest.Function, verdict: Verdict) -> None:
    if isinstance(verdict, Broken):
        pytest.fail(show(shrink_and_prove(verdict)), pytrace=False)
    if not isinstance(verdict, Holds):
        pytest.fail(f"{item.name}: {verdict}", pytrace=False)
    for note in verdict.notes:
        if isinstance(note, NeverEnds):
            pytest.fail(f"{note}\nWhere that is meant, write {MARK}(daemon=True)", pytrace=False)
    for note in verdict.notes:
        if isinstance(note, PytestOutcome):
            getattr(pytest, note.function)(note.reason)
