"""A trace gets the property that it names, over the scenario that its headers describe."""

from __future__ import annotations

import sys
from dataclasses import replace
from pathlib import Path
from types import ModuleType

import pytest

from happysim import always, must_break
from happysim.model.raised import AfterRaise
from happysim.spec.property import Sort
from happysim.trace.file import resolve as resolving
from happysim.trace.file.format import Step, Trace, TraceError, portable
from happysim.trace.file.resolve import folder_to_replay, resolve, start_of, with_saved_draws
from tests.support.nodes import chain, fork

CHAIN = "tests.support.nodes:chain"
TRACE = Trace("counting:low", CHAIN, (), "", "", "", Step("", "?"), ())


@pytest.fixture
def module(monkeypatch):
    """Return the module `counting`, whose property `low` is the one that `TRACE` names."""

    def low(world):
        return world["n"].count < 2

    module = ModuleType("counting")
    low.__module__ = module.__name__
    module.low = must_break(always(chain)(low))
    monkeypatch.setitem(sys.modules, "counting", module)
    monkeypatch.setattr(resolving, "import_below", lambda *_: module)
    return module


def resolved(**headers):
    return resolve(replace(TRACE, **headers), Path("nowhere"))


def test_a_plain_trace_gets_the_very_property_of_its_module(module):
    assert resolved() is module.low


@pytest.mark.parametrize(
    "headers",
    [
        {"arguments": (("limit", 5),)},
        {"loose": True},
        {"after_raise": AfterRaise.CRASH},
        {"call_seconds": 0.5},
    ],
)
def test_each_header_that_changes_the_scenario_gives_a_case_of_the_property(module, headers):
    prop = resolved(**headers)
    assert {name: getattr(prop.scenario, name) for name in headers} == headers
    assert (prop.name, prop.must_break) == ("low", True)
    assert prop.case_of is module.low


def test_every_scenario_of_a_property_has_no_handler_raises(module):
    prop = resolved(prop="counting:no_handler_raises")
    assert (prop.sort, prop.scenario.function) == (Sort.NO_RAISE, chain)


@pytest.mark.parametrize(
    ("headers", "error"),
    [
        ({"prop": "counting:high"}, "counting no longer has a property 'high'; it has low;"),
        ({"scenario": "counting:old"}, f"low is now a property of {CHAIN}, not of counting:old;"),
        ({"arguments": (("size", 1),)}, "the arguments do not match the scenario"),
        ({"test": "test_a.py::test_b"}, "this trace is of a test or of `happysim try`"),
        (
            {"prop": "counting:no_handler_raises", "scenario": "counting:old"},
            "counting no longer has a property of counting:old$",
        ),
    ],
)
def test_a_name_that_does_not_fit_is_an_error(module, headers, error):
    with pytest.raises(TraceError, match=f"^trace: {error}"):
        resolved(**headers)


def test_a_test_supplies_the_arguments_that_its_trace_leaves_out(module):
    bound = module.low.over(chain, limit=7)
    headers = {"test": "test_a.py::test_b", "bound": bound, "scenario": "other_mode:chain"}
    assert resolved(**headers) is bound
    assert resolved(**headers, arguments=(("limit", 4),)).scenario.arguments == (("limit", 4),)
    assert resolved(**headers, prop="counting:no_handler_raises").sort is Sort.NO_RAISE
    with pytest.raises(TraceError, match="not of other_mode:fork"):
        resolved(**{**headers, "scenario": "other_mode:fork"})


def test_a_property_that_is_not_the_one_of_its_name_cannot_be_replayed(module):
    others = always(chain)(lambda world: True), module.low.over(fork)
    cases = [*((TRACE, other) for other in others), (replace(TRACE, prop="gone:low"), module.low)]
    for trace, prop in cases:
        with pytest.raises(TraceError, match="a replay could not find"):
            folder_to_replay(trace, prop, Path())


def test_only_an_older_simulation_of_programs_draws_from_one_stream(module):
    older = replace(TRACE, steps=(Step("fire app next 'it begins'", "?"),))
    assert with_saved_draws(module.low, older).scenario.has_old_draws
    assert with_saved_draws(module.low, replace(older, has_draws=True)) is module.low
    assert with_saved_draws(module.low, TRACE) is module.low


def test_an_initial_state_that_cannot_be_made_names_the_line_to_blame(module):
    trace = replace(TRACE, lines={"scenario": 3, "start": 4})
    with pytest.raises(TraceError, match=r"^trace, line 4: .* has no initial state 'late'"):
        start_of(replace(trace, start="late"), module.low)
    with pytest.raises(TraceError, match=r"^trace, line 3: .*division by zero"):
        start_of(trace, module.low.over(lambda: 1 / 0))


@pytest.mark.parametrize(
    ("name", "file_name"),
    [
        ("safe[3-nodes].low", "safe[3-nodes].low"),
        ("a/b: c", "a_b_c"),
        (".hidden", "_hidden"),
        ("-flag", "_flag"),
        ("", "_"),
        ("CON", "_CON"),
        ("com1.safe", "_com1.safe"),
        ("consensus", "consensus"),
        ("x" + "é" * 60, "x" + "é" * 49),
    ],
)
def test_a_file_name_is_valid_on_every_system(name, file_name):
    assert portable(name) == file_name
