"""Each rule of the trials in `writes.py` has the smallest design whose writers it decides."""

import pytest

from happysim import Node, World, action, explore, message, on, remote
from happysim.invariants import converges, single_leader_per_term
from happysim.proofs import state_sets
from happysim.spec.continuation_rule import ContinuationRule
from happysim.spec.convergence.replicas import Replicas, Subject
from happysim.spec.convergence.updates import Updates
from happysim.spec.convergence.writes import changes_own_value, observed_writers


@message
class Set:
    value: int


@message
class Share:
    value: int


class Cell(Node):
    value: int = 0

    def set_all(self, host, value):
        for name in "ab":
            host.send(name, Set(value))

    @on(Set)
    def set(self, host, sender, request):
        self.value = request.value

    @on(Share)
    def merge(self, host, sender, share):
        self.value = max(self.value, share.value)

    @remote
    def get(self, host):
        return self.value


class Ticking(Cell):
    def on_start(self, host):
        host.set_timer("tick")

    @on.timer("tick")
    def on_tick(self, host):
        self.tick(host)
        host.set_timer("tick")


def replicas_of(world, updates=None):
    subject = Subject(
        lambda node: (node.value,) if issubclass(node.__class__, Cell) else (),
        lambda kind: issubclass(kind, Cell),
    )
    return Replicas(ContinuationRule.of(world.tables), subject, updates)


def writers_of(*nodes, updates=None):
    """Return what `observed_writers` finds. A single class stands for the replicas a and b."""
    if isinstance(nodes[0], type):
        nodes = nodes[0]("a"), nodes[0]("b"), *nodes[1:]
    return observed_writers(replicas_of(World.of(*nodes), updates))


def seen(*nodes, has_names=True):
    found = writers_of(*nodes, updates=Updates(()) if has_names else None)
    return {getattr(source.what, "__name__", source.what) for source in found.sources}


# -- the messages of the initial state -------------------------------------------------------------


def test_a_message_of_a_node_that_is_not_a_replica_makes_that_node_a_writer():
    class User(Node):
        def on_start(self, host):
            host.send("a", Set(1))

    assert writers_of(Cell, User("user")).sources == {(2, "client", "user")}


def test_so_does_one_from_a_start_that_chooses():
    class User(Node):
        def on_start(self, host):
            host.send(host.choose("ab"), Set(1))

    assert seen(Cell, User("user")) == {"user"}


def test_a_call_of_a_replica_makes_its_method_a_writer():
    class Calling(Cell):
        async def on_start(self, host):
            await host.call("a", Set(1))

    assert seen(Calling) == {"on_start"}


def test_a_plain_message_of_a_replica_makes_its_class_a_writer():
    class Sending(Cell):
        def on_start(self, host):
            host.send("a", Set(1))

    assert seen(Sending) == {"Set"}


def test_a_message_that_writes_does_not_hide_a_timer_with_the_same_write():
    class Repeating(Ticking):
        def on_start(self, host):
            super().on_start(host)
            self.tick(host)

        def tick(self, host):
            self.set_all(host, 1)

    assert seen(Repeating) == {"Set", "tick"}


def test_a_message_that_does_not_write_has_arrived_before_the_timers_are_tried():
    class Asking(Cell):
        async def on_start(self, host):
            await host.call("a", Cell.get())
            await host.sleep(1)
            self.set_all(host, 1)

    assert seen(Asking) == {"on_start"}


def test_a_message_between_replicas_that_differ_is_a_repair():
    class Sharing(Cell):
        def on_start(self, host):
            host.broadcast(Share(self.value))

    assert seen(Sharing("a", value=1), Sharing("b"), has_names=False) == set()


# -- timers ----------------------------------------------------------------------------------------


class Slow(Ticking):
    ticks: int = 0

    def tick(self, host):
        self.ticks += 1
        if self.ticks == 3:
            self.set_all(host, 1)


def test_a_timer_that_only_sends_is_seen_within_several_rounds():
    assert seen(Slow) == {"tick"}


def test_each_of_two_such_timers_is_seen():
    class Twice(Slow):
        def on_start(self, host):
            super().on_start(host)
            host.set_timer("once")

        @on.timer("once")
        def once(self, host):
            self.set_all(host, 1)

    assert seen(Twice) == {"once", "tick"}


def test_the_timer_of_another_node_has_all_rounds_while_the_replicas_agree():
    class Late(Node):
        async def on_start(self, host):
            for _ in range(6):
                await host.sleep(1)
            host.send("a", Set(1))

    assert seen(Cell, Late("user")) == {"on_start"}


def test_a_timer_that_an_earlier_one_has_cancelled_is_not_tried():
    class Cancelling(Ticking):
        def on_start(self, host):
            host.set_timer("cancel")
            host.set_timer("doomed")
            super().on_start(host)

        @on.timer("cancel")
        def cancel(self, host):
            host.cancel_timer("doomed")

        @on.timer("doomed")
        def doomed(self, host):
            return self.send  # A misuse, which would end the trial.

        def tick(self, host):
            self.set_all(host, 1)

    assert seen(Cancelling) == {"tick"}


def test_a_timer_that_writes_at_one_replica_counts_at_each():
    found = writers_of(Slow("a"), Slow("b", ticks=3))
    assert {source.slot for source in found.sources} == {0, 1}


def test_but_a_method_does_not_count_at_a_class_with_other_code():
    class Writing(Cell):
        async def on_start(self, host):
            await host.sleep(1)
            self.value = 1

    class Resting(Cell):
        async def on_start(self, host):
            await host.sleep(1)

    assert {source.slot for source in writers_of(Writing("a"), Resting("b")).sources} == {0}


def test_a_method_is_not_blamed_for_one_that_was_started_with_it():
    class Starting(Cell):
        def on_start(self, host):
            host.start(self.greet(host))
            host.start(self.write(host))

        async def greet(self, host):
            host.broadcast(Share(0))

        async def write(self, host):
            self.value = 1

    assert seen(Starting) == {"write"}


def test_nor_for_one_that_has_waited_for_its_lock():
    class Queued(Cell):
        async def on_start(self, host):
            async with host.lock():
                host.start(self.write(host))
                await host.sleep(1)
                await host.sleep(1)

        async def write(self, host):
            async with host.lock():
                self.value = 1

    assert seen(Queued) == {"write"}


def test_also_if_it_has_begun_to_wait_during_the_trial():
    class Queued(Cell):
        async def on_start(self, host):
            async with host.lock():
                await host.sleep(1)
                host.start(self.write(host))
                await host.sleep(1)

        async def write(self, host):
            async with host.lock():
                self.value = 1

    assert seen(Queued) == {"write"}


# -- what may be gossip ----------------------------------------------------------------------------


class Counting(Ticking):
    """Its value counts the names that it knows. It begins with its own."""

    known: int = 0

    def tick(self, host):
        host.broadcast(Share(self.known))

    def merge(self, host, sender, share):
        self.known |= share.value
        self.value = self.known.bit_count()


class Greeting(Counting):
    def on_start(self, host):
        self.tick(host)


@pytest.mark.parametrize(("kind", "name"), [(Counting, "tick"), (Greeting, "Share")])
def test_what_replicas_with_different_fields_send_is_a_write_only_without_names(kind, name):
    counters = kind("a", value=1, known=1), kind("b", value=1, known=2)
    assert seen(*counters) == set()
    assert seen(*counters, has_names=False) == {name}


def test_but_a_change_of_their_own_value_is_one():
    class Own(Counting):
        def tick(self, host):
            self.value = 1

    assert seen(Own("a", known=1), Own("b")) == {"tick"}


def test_and_so_is_what_another_node_sends():
    class Late(Node):
        async def on_start(self, host):
            await host.sleep(1)
            host.send("a", Set(1))

    class Early(Node):
        def on_start(self, host):
            host.send("a", Set(1))

    assert seen(Slow("a", ticks=3), Cell("b"), Late("user")) == {"on_start"}
    assert seen(Slow("a", ticks=3), Cell("b"), Early("user")) == {"user"}


def test_replicas_are_alike_although_only_one_of_them_waits():
    class One(Cell):
        async def on_start(self, host):
            if self.name == "a":
                await host.sleep(1)
                self.set_all(host, 1)

    assert seen(One) == {"on_start"}


# -- actions, and what follows one write -----------------------------------------------------------


class Adding(Cell):
    @action
    def add(self, host):
        self.set_all(host, 1)


def test_an_action_that_only_sends_is_seen():
    assert seen(Adding) == {"add"}


def test_an_action_that_only_repairs_is_not_a_writer():
    class Pushing(Cell):
        @action
        def add(self, host):
            self.value = 1  # The replicas differ from here on, so `push` is not tried there.

        @action
        def push(self, host):
            host.broadcast(Share(self.value))

    assert seen(Pushing) == {"add"}


def test_an_action_is_seen_although_an_assumption_rules_it_out():
    world = World.of(Adding("a"), Adding("b"))
    world.tables.assumption = lambda world: world["a"].value == 0
    assert {source.what for source in observed_writers(replicas_of(world)).sources} == {"add"}


def test_the_trials_can_start_beside_a_property_with_a_history_variable():
    def cells():
        return World.of(Adding("a"), Adding("b"))

    agree = converges(cells, value="value", updates="add")
    one_leader = single_leader_per_term(cells, term="value", leads=lambda node: node.name == "a")
    report = explore(cells, agree, one_leader, by=state_sets())
    assert not report[agree].broken
    assert report[one_leader].holds


def test_an_action_that_raises_does_not_hide_the_next():
    class Failing(Cell):
        @action
        def abort(self, host):
            raise ValueError

    assert seen(Failing("a"), Adding("b")) == {"add"}


def test_an_action_is_also_tried_after_one_that_does_not_write():
    class Arming(Cell):
        is_armed: bool = False

        @action
        def arm(self, host):
            self.is_armed = True

        @action(when=lambda self: self.is_armed)
        def overwrite(self, host):
            self.set_all(host, 1)

    assert seen(Arming) == {"overwrite"}
    # If `arm` is the write, the other action only applies it.
    assert not writers_of(Arming, updates=Updates(("arm",))).sources


def test_but_not_after_the_action_of_another_node():
    class Buffering(Cell):
        buffer: int = 0

        def set(self, host, sender, request):
            self.buffer = request.value

        @action
        def push(self, host):
            host.broadcast(Share(self.buffer))

    class User(Node):
        @action
        def add(self, host):
            host.send("a", Set(1))

    assert not writers_of(Buffering, User("user"), updates=Updates(("user",))).sources


def test_an_action_is_tried_after_each_of_several_writes():
    class Choosing(Adding):
        @action
        def double(self, host):
            self.set_all(host, 2)

        @action(when=lambda self: self.value == 2)
        def halve(self, host):
            self.set_all(host, 1)

    assert seen(Choosing("a"), Cell("b")) == {"add", "double", "halve"}


def test_and_after_a_write_that_a_timer_would_undo():
    class Expiring(Adding, Ticking):
        def tick(self, host):
            self.value = 0

        @action(when=lambda self: self.value == 1)
        def double(self, host):
            self.set_all(host, 2)

    assert seen(Expiring("a"), Cell("b")) == {"add", "tick", "double"}


def test_and_after_a_write_that_is_in_flight_at_the_start():
    class Clearing(Cell):
        @action
        def clear(self, host):
            self.set_all(host, 0)

    class User(Node):
        def on_start(self, host):
            Cell.set_all(self, host, 1)

    assert seen(Clearing, User("user")) == {"user", "clear"}


def test_a_node_that_only_reads_after_a_write_is_not_a_writer():
    class Reading(Node):
        async def on_start(self, host):
            await host.call("a", Cell.get())

    assert seen(Adding, Reading("user")) == {"add"}


def test_a_timer_that_applies_a_write_is_not_the_writer():
    class Deferring(Cell):
        @action
        def add(self, host):
            host.set_timer("apply")

        @on.timer("apply")
        def apply(self, host):
            self.value = 1

    assert seen(Deferring) == {"add"}


def test_an_action_is_also_tried_after_one_write():
    class Clearing(Adding):
        @action
        def clear(self, host):
            self.set_all(host, 0)

    assert seen(Clearing) == {"add", "clear"}


def test_so_is_the_start_of_a_node_that_is_not_a_replica():
    class Clearing(Node):
        async def on_start(self, host):
            await host.call("a", Cell.get())
            host.send("a", Set(0))

    assert seen(Adding, Clearing("user")) == {"add", "user"}


def test_and_its_timer_waits_until_that_write_has_spread():
    class Gossiping(Ticking):
        @action
        def add(self, host):
            self.value = 1

        def tick(self, host):
            host.broadcast(Share(self.value))

    class Clearing(Node):
        async def on_start(self, host):
            await host.sleep(1)
            Cell.set_all(self, host, 0)

        @on(Share)
        def ignore(self, host, sender, share):
            pass

    assert seen(Clearing("user"), Gossiping("a"), Gossiping("b")) == {"add", "on_start"}


def test_also_if_the_nodes_write_as_they_start():
    class Clearing(Ticking):
        def tick(self, host):
            host.broadcast(Share(self.value))

        @action
        def clear(self, host):
            self.set_all(host, 0)

    assert seen(Clearing("a", value=1), Clearing("b")) == {"clear"}


def test_or_if_a_message_or_a_timer_has_made_that_write():
    class Clearing(Slow):
        ticks: int = 2

        @action
        def clear(self, host):
            self.set_all(host, 0)

    class User(Node):
        def on_start(self, host):
            Cell.set_all(self, host, 1)

    assert seen(Clearing) == {"tick", "clear"}
    assert seen(Clearing("a", ticks=3), Cell("b"), User("user")) == {"user", "clear"}


def test_also_if_that_timer_takes_several_turns_to_write():
    class Clearing(Node):
        def on_start(self, host):
            host.send("a", Set(0))

    assert seen(Slow, Clearing("user")) == {"tick", "user"}


def test_a_timer_that_only_sends_is_followed_until_its_state_repeats():
    class Rare(Ticking):
        ticks: int = 0

        def tick(self, host):
            self.ticks = (self.ticks + 1) % 30
            if not self.ticks:
                self.set_all(host, 1)

    assert seen(Rare) == {"tick"}


def test_gossip_spreads_a_write_before_a_timer_can_undo_it():
    class Expiring(Ticking):
        def on_start(self, host):
            super().on_start(host)
            host.set_timer("expire")

        @action
        def add(self, host):
            self.value = 1

        def tick(self, host):
            host.broadcast(Share(self.value))

        @on.timer("expire")
        def expire(self, host):
            self.value = 0
            host.set_timer("expire")

    assert seen(Expiring) == {"add", "expire"}


def test_but_then_a_timer_may_apply_what_gossip_has_brought():
    class Buffering(Ticking):
        buffer: int = 0

        @action
        def add(self, host):
            self.value = 1
            host.broadcast(Share(1))

        def merge(self, host, sender, share):
            self.buffer = share.value

        def tick(self, host):
            self.value |= self.buffer
            self.buffer = 0

        @action
        def clear(self, host):
            self.set_all(host, 0)

    assert seen(Buffering) == {"add", "clear"}


def test_a_timer_that_only_sends_after_a_write_is_a_writer_only_without_names():
    class Expiring(Adding, Ticking):
        def tick(self, host):
            self.set_all(host, 0)

    assert seen(Expiring) == {"add"}
    assert seen(Expiring, has_names=False) == {"add", "tick"}


def test_also_if_it_sends_only_once_that_write_has_spread():
    class Expiring(Adding, Slow):
        def tick(self, host):
            self.ticks += self.value
            if self.ticks == 12:
                self.set_all(host, 0)

    assert seen(Expiring) == {"add"}
    assert seen(Expiring, has_names=False) == {"add", "tick"}


# -- requests --------------------------------------------------------------------------------------


def test_the_message_by_which_a_replica_carries_a_write_is_noted_only_without_names():
    assert {source.what for source in writers_of(Adding).requests} == {Set}
    assert not writers_of(Adding, updates=Updates(())).requests


def test_but_not_an_answer_or_the_message_of_another_node():
    class Reading(Cell):
        @action
        async def add(self, host):
            self.value = 1 + await host.call("a", Cell.get())

    class User(Node):
        def on_start(self, host):
            host.send("a", Set(1))

    assert not writers_of(Reading, User("user")).requests


def test_nor_the_gossip_that_follows_a_write():
    class Sharing(Cell):
        @action
        def add(self, host):
            self.value = 1
            host.broadcast(Share(1))

    assert not writers_of(Sharing).requests


# -- a change of the own value ---------------------------------------------------------------------


class Delaying(Cell):
    holds_lock: bool = False

    async def on_start(self, host):
        if self.holds_lock:
            async with host.lock():
                await host.until(lambda: False)

    @action
    def add(self, host):
        host.start(self.write(host))

    async def write(self, host):
        async with host.lock():
            self.value = 1


@pytest.mark.parametrize("holds_lock", [False, True])
def test_a_step_changes_its_own_value_through_a_method_that_it_starts(holds_lock):
    world = World.of(Delaying("a", holds_lock=holds_lock), Cell("b"))
    replicas = replicas_of(world)
    state = world.state_number(0)
    [add] = replicas.events(0, state)
    assert changes_own_value(replicas, 0, state, add, counts_locks=True)
    assert changes_own_value(replicas, 0, state, add) != holds_lock


def first_step_changes_own_value(node):
    world = World.of(node, Cell("b"))
    replicas = replicas_of(world)
    state = world.state_number(0)
    [event] = replicas.events(0, state)
    return changes_own_value(replicas, 0, state, event)


def test_but_not_through_one_for_which_it_frees_a_lock():
    class Freeing(Cell):
        async def on_start(self, host):
            async with host.lock():
                host.start(self.write(host))
                await host.sleep(1)

        async def write(self, host):
            async with host.lock():
                self.value = 1

    world = World.of(Freeing("a"), Cell("b"))
    replicas = replicas_of(world)
    [begin] = replicas.wakes(0, world.state_number(0))
    [(queued, _)] = replicas.steps.outcomes(0, world.state_number(0), begin)
    [free] = replicas.events(0, queued.state)
    assert not changes_own_value(replicas, 0, queued.state, free)


def test_a_step_that_starts_methods_without_end_may_change_its_value():
    class Restarting(Cell):
        @action
        def add(self, host):
            host.start(self.count(host, 0))

        async def count(self, host, number):
            host.start(self.count(host, number + 1))

    assert first_step_changes_own_value(Restarting("a"))


def test_a_step_that_raises_changes_nothing():
    class Failing(Cell):
        @action
        def add(self, host):
            self.value = 1
            raise ValueError

    assert not first_step_changes_own_value(Failing("a"))
