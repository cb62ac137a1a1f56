"""A failed assertion in a property is a violation, with the same reason from every entry point."""

import importlib.util
import subprocess
import sys

import pytest

from happysim import (
    Node,
    PropertyError,
    World,
    action,
    always,
    bfs,
    check,
    eventually,
    leads_to,
    monitor,
    quiescent,
    reachable,
    smt,
    step_always,
    swarm,
    together,
    uniform,
)
from happysim.errors import ProtocolError
from happysim.spec.verdict import without_doubts
from tests.support.tables import slow_case


class Lamp(Node):
    lit: bool = False
    seen: set[str] = {"y", "x"}

    @action(when=lambda self: not self.lit)
    def light(self, host):
        self.lit = True

    def check_dark(self):
        assert not self.lit


def lamps():
    return World.of(Lamp("a"), Lamp("b"))


def dark(world):
    assert not world["a"].lit


def lit(world):
    assert world["a"].lit


DARK = 'assert not world["a"].lit'


@pytest.mark.parametrize("by", [bfs(), uniform(1), swarm(1, runs=20), smt()], ids=str)
def test_a_failed_assert_is_a_violation_under_every_policy(by):
    verdict = check(always(lamps)(dark), by=by)
    assert (verdict.broken, verdict.reason) == (True, DARK)


@pytest.mark.parametrize("by", [bfs(), slow_case(swarm(1, runs=20))], ids=str)
def test_every_sort_of_safety_property_may_assert(by):
    @step_always(lamps)
    def stays(before, after):
        assert before["a"].lit == after["a"].lit

    @monitor(lamps)
    class Watch:
        def __call__(self, world, name):
            dark(world)

    both = together(lamps, always(lamps)(dark), name="both")
    reasons = [check(p, by=by).reason for p in (stays, Watch, quiescent(lamps)(dark), both)]
    changed = (
        'assert before["a"].lit == after["a"].lit, '
        'where before["a"].lit = False; after["a"].lit = True'
    )
    assert reasons == [changed, DARK, DARK, f"dark: {DARK}"]


@pytest.mark.slow
def test_in_a_goal_a_failed_assert_means_not_yet():
    def never(world):
        assert world["a"].name == "z"

    for goal in (eventually(lamps), leads_to(lamps, lambda world: True), reachable(lamps)):
        assert check(goal(lit)).holds
        assert check(goal(never)).broken
    assert 'assert world["a"].name == "z"' in check(eventually(lamps)(never)).reason
    assert len(check(reachable(lamps)(lit)).schedule) == 1
    assert not check(eventually(lamps)(lit), by=swarm(1, runs=1)).broken


def test_an_assert_is_not_swallowed_by_a_predicate_that_returns_its_answer():
    def mixed(world):
        dark(world)
        return world["b"].lit and world["a"].lit

    with pytest.raises(PropertyError, match="state an invariant, use @always"):
        check(reachable(lamps)(mixed))
    with pytest.raises(PropertyError, match="AssertionError"):
        check(leads_to(lamps, mixed)(lit))


def conditional(world):
    if world["a"].lit:
        lit(world)


def by_method(world):
    for node in world.nodes():
        if node.name == "z":
            node.check_dark()


def by_fail(world):
    if "z" in world:
        pytest.fail("no such node")


@pytest.mark.parametrize("function", [conditional, by_method, by_fail])
def test_a_property_that_only_asserts_holds_even_where_no_assert_runs(function):
    assert without_doubts(check(always(lamps)(function))).holds


def no_assert(world):
    len(world.nodes())


def discards(world):
    assert "a" in world
    all(node.lit for node in world.nodes())


def returns_none(world):
    assert "a" in world
    return world["a"].lit or None


@pytest.mark.parametrize("function", [no_assert, discards, returns_none])
def test_a_forgotten_return_is_still_reported(function):
    with pytest.raises(PropertyError, match="is a `return` missing"):
        check(always(lamps)(function))


def test_pytest_fail_is_a_violation_and_pytest_skip_is_not():
    assert check(always(lamps)(lambda world: pytest.fail("too dark"))).reason == "too dark"
    with pytest.raises(ProtocolError, match="would end the check"):
        check(always(lamps)(lambda world: pytest.skip("later")))


def with_message(world):
    shining = [node for node in world.nodes() if node.lit]
    assert len(shining) < 2, f"{len(shining)} lamps"


def of_all(world):
    assert all(node.name == "a" or not node.lit for node in world.nodes() if type(node) is Lamp)


def with_objects(world):
    token = object()
    assert token in world["a"].seen


def consuming(world):
    waiting = [1, 2]
    assert waiting.pop() == 3


REASONS = {
    with_message: (
        "2 lamps: assert len(shining) < 2, where len(shining) = 2; shining = [<Lamp a>, <Lamp b>]"
    ),
    of_all: (
        'assert all(node.name == "a" or not node.lit for node in '
        "world.nodes() if type(node) is Lamp), where node.name = 'b'; node = <Lamp b>"
    ),
    with_objects: (
        """assert token in world["a"].seen, where token = <object>; world["a"].seen = {'x', 'y'}"""
    ),
    consuming: "assert waiting.pop() == 3",
}


@pytest.fixture(scope="module")
def not_rewritten():
    """This module as a plain import makes it."""
    spec = importlib.util.spec_from_file_location("plain_assertions", __file__)
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module


@pytest.mark.parametrize("function", REASONS)
def test_the_reason_is_the_same_with_and_without_pytests_rewriting(function, not_rewritten):
    plain = always(not_rewritten.lamps)(getattr(not_rewritten, function.__name__))
    assert check(always(lamps)(function)).reason == check(plain).reason == REASONS[function]


def test_without_source_the_reason_is_the_message():
    names = {}
    exec("def dark(world):\n    assert not world['a'].lit, 'lit'", names)
    assert check(always(lamps)(names["dark"])).reason == "lit"


PROJECT = """
from happysim import Node, World, action, always

class Lamp(Node):
    lit: bool = False

    @action
    def light(self, host):
        self.lit = True

def lamps():
    return World.of(Lamp("a"), Lamp("b"))

@always(lamps)
def dark(world):
    assert not world["a"].lit
"""


@pytest.mark.slow  # It starts two processes.
def test_the_command_line_saves_a_trace_that_replays(tmp_path):
    (tmp_path / "lamp.py").write_text(PROJECT)

    def run(*words):
        command = [sys.executable, "-m", "happysim", *words]
        return subprocess.run(command, cwd=tmp_path, text=True, capture_output=True, check=False)

    checked = run("check", "lamp.py", "--save", "traces")
    assert (checked.returncode, DARK in checked.stdout) == (1, True), checked.stderr
    (trace,) = tmp_path.rglob("*.trace")
    assert DARK in run("replay", str(trace)).stdout


def test_the_reason_names_the_node_of_an_inner_loop():
    def unseen(world):
        assert not any(item == "x" for lamp in world.nodes(Lamp) for item in lamp.seen)

    assert check(always(lamps)(unseen)).reason.endswith("where item = 'x'; lamp = <Lamp a>")
