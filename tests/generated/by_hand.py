"""Compares proofs with the states that `world.choices()` and `world.step()` reach.

"The nodes never have these values" must not hold for any values that stepping reaches. A search for
each would be slow. So one search notes all the values that it checks, and such invariants are then
aimed at those that it has skipped, and at the deepest ones. Steps and quiescent states get the
same treatment.

It runs as a command in the folder of a `model.py`, and prints JSON.
"""

from __future__ import annotations

import contextlib
import json
import sys
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from importlib import import_module
from pathlib import Path
from types import ModuleType
from typing import Any

import happysim
from happysim import HandlerRaised, Property, World, always, explore, quiescent, step_always
from happysim.proofs import state_sets
from happysim.spec.verdict import without_doubts

_STATES_MAX = 150
# The search may need more states than the walk, which takes no step that has no effect.
_SEARCHED_STATES_MAX = 1500
_AIMED_MAX = 2
_FIELDS = ("value", "flag", "log", "turns", "done", "boots", "busy")
_STATUSES = "sorted((n.is_up, n.timers) for n in world.nodes(Peer))"
# The properties of a file that are functions of one state or step, and what they are checked on.
_OWN = {
    "my_always": always,
    "my_together": always,
    "my_reachable": always,
    "my_mutual_exclusion": always,
    "my_linearizable": always,
    "my_step_always": step_always,
    "my_quiescent": quiescent,
}

View = Callable[[World], str]
Decorator = Callable[..., Any]


@dataclass(eq=False)
class State:
    world: World
    # A search must reach it within this depth.
    depth: int


@dataclass
class Walk:
    """What a breadth-first walk has reached."""

    states: list[State] = field(default_factory=list)
    steps: list[tuple[State, State]] = field(default_factory=list)
    ends: list[State] = field(default_factory=list)
    # The depth at which it has stopped, if it is not complete.
    cut_at: int | None = None
    has_raised: bool = False

    def cases(self, kind: Decorator) -> list[tuple[State, ...]]:
        """Return the arguments on which a property of `kind` must be checked."""
        if kind is step_always:
            return list(self.steps)
        return [(state,) for state in (self.ends if kind is quiescent else self.states)]


def walk_by_hand(scenario: happysim.Scenario) -> Walk:
    bounds = scenario.bounds
    conditions = [condition for condition in (bounds.within, bounds.assuming) if condition]
    walk = Walk()
    visited = {}

    def reach(world: World, depth: int) -> State | None:
        # A world's own hash would take longer than its step.
        key = (id(world.tables), world.cells, world.ledger, world.history_number)
        if key not in visited and all(condition(world) for condition in conditions):
            visited[key] = State(world, depth)
            walk.states.append(visited[key])
        return visited.get(key)

    for start in scenario.worlds.values():
        reach(start, 1)
    for state in walk.states:
        if len(walk.states) > _STATES_MAX:
            walk.cut_at = state.depth + 1
            break
        has_ended = state.world.is_quiescent or state.world.is_terminal
        if has_ended and state.depth < (bounds.max_depth or sys.maxsize):
            walk.ends.append(state)
        for choice in state.world.choices():
            # A search may take a crash inside a handler as the handler and then a crash.
            depth = state.depth + (2 if choice.crashing else 1)
            if depth > (bounds.max_depth or sys.maxsize):
                continue
            try:
                after = reach(state.world.step(choice), depth)
            except HandlerRaised:
                walk.has_raised = True
                continue
            if after and not choice.crashing:
                walk.steps.append((state, after))
    return walk


def _view(module: ModuleType, expression: str) -> View:
    """Return a function that gives the nodes' fields in a state, and the value of `expression`."""
    read_more = eval(f"lambda world: {expression}", vars(module))
    text = Path("model.py").read_text(encoding="utf-8")
    names = [name for name in _FIELDS if f"self.{name}" in text] or ["value", "flag"]
    arrange = sorted if "symmetric=" in text else list
    peers = module.peers

    def view(world: World) -> str:
        nodes = [str([getattr(node, name) for name in names]) for node in peers(world)]
        return f"{' '.join(arrange(nodes))} {read_more(world)}"

    return view


def _property(kind: Decorator, scenario: Any, view: View, test: Callable[[str], bool]) -> Property:
    if kind is step_always:
        return kind(scenario)(lambda before, after: test(f"{view(before)} -> {view(after)}"))
    return kind(scenario)(lambda world: test(view(world)))


def _noting(seen: dict[str, bool]) -> Callable[[str], bool]:
    return lambda values: seen.setdefault(values, True)


def _never(wanted: str) -> Callable[[str], bool]:
    return lambda values: values != wanted


def _wrong_proofs(
    scenario: Any, walk: Walk, view: View, prover: str, kinds: list[Decorator]
) -> Iterator[str]:
    options: dict[str, Any] = {"max_worlds": _SEARCHED_STATES_MAX}
    options["beyond_bound"] = False
    options["past_exceptions"] = False
    if prover == "state_sets":
        options["by"] = state_sets()
        options["max_worlds"] = _STATES_MAX
        kinds = [kind for kind in kinds if kind is not quiescent]
    else:
        options["by"] = getattr(happysim, prover)()
        options["max_depth"] = walk.cut_at
    depth_max = options.get("max_depth") or sys.maxsize
    views = {state: view(state.world) for state in walk.states}
    # Each kind has its own search, because the others would turn some reductions off.
    for kind in kinds:
        # A search looks at no step from a state at its greatest depth.
        deepest = depth_max if kind is always else depth_max - 1
        cases = [case for case in walk.cases(kind) if case[0].depth <= deepest]
        reached = list(dict.fromkeys(" -> ".join(map(views.get, case)) for case in cases))
        if not reached:
            continue
        seen: dict[str, bool] = {}
        noting = _property(kind, scenario, view, _noting(seen))
        report = explore(scenario, noting, **options)
        if report.has_failure or not without_doubts(report[noting]).holds:
            return
        targets = [values for values in reached if values not in seen][:_AIMED_MAX]
        if kind is always:
            targets.append(reached[-1])
        for values in targets:
            aimed = _property(kind, scenario, view, _never(values))
            if without_doubts(happysim.check(aimed, **options)).holds:
                yield f"{prover}() proves an aimed {kind.__name__}: never {values}"


def _wrong_timed_proofs(scenario: Any, view: View) -> Iterator[str]:
    """Aim at the states of random timed runs, because steps by hand ignore the timing."""
    options: dict[str, Any] = {"beyond_bound": False, "past_exceptions": False}
    runs = happysim.uniform(runs=30, steps=20)
    seen: dict[str, bool] = {}
    explore(scenario, _property(always, scenario, view, _noting(seen)), by=runs, **options)
    for values in list(seen)[-_AIMED_MAX:]:
        aimed = _property(always, scenario, view, _never(values))
        verdict = happysim.check(aimed, by=happysim.bfs(), max_worlds=500, **options)
        is_proved = without_doubts(verdict).holds
        if is_proved and happysim.check(aimed, by=runs, **options).broken:
            yield f"bfs() proves an invariant that a timed run violates: never {values}"


def _is_true(prop: Property, states: tuple[State, ...]) -> bool:
    try:
        return prop(*(state.world for state in states)) in (True, None)
    except AssertionError:
        return False


def _refuted(module: ModuleType, walk: Walk, proved: list[str]) -> Iterator[str]:
    for name in proved:
        if walk.has_raised and name in _OWN:
            yield f"{name} is proved, but a handler raises"
        elif name in _OWN:
            expected = name != "my_reachable"
            prop = getattr(module, name)
            if any(_is_true(prop, case) != expected for case in walk.cases(_OWN[name])):
                yield f"{name} is proved, but steps by hand refute that"


def main(words: list[str]) -> int:
    """Print the wrong proofs.

    `words` are a strategy or "timed", an expression for aimed invariants to read, and the names
    of the file's properties for which a check has proved that there is no run.
    """
    prover, expression, *proved = words
    sys.path.insert(0, str(Path.cwd()))
    with contextlib.redirect_stdout(sys.stderr):
        module = import_module("model")
        view = _view(module, expression)
        # Its searches share one cache of steps.
        scenario = always(module.cluster)(lambda world: True).scenario
        if prover == "timed":
            wrong = list(_wrong_timed_proofs(scenario, view))
        else:
            walk = walk_by_hand(scenario)
            wrong = list(_refuted(module, walk, proved))
            wrong += _wrong_proofs(scenario, walk, view, prover, [always, step_always, quiescent])
            # The kernels cache most for an invariant that reads only nodes, so each file gets one.
            wrong += _wrong_proofs(scenario, walk, _view(module, _STATUSES), "bfs", [always])
    json.dump({"results": [{"text": text} for text in wrong]}, sys.stdout)
    return 0
