"""Checks that can never fail because of how they are written, each beside its correct form."""

import runpy
import subprocess
import sys

import pytest

from happysim import (
    Node,
    PropertyError,
    ScenarioError,
    Script,
    World,
    action,
    always,
    bfs,
    call,
    check,
    no_deadlock,
    on,
    program,
    step_always,
)
from happysim.objects import Read


class Pair(Node):
    pc: list[str] = ["idle", "idle"]

    @action(when=lambda self: self.pc[0] == "idle")
    def enter(self, host):
        self.pc[0] = "cs"


def pair():
    return World.of(Pair("p"))


def warnings(prop):
    verdict = check(prop, by=bfs())
    assert verdict.holds
    return " ".join(note for note in verdict.notes if note.is_caveat)


def message_inside(world):
    return all(len(each.pc) == 2 or "lost" for each in world.nodes(Pair))


def message_outside(world):
    return all(len(each.pc) == 2 for each in world.nodes(Pair)) or "lost"


def count_of_typo(world):
    return world["p"].pc.count("crit") <= 1


def count_of_state(world):
    return world["p"].pc.count("cs") <= 1


def elements_typo(world):
    return not (world["p"].pc[0] == "CS" and world["p"].pc[1] == "CS")


def elements(world):
    return not (world["p"].pc[0] == "cs" and world["p"].pc[1] == "cs")


def any_typo(world):
    if any(each.pc[0] == "CS" for each in world.nodes(Pair)):
        assert world["p"].pc[1] == "idle"


def any_state(world):
    if any(each.pc[0] == "cs" for each in world.nodes(Pair)):
        assert world["p"].pc[1] == "idle"


def list_without_all(world):
    assert [each.pc[0] == "idle" for each in world.nodes(Pair)]


def one_side(before, after):
    return len(before["p"].pc) >= len(before["p"].pc)


def both_sides(before, after):
    return len(after["p"].pc) >= len(before["p"].pc)


@pytest.mark.parametrize(
    ("kind", "slip", "right", "said"),
    [
        (always, count_of_typo, count_of_state, "was always 0"),
        (always, elements_typo, elements, "was never true"),
        (always, any_typo, any_state, "was never true"),
        (step_always, one_side, both_sides, "never reads `after`"),
    ],
)
def test_a_check_that_cannot_fail_is_vacuous(kind, slip, right, said):
    assert said in check(kind(pair)(slip)).reason
    assert check(kind(pair)(right)).holds


def is_idle(world):
    return world["p"].pc[1] == "idle"


def with_reason(world):
    return is_idle(world), "it is busy"


def each_idle(world):
    return [place == "idle" for place in world["p"].pc]


def tuple_of_helper(world):
    assert with_reason(world)


def list_of_helper(world):
    assert each_idle(world)


def dropped_result(world):
    assert world["p"].pc
    is_idle(world)


def checks_itself(world):
    assert world["p"].pc
    return len(world["p"].pc) == 2


def checks_through_another(world):
    return all(checks_itself(world) for _ in world["p"].pc)


def drops_only_checked_results(world):
    assert is_idle(world)
    checks_itself(world)
    checks_through_another(world)


def test_the_result_of_a_helper_that_asserts_may_be_dropped():
    assert check(always(pair)(drops_only_checked_results)).holds


@pytest.mark.parametrize(
    ("slip", "said"),
    [
        (message_inside, "takes the message"),
        (list_without_all, "without all"),
        (tuple_of_helper, "asserts a tuple"),
        (list_of_helper, "without all"),
        (dropped_result, "drops the result of is_idle"),
    ],
)
def test_a_check_that_is_always_true_is_an_error(slip, said):
    with pytest.raises(PropertyError, match=said):
        check(always(pair)(slip))
    assert check(always(pair)(message_outside)).holds


def test_an_assertion_of_a_tuple_is_an_error(tmp_path):
    path = tmp_path / "slip.py"
    path.write_text("def idle(world):\n    assert (world['p'].pc[0] == 'idle', 'busy')\n")
    with pytest.warns(SyntaxWarning):
        idle = runpy.run_path(str(path))["idle"]
    with pytest.raises(PropertyError, match="line 2 asserts a tuple"):
        check(always(pair)(idle))


ASSERTING = """
from happysim import Node, World, action, always, check

class Failing(Node):
    @action
    def fail(self, host):
        assert False

print(*check(always(lambda: World.of(Failing("a")))(lambda world: world["a"].is_up)).doubts)
"""


@pytest.mark.slow
def test_nothing_passes_if_python_has_removed_the_assertions():
    command = [sys.executable, "-O", "-c", ASSERTING]
    output = subprocess.run(command, capture_output=True, text=True, check=True).stdout
    assert "no `assert` was checked" in output


class Store(Node):
    @on(Read)
    def read(self, host, sender, request):
        host.respond(None)


def reading():
    yield call("s", Read())


def forgetful():
    yield from reading()
    reading()


def test_a_script_that_drops_a_generator_is_an_error():
    with pytest.raises(ScenarioError, match=r"calls reading\(\) in line"):
        check(no_deadlock(World.of(Store("s"), Script("c", forgetful))))
    assert not warnings(no_deadlock(World.of(Store("s"), Script("c", reading))))


STOCK, LIMITS, SOLD = {"n": 1}, {"n": 0}, 0


async def sell():
    global SOLD
    STOCK["n"], SOLD = LIMITS["n"], 1


def shop():
    return World.of(program("shop", sell))


def stock_directly(world):
    return all(each >= 0 for each in STOCK.values())


def sold_directly(world):
    return not world["shop"].is_done or SOLD <= 1


def through_read(world):
    return world["shop"].read(lambda: STOCK["n"] + SOLD) >= LIMITS["n"]


def test_a_property_that_reads_a_global_of_a_program_directly_is_vacuous():
    assert "the initial `STOCK.values`" in check(always(shop)(stock_directly)).doubts[0]
    assert "the initial `SOLD`" in check(always(shop)(sold_directly)).doubts[0]
    assert check(always(shop)(through_read)).holds


@pytest.mark.parametrize("is_hidden", [True, False])
def test_an_assertion_whose_failure_is_caught_is_an_error(is_hidden):
    def catches_all(world):
        try:
            assert world["p"].pc[0] == "idle"
        except Exception:
            return True

    def catches_lookups(world):
        try:
            assert world["p"].pc[0] == "idle"
        except IndexError:
            return True

    if is_hidden:
        with pytest.raises(PropertyError, match="hides a failure of line"):
            check(always(pair)(catches_all))
    else:
        assert check(always(pair)(catches_lookups)).broken
