"""Runs as ITF and Mermaid, and state graphs as DOT."""

from __future__ import annotations

import html
import re

import pytest

from happysim import (
    Node,
    World,
    action,
    always,
    bfs,
    bounded,
    check,
    eventually,
    explore,
    reachable,
    simulated,
    step_always,
)
from happysim.content.plain_text import plain
from happysim.search.verdict_run import run_of
from happysim.trace.export.dot import dot
from happysim.trace.export.itf import itf
from happysim.trace.export.mermaid import mermaid
from happysim.trace.export.state_graph import state_graph
from tests.support.awkward import NAMES, TEXT, nothing_is_heard
from tests.support.json_output import strict_json
from tests.support.saved_programs import never_done


class Dial(Node):
    """Turns through 0, 1, 2, 1, 2 and so on. With `jams`, it raises at 2."""

    jams: bool = False
    at: int = 0

    @action
    def turn(self, host):
        if self.jams and self.at == 2:
            raise ValueError("jammed")
        self.at = self.at % 2 + 1


def dials(count=1, jams=False) -> World:
    return World.of(*[Dial(f"d{number}", jams) for number in range(count)])


@eventually(dials)
def gets_to_three(world):
    return world["d0"].at == 3


@always(dials, count=2)
def not_both_at_two(world):
    return not all(each.at == 2 for each in world.nodes())


def run_for(prop, by=None):
    return run_of(check(prop, by=by))


def big(number: int) -> dict[str, str]:
    return {"#bigint": str(number)}


def test_itf_has_the_form_of_each_value() -> None:
    trace = strict_json(itf(run_for(nothing_is_heard)))
    assert [set(state) for state in trace["states"]] == [{"#meta", *trace["vars"]}] * 3
    assert "loop" not in trace
    text = TEXT.replace("\ud800", "\\ud800")
    assert trace["#meta"]["reason"] == text
    said = {"tag": "Say", "value": {"text": text}}
    assert trace["states"][1]["in_flight"] == [
        {"source": NAMES[0], "target": NAMES[1], "message": said}
    ]
    assert trace["states"][0]["faults_left"] == {"#map": [["drops", big(1)]]}
    tagged = {"fields": {"#map": [["tag", "t"], ["value", big(1)]]}}
    assert dict(trace["states"][2]["nodes"]["#map"])[NAMES[1]]["fields"]["heard"]["#map"] == [
        ["text", text],
        ["numbers", [big(2**70), big(-1), True, {"tag": "float", "value": "nan"}]],
        [
            {"#tup": [big(1), {"tag": "NoneType", "value": {}}]},
            {"#set": [{"tag": "float", "value": "1.5"}]},
        ],
        [
            "others",
            [
                {"tag": "bytes", "value": "ff"},
                {"tag": "Role", "value": "LEADER"},
                {"tag": "Decimal", "value": {"parts": ["1.0"]}},
                {"tag": "Tagged", "value": tagged},
            ],
        ],
    ]


def test_a_lasso_is_a_loop_in_both_formats() -> None:
    run = run_for(gets_to_three, bfs())
    trace = strict_json(itf(run))
    values = [state["nodes"]["#map"][0][1]["fields"]["at"] for state in trace["states"]]
    assert (values, trace["loop"]) == ([big(0), big(1), big(2), big(1)], 1)
    assert mermaid(run).splitlines()[2:7] == [
        "    Note over p0: 1. act turn<br/>at: 0 -> 1",
        "    loop forever",
        "        Note over p0: 2. act turn<br/>at: 1 -> 2",
        "        Note over p0: 3. act turn<br/>at: 2 -> 1",
        "    end",
    ]


def test_a_step_that_raises_has_no_state() -> None:
    run = run_for(always(dials, jams=True)(lambda world: True))
    trace = strict_json(itf(run))
    assert (len(trace["states"]), trace["#meta"]["failed_action"]) == (3, "act d0 turn")
    assert "ValueError: jammed" in mermaid(run).splitlines()[-1]


@pytest.mark.parametrize("is_timed", [False, True])
def test_programs_are_exported_by_their_own_names(is_timed: bool) -> None:
    run = run_for(never_done, simulated() if is_timed else None)
    first, *_, last = strict_json(itf(run))["states"]
    assert [dict(each["programs"]["#map"])["ann"]["done"] for each in (first, last)] == [
        False,
        True,
    ]
    assert ("time_ns" in last["#meta"]) == is_timed
    drawn = mermaid(run)
    assert re.findall("participant .* as (.*)", drawn) == ["server", "ann"]
    assert "p1->>p0: " in drawn


def test_mermaid_shows_the_users_text_literally() -> None:
    def decoded(text: str) -> str:
        return re.sub(r"#(\d+);", lambda code: chr(int(code[1])), text.replace("<br/>", "\n"))

    drawn = mermaid(run_for(nothing_is_heard), title="wrap: no")
    assert not re.search(r'[#;<%"\\`$&]|[^ -~\n]|wrap:', re.sub(r"#\d+;|<br/>", "", drawn))
    assert tuple(map(decoded, re.findall(r"participant p\d as (.*)", drawn))) == NAMES
    assert decoded(drawn.splitlines()[-1]) == f"    Note over p0,p1: broken: {plain(TEXT)}"


def test_the_graph_has_the_states_and_transitions_that_a_search_counts() -> None:
    graph = state_graph(not_both_at_two.scenario, not_both_at_two, 9)
    report = explore(not_both_at_two.scenario, by=bfs())
    assert (len(graph.states), len(graph.edges)) == (report.worlds, report.steps) == (9, 18)
    lines = dot(graph).splitlines()
    (first,) = [each for each in lines if "peripheries=2" in each]
    (violating,) = [each for each in lines if "filled" in each]
    assert re.findall(r"d\d\.\w+ = \w+", first) == ["d0.at = 0", "d1.at = 0"]
    assert re.findall(r"violated|at = \d", violating) == ["violated", "at = 2", "at = 2"]
    assert "truncated" not in dot(graph)


def test_a_truncated_graph_says_so() -> None:
    text = dot(state_graph(not_both_at_two.scenario, not_both_at_two, 8))
    assert "truncated at 8 states" in text
    assert (text.count('style="dashed"'), text.count("filled")) == (2, 0)


@bounded(within=lambda world: world["d0"].at < 2)
def below_two() -> World:
    return dials()


@pytest.mark.parametrize(
    ("prop", "mark"),
    [
        (reachable(dials)(lambda world: world["d0"].at == 2), r'"reached\l"'),
        (step_always(dials)(lambda old, new: new["d0"].at > old["d0"].at), ", color=red"),
        (always(dials, jams=True)(lambda world: True), "ValueError: jammed"),
        (always(below_two)(lambda world: True), 'style="dotted"'),
        (always(dials)(lambda world: not world.history.calls), "3 states"),
        (gets_to_three, "violations are not marked"),
    ],
)
def test_the_graph_marks_each_kind_of_property(prop, mark: str) -> None:
    assert dot(state_graph(prop.scenario, prop, 10)).count(mark) == 1


def test_dot_shows_the_users_text_literally() -> None:
    text = dot(state_graph(nothing_is_heard.scenario, nothing_is_heard, 10))
    strings = re.findall(r'"((?:[^"\\\n]|\\.)*)\\l"', text)
    shown = [html.unescape(re.sub(r"\\(.)", r"\1", each)) for each in strings]
    assert "&#" not in text.replace("&amp;#", "")  # Graphviz mangles the entity of an emoji
    assert f"violated: {plain(TEXT)}" in "\n".join(shown)
