"""A state graph in the DOT language of Graphviz."""

from __future__ import annotations

import textwrap
from collections.abc import Iterable, Iterator

from happysim.content.plain_text import count_of, plain, unescaped
from happysim.spec.property import Sort
from happysim.trace.export.state_graph import Edge, State, StateGraph
from happysim.trace.render.program_captions import program_caption

_RED, _GREEN = "#ffc9c9", "#b2f2bb"
# Longer lines are wrapped. That also keeps strings below Graphviz's limit of 16 KiB.
_LINE_MAX = 100


def dot(graph: StateGraph) -> str:
    """Return `graph` as DOT. A state's label omits the values that are the same in all states."""
    facts = [_facts(each) for each in graph.states]
    constant = set.intersection(*map(set, facts)) if len(facts) > 1 else set()
    is_goal = graph.prop is not None and graph.prop.sort is Sort.REACHABLE
    name = str(graph.scenario) if graph.prop is None else f"{graph.prop.name} of {graph.scenario}"
    lines = [
        f"graph [labelloc=t, labeljust=l, label={_label([name, *description(graph)])}];",
        'node [shape=box, fontname="monospace", fontsize=10];',
        'edge [fontname="monospace", fontsize=9];',
    ]
    for number, (state, own) in enumerate(zip(graph.states, facts, strict=True)):
        shown = [each for each in own if each not in constant]
        lines.append(f"s{number} [{_state(state, shown, is_goal)}];")
    for number, edge in enumerate(graph.edges):
        lines += _edge(number, edge, graph.states[edge.source])
    return "\n".join(["digraph states {", *(f"  {line}" for line in lines), "}"])


def description(graph: StateGraph) -> list[str]:
    """Return lines that give the size of `graph`, and say what its drawing leaves out."""
    states, edges = len(graph.states), len(graph.edges)
    lines = [f"{count_of(states, 'state')}, {count_of(edges, 'transition')}"]
    if graph.scenario.tables.declared.timing is not None:
        lines.append("the graph ignores the world's timing, so some of its paths may be impossible")
    if graph.is_truncated:
        lines.append(
            f"truncated at {graph.max_states:,} states: dashed states have more successors, "
            "and violations may be missing; raise --max-states"
        )
    if any(each.is_pruned for each in graph.states):
        lines.append("dotted states have successors outside the scenario's bounds")
    if graph.prop is not None and graph.marks is None:
        lines.append(f"{graph.prop.name} is a property of runs, so its violations are not marked")
    return lines


def _facts(state: State) -> list[str]:
    world = state.world
    history = str(world.possible_history).splitlines() if world.history_number >= 0 else []
    return [*world.lines(), *(f"history: {line}" for line in history)]


def _state(state: State, facts: list[str], is_goal: bool) -> str:
    heads, styles, attributes = [], [], []
    if state.start is not None:
        heads.append(f"initial state {state.start}".strip())
        attributes.append("peripheries=2")
    if state.found is not None:
        heads.append(_reason("reached" if is_goal else "violated", state.found))
    if state.deadlock is not None and (is_goal or state.found is None):
        heads.append(state.deadlock)
    if state.found is not None or state.deadlock is not None:
        styles.append("filled")
        attributes.append(f'fillcolor="{_GREEN if is_goal and state.deadlock is None else _RED}"')
    if state.is_cut or state.is_pruned:
        styles.append("dashed" if state.is_cut else "dotted")
    if styles:
        attributes.append(f'style="{",".join(styles)}"')
    return ", ".join([f"label={_label([*heads, *facts])}", *attributes])


def _edge(number: int, edge: Edge, source: State) -> Iterator[str]:
    target, texts = f"s{edge.target}", [str(edge.choice)]
    if step := program_caption(edge.choice, source.world, None):
        route = " -> ".join(filter(None, (step.drawn.source, step.drawn.node)))
        texts = [f"{route}: {step.event}" if route else step.event]
    if edge.target is None:
        target, label = f"e{number}", _label([edge.wrong or ""])
        yield f'{target} [label={label}, style="filled,rounded", fillcolor="{_RED}"];'
    elif edge.wrong is not None:
        texts.append(_reason("violated", edge.wrong))
    color = "" if edge.wrong is None else ", color=red, fontcolor=red"
    yield f"s{edge.source} -> {target} [label={_label(texts)}{color}];"


def _reason(word: str, reason: str) -> str:
    return f"{word}: {reason}" if reason else word


def _label(texts: Iterable[str]) -> str:
    """Return a DOT string that shows `texts` literally, as left-aligned lines."""
    lines = [line for text in texts for line in plain(unescaped(text)).split("\n")]
    parts = [part for line in lines for part in textwrap.wrap(line, _LINE_MAX)]
    return " + ".join(f'"{_escaped(part)}\\l"' for part in parts) or '""'


def _escaped(text: str) -> str:
    # Graphviz reads HTML entities in every label.
    # It mangles those of emoji, so other characters stay as they are, in DOT's default of UTF-8.
    return text.replace("\\", "\\\\").replace('"', '\\"').replace("&", "&amp;")
