"""A broadcast that misses the nodes which handle it is a doubt that says what to write."""

import pytest

from happysim import Node, World, action, always, check, explore, message, on, simulated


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


@message
class Commit:
    number: int


class Replica(Node):
    last: int = 0

    def on_start(self, host):
        host.broadcast(Commit(1))

    @on(Commit)
    def learn(self, host, sender, commit: Commit):
        self.last = commit.number


class NamingReplica(Replica):
    def on_start(self, host):
        commit = Commit(1)
        host.broadcast(commit)


class RenamingReplica(Replica):
    def on_start(self, ctx):
        ctx.broadcast(Commit(1))


class BuildingReplica(Replica):
    def on_start(self, host):
        host.broadcast(self.commit())

    def commit(self):
        return Commit(1)


class AnsweringReplica(Replica):
    @on(Commit)
    def learn(self, host, sender, commit):
        if commit.number == 1:
            host.reply(Commit(2))


class AddressingReplica(Replica):
    def on_start(self, host):
        host.broadcast(Commit(1), to=[*host.peers, "x"])


class ForwardingReplica(Replica):
    @on(Commit)
    def learn(self, host, sender, commit):
        host.send("x", commit)


def tell_the_learner(host):
    host.send("x", Commit(1))


class HelpedReplica(Replica):
    @on(Commit)
    def learn(self, host, sender, commit):
        tell_the_learner(host)


class Learner(Node):
    last: int = 0

    @action(when=lambda self: self.last == 0)
    def give_up(self, host):
        self.last = -1

    @on(Commit)
    def learn(self, host, sender, commit):
        self.last = commit.number


def with_learner(replica, size=2, allows=()):
    replicas = [replica(f"r{number}") for number in range(size)]
    return World.of(*replicas, Learner("x"), allows=allows)


def doubts_for(replica, by=None, **arguments):
    prop = always(with_learner, replica=replica, **arguments)(lambda world: world["x"].last < 2)
    verdict = check(prop, by=by)
    assert not verdict.broken
    return getattr(verdict, "doubts", ())


@pytest.mark.parametrize("by", [None, simulated(runs=1)], ids=["search", "simulation"])
@pytest.mark.parametrize(
    ("replica", "size"), [(Replica, 2), (Replica, 1), (NamingReplica, 2), (RenamingReplica, 2)]
)
def test_a_class_that_only_a_broadcast_to_peers_could_reach_is_a_doubt(replica, size, by):
    (doubt,) = [each for each in doubts_for(replica, by, size=size) if "broadcast" in each]
    assert f"in {replica.__name__}.on_start never reaches Learner.learn" in doubt
    assert "to=[*host.peers, 'x']" in doubt.answer
    assert doubt.waiver == "unused:Learner.learn"


@pytest.mark.parametrize("replica", [AnsweringReplica, BuildingReplica])
def test_a_complete_search_shows_that_other_sends_miss_the_class_too(replica):
    (doubt,) = doubts_for(replica)
    assert "never reaches Learner.learn" in doubt


class Reusing(Node):
    def on_start(self, host):
        sent = Order()
        host.broadcast(sent)
        sent = Commit(1)
        host.send("x", sent)


def test_a_variable_that_holds_two_classes_is_no_doubt():
    assert not doubts_for(Reusing, size=1)


@pytest.mark.parametrize("replica", [Replica, AnsweringReplica])
def test_the_word_accepts_a_handler_that_a_broadcast_misses(replica):
    assert not doubts_for(replica, allows=("unused:Learner.learn",))


@pytest.mark.parametrize("by", [None, simulated(runs=1)], ids=["search", "simulation"])
@pytest.mark.parametrize("replica", [AddressingReplica, ForwardingReplica, HelpedReplica])
def test_a_class_that_gets_the_message_otherwise_is_no_doubt(replica, by):
    assert not doubts_for(replica, by)
