"""The checker returns flags: whether a result is cacheable, is out of bounds, or ends a search."""

from __future__ import annotations

from typing import Any

from happysim import Property, World, always, quiescent, step_always
from happysim.kernel.contract import DONE, FOUND, LOCAL, OUTSIDE
from happysim.search.property_checker import PropertyChecker
from tests.support.nodes import Ping, chain, one_node


def checker_of(world: World, *properties: Property, within: Any = None) -> PropertyChecker:
    return PropertyChecker(world.tables, properties, within)


def test_a_result_is_local_if_it_reads_local_states_but_no_messages_or_faults() -> None:
    world = one_node(lambda node, host: host.send("n", Ping()))

    def bits(function: Any) -> int:
        return checker_of(world, always(world)(function)).world(0, world.numbers)

    assert bits(lambda world: world["n"].value == 0) == LOCAL
    assert bits(lambda world: len(world.in_flight) == 0) == 0
    assert bits(lambda world: world.faults_left["drops"] == 0) == 0
    assert bits(lambda world: world.partition is None) == 0


def test_a_finding_keeps_its_position_and_the_property_is_not_evaluated_again() -> None:
    world = chain()
    asked = []

    @always(chain)
    def wrong(world: World) -> str:
        asked.append(world["n"].count)
        return "wrong"

    fine = always(chain)(lambda world: True)
    checker = checker_of(world, wrong, fine)
    assert checker.world(7, world.numbers) == LOCAL | FOUND
    assert (checker.findings[wrong].at, checker.findings[wrong].reason) == (7, "wrong")

    checker.world(8, world.step("act n up").numbers)
    assert asked == [0, 0]  # The second call observes which check has failed.
    assert checker.findings[wrong].at == 7


def test_the_checker_is_done_when_every_property_is_decided() -> None:
    world = chain()
    one, other = (always(chain)(lambda world: False) for _ in range(2))
    late = always(chain)(lambda world: world["n"].count == 0)

    assert checker_of(world, one, other).world(0, world.numbers) & DONE
    checker = checker_of(world, one, late)
    assert not checker.world(0, world.numbers) & DONE
    assert checker.world(1, world.step("act n up").numbers) & DONE


def test_states_outside_the_bound_are_not_evaluated() -> None:
    checker = checker_of(chain(), always(chain)(lambda world: False), within=lambda world: False)

    assert checker.world(0, chain().numbers) & OUTSIDE
    assert not checker.findings


def test_the_checker_asks_for_steps_and_terminal_states_only_if_a_property_needs_them() -> None:
    world = chain()
    step = step_always(chain)(lambda before, after: True)
    end = quiescent(chain)(lambda world: True)

    assert (checker_of(world).judges_steps, checker_of(world).judges_quiescence) == (False, False)
    assert checker_of(world, step).judges_steps
    assert checker_of(world, end).judges_quiescence
