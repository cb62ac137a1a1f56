"""Each invalid argument of `World.of` has its own error."""

from __future__ import annotations

import pytest

from happysim import Faults, Node, Script, Timing, World, explore, on, program, sleep
from happysim.errors import ScenarioError
from happysim.worlds.assembly import SHARED_TIMING, require_timer
from tests.support.nodes import Counter

CREATE = 'create each node with its name, as in Counter("a")'
FIRST = 'it is the first argument, as in Counter("n1")'
NAMES = "traces identify nodes by name"
ONCE = 'list each symmetric node once: symmetric=("n1", "n2", "n3")'


class Timed(Node):
    @on.timer("tick")
    def tick(self, host): ...


def sleeper():
    yield sleep(1)


def error_of(*processes, **options):
    with pytest.raises(ScenarioError) as caught:
        World.of(*processes, **options)
    return str(caught.value)


@pytest.mark.parametrize(
    ("processes", "text"),
    [
        ((), "World.of() has no nodes; pass at least one"),
        ((Counter,), f"World.of takes nodes and client scripts, not Counter; {CREATE}"),
        (([],), "World.of takes nodes and client scripts, not list; write World.of(*nodes)"),
        ((Counter(""),), f"a node's name must be a printable string, not ''; {FIRST}"),
        ((Counter(1),), f"a node's name must be a printable string, not 1; {FIRST}"),
        ((Counter("a\n"),), f"a node's name must be a printable string, not 'a\\n'; {FIRST}"),
        ((Counter("a~1"),), f"the name 'a~1' contains a space, '|' or '~'; {NAMES}"),
        ((Counter("a"), Counter("a")), f"the name 'a' is used twice; {NAMES}"),
    ],
)
def test_invalid_processes_are_rejected(processes, text):
    assert error_of(*processes) == text


@pytest.mark.parametrize(
    ("options", "text"),
    [
        ({"faults": 1}, "World.of(faults=1): write faults=Faults(crashes=1)"),
        ({"timing": 1}, "World.of(timing=1): write timing=Timing(latency=(0, 0.05))"),
        (
            {"faults": Faults(crashes=1, crashable=("c",))},
            "Faults(crashable=...): 'c' is not a node of this world; choose from 'a', 'b'",
        ),
        (
            {"faults": Faults(drops=1, droppable=("x",))},
            "Faults(droppable=...): 'x' is not a node of this world; choose from 'a', 'b', 'c'",
        ),
        ({"symmetric": "ab"}, f"World.of(symmetric=...): 'ab' is not a node of this world; {ONCE}"),
        (
            {"symmetric": ["a", ("a", "b")]},
            f"World.of(symmetric=...): 'a' is declared twice; {ONCE}",
        ),
        (
            {"symmetric": ("a", "b"), "faults": Faults(drops=1, droppable=("a", "c"))},
            "Faults(droppable=...) lists only some of the symmetric nodes a, b; list all of them "
            "or none",
        ),
        (
            {"timing": Timing(drifts={"c": 0})},
            "Timing(drifts=...): this world has no 'c'; it has 'a', 'b'",
        ),
        (
            {"timing": Timing(timers={"x": (0, 1)})},
            "Timing(timers=...): this world has no 'x'; it has 'sleep', 'tick', 'timeout'",
        ),
        (
            {"timing": Timing(links={("a", "x"): (0, 1)})},
            "Timing(links=...): this world has no ('a', 'x'); it has ('a', 'a'), ('a', 'b'), "
            "('a', 'c'), ('b', 'a'), ('b', 'b'), ('b', 'c'), ('c', 'a'), ('c', 'b'), ...",
        ),
    ],
)
def test_invalid_options_are_rejected(options, text):
    assert error_of(Timed("a"), Timed("b"), Script("c", sleeper), **options) == text


def test_symmetric_sets_are_limited_by_their_size_and_their_permutations():
    nodes = [Counter(f"n{number}") for number in range(60)]
    names = [node.name for node in nodes]
    assert "21 nodes in one set are too many" in error_of(*nodes, symmetric=names[:21])
    sets = names[:20], names[20:40], names[40:]
    assert "these 3 sets have too many permutations" in error_of(*nodes, symmetric=sets)
    assert World.of(*nodes[:2], symmetric=[["n0"], ["n1"]]).tables.symmetry is None


def test_a_timer_must_exist_unless_the_timing_is_that_of_a_whole_suite():
    require_timer(World.of(Timed("a")).tables, "tick", "here")
    with pytest.raises(ScenarioError, match=r"^here: this world has no timer 'x'; it has none$"):
        require_timer(World.of(Counter("a")).tables, "x", "here")
    token = SHARED_TIMING.set(Timing(timers={"tick": (1, 2), "x": (1, 2)}, drifts={"b": 0.1}))
    try:
        assert World.of(Timed("a")).tables.declared.timing == Timing(timers={"tick": (1, 2)})
    finally:
        SHARED_TIMING.reset(token)


@pytest.mark.parametrize("has_program", [False, True])
def test_symmetry_is_not_used_beside_a_program_which_may_hold_the_names(has_program):
    programs = [program("p", lambda: None)] if has_program else []
    report = explore(World.of(Timed("a"), Timed("b"), *programs, symmetric=("a", "b")))
    assert report.complete
    assert (report.in_full is None) == has_program
