"""One greedy run decides whether a model grows without end."""

import pytest

from happysim import Faults, Node, World, action, always, durable, message, on, unlimited
from happysim.search.checked_search import CheckedSearch
from happysim.search.state_sets.endless_growth import growth_of
from happysim.spec.scenario import Bounds


@message
class Acquire: ...


@message
class Grant: ...


class Client(Node):
    is_waiting: bool = False

    @action(when=lambda self: not self.is_waiting)
    def acquire(self, host):
        self.is_waiting = True
        host.send("server", Acquire())

    @on(Grant)
    def use(self, host, sender, grant):
        self.is_waiting = False


class Server(Node):
    most: int | None
    token: int = 0

    @on(Acquire)
    def grant(self, host, sender, request):
        if self.token != self.most:
            self.token += 1
        host.reply(Grant())


class Picker(Node):
    size: int = 0
    picked: int = 0

    @action
    def grow(self, host):
        self.picked = host.choose(range(self.size + 1))
        self.size += 1


def growth_in(*nodes, **options):
    prop = always(lambda: World.of(*nodes, **options))(lambda world: True)
    return growth_of(CheckedSearch(prop.scenario, [prop], Bounds()))


@pytest.mark.parametrize(("most", "goes_on"), [(None, True), (20, False)])
def test_a_counter_may_need_another_node_to_repeat_its_states(most, goes_on):
    assert growth_in(Server("server", most=most), Client("client")).goes_on is goes_on


class Member(Node):
    incarnation: int = durable(0)

    def on_start(self, host):
        self.incarnation += 1


@pytest.mark.parametrize(("crashes", "goes_on"), [(unlimited, True), (2, False)])
def test_a_counter_of_restarts_is_endless_only_if_they_are(crashes, goes_on):
    assert growth_in(Member("a"), faults=Faults(crashes=crashes)).goes_on is goes_on


@pytest.mark.slow
def test_the_run_has_a_limit_on_its_work():
    growth = growth_in(Picker("a"))
    assert growth.goes_on
    assert growth.longest < 200


class AsksOnce(Node):
    has_asked: bool = False
    grants: int = 0

    @action(when=lambda self: not self.has_asked)
    def acquire(self, host):
        self.has_asked = True
        host.send("server", Acquire())

    @on(Grant)
    def count(self, host, sender, grant):
        self.grants += 1


class Stateless(Node):
    @on(Acquire)
    def grant(self, host, sender, request):
        host.send(sender, Grant())


def test_a_long_run_answers_each_message_only_once():
    prop = always(lambda: World.of(AsksOnce("client"), Stateless("server")))(lambda world: True)
    growth = growth_of(CheckedSearch(prop.scenario, [], Bounds()), long_work=1)
    assert (growth.goes_on, growth.largest) == (False, 1)
