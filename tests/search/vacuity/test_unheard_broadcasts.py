"""A broadcast that reaches nobody passes with a warning that says what to write."""

import pytest

from happysim import Node, World, always, check, explore, message, on, simulated


@message
class Order: ...


class Follower(Node):
    is_told: bool = False

    def on_start(self, host):
        host.broadcast(Order())

    @on(Order)
    def obey(self, host, sender, order):
        self.is_told = True


class Leader(Node):
    def on_start(self, host):
        host.broadcast(Order())


class WaitingLeader(Node):
    async def on_start(self, host):
        await host.sleep(1)
        host.broadcast(Order())


class AddressingLeader(Leader):
    def on_start(self, host):
        host.broadcast(Order(), to=["a"])


def cluster(leader):
    return World.of(leader("l"), Follower("a"))


def warnings_for(leader, **options):
    prop = always(cluster, leader=leader)(lambda world: world["a"].is_told in (True, False))
    assert not check(prop, **options).broken
    warnings = explore(prop.scenario, prop, **options).warnings
    return [warning for warning in warnings if "reaches nobody" in warning]


@pytest.mark.parametrize("options", [{}, {"by": simulated(runs=1)}], ids=["search", "simulation"])
@pytest.mark.parametrize("leader", [Leader, WaitingLeader])
def test_a_broadcast_that_only_other_classes_handle_names_its_receivers(leader, options):
    (warning,) = warnings_for(leader, **options)
    assert f"{leader.__name__}.on_start" in warning
    assert "to=['a']" in warning.answer


def test_a_cluster_of_one_and_a_broadcast_with_receivers_get_no_warning():
    assert not warnings_for(AddressingLeader)
