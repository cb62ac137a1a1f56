"""The whole state graph of small scenarios."""

from __future__ import annotations

import pytest

from happysim import always, bounded, reachable, step_always
from happysim.spec.scenario import scenario_of
from happysim.trace.export.dot import description, dot
from happysim.trace.export.state_graph import state_graph
from tests.trace.export.test_formats import dials, gets_to_three

TURN = r'label="act d0 turn\l"'
START = r's0 [label="initial state\l" + "d0.at = 0\l", peripheries=2];'


def body(prop, max_states=9):
    """Return the lines for the states and edges of the graph of `prop`."""
    lines = dot(state_graph(prop.scenario, prop, max_states)).splitlines()
    assert (lines[0], lines[-1]) == ("digraph states {", "}")
    return [line.strip() for line in lines[4:-1]]


@pytest.mark.parametrize(
    ("sort", "values", "word", "color"),
    [(always, (0, 1), "violated", "#ffc9c9"), (reachable, (2,), "reached", "#b2f2bb")],
)
def test_a_state_shows_what_varies_and_is_filled_if_it_decides(sort, values, word, color):
    assert body(sort(dials)(lambda world: world["d0"].at in values)) == [
        START,
        r's1 [label="d0.at = 1\l"];',
        rf's2 [label="{word}\l" + "d0.at = 2\l", fillcolor="{color}", style="filled"];',
        f"s0 -> s1 [{TURN}];",
        f"s1 -> s2 [{TURN}];",
        f"s2 -> s1 [{TURN}];",
    ]


def test_a_step_that_violates_or_raises_is_red():
    red = "color=red, fontcolor=red"
    rises = step_always(dials)(lambda before, after: before["d0"].at < after["d0"].at)
    assert body(rises)[-2:] == [f"s1 -> s2 [{TURN}];", rf's2 -> s1 [{TURN} + "violated\l", {red}];']
    *_, error, edge = body(always(dials, jams=True)(lambda world: True))
    assert edge == f"s2 -> e2 [{TURN}, {red}];"
    assert error.startswith("e2 [label=")
    assert "ValueError: jammed" in error


@pytest.mark.parametrize(
    "bounds", [{"max_depth": 2}, {"within": lambda world: world["d0"].at < 2}], ids=list
)
def test_a_state_at_the_scenario_s_bounds_is_dotted(bounds):
    prop = always(bounded(**bounds)(lambda: dials(1)))(lambda world: True)
    assert body(prop) == [
        START,
        r's1 [label="d0.at = 1\l", style="dotted"];',
        f"s0 -> s1 [{TURN}];",
    ]
    assert description(state_graph(prop.scenario, prop, 9)) == [
        "2 states, 1 transition",
        "dotted states have successors outside the scenario's bounds",
    ]


def test_an_edge_back_from_the_greatest_depth_is_kept():
    graph = state_graph(scenario_of(bounded(max_depth=3)(lambda: dials(1))), None, 3)
    assert [(edge.source, edge.target) for edge in graph.edges] == [(0, 1), (1, 2), (2, 1)]
    assert [state.depth for state in graph.states] == [1, 2, 3]
    assert description(graph) == ["3 states, 3 transitions"]


def test_the_only_state_of_a_truncated_graph_is_dashed_and_shows_all_its_values():
    (state,) = body(gets_to_three, max_states=1)
    assert state.endswith('peripheries=2, style="dashed"];')
    assert "d0.jams = False" in state
