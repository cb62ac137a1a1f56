"""Each handler that begins or goes on is a step of its own."""

from asyncio import CancelledError

import pytest

from happysim import (
    Faults,
    Node,
    Timing,
    World,
    action,
    always,
    bfs,
    check,
    durable,
    eventually,
    leads_to,
    quiescent,
    remote,
    replay,
    step_always,
    swarm,
    unfair,
    weakly_fair,
)
from happysim.spec.verdict import without_doubts
from tests.support.waiting import LockServer, LockUser, Store, after, endings, verdict


class Flicker(Node):
    """Two handlers run one after the other, in the given way. Only between them is `value` 1."""

    way: str
    value: int = durable(0)
    is_free: bool = False
    has_begun: bool = durable(False)

    async def reset(self, host):
        self.value = 2

    async def reset_when_set(self, host):
        await host.until(lambda: self.value == 1)
        self.value = 2

    async def reset_with_lock(self, host):
        async with host.lock():
            self.value = 2

    async def reset_when_cancelled(self, host):
        try:
            await host.until(lambda: False)
        except CancelledError:
            self.value = 2

    async def set(self, host):
        self.value = 1

    @action(when=lambda self: not self.has_begun)
    async def begin(self, host):
        self.has_begun = True
        if self.way == "start":
            self.value = 1
            host.start(self.reset(host))
        elif self.way == "parts":
            await host.gather(self.set(host), self.reset(host))
        elif self.way == "caller":
            await host.gather(self.set(host))
            self.value = 2
        elif self.way == "lock":
            async with host.lock():
                host.start(self.reset_with_lock(host))
                await self.set_later(host)
        elif self.way == "until":
            host.start(self.reset_when_set(host))
            await self.set_later(host)
        else:
            host.start(self.reset_when_cancelled(host))
            await self.set_later(host)
            host.cancel(self.reset_when_cancelled)

    async def set_later(self, host):
        await host.gather(self.pause(host))
        self.value = 1

    async def pause(self, host): ...


WAYS = ["start", "parts", "caller", "lock", "until", "cancel"]


def is_never_one(world):
    return world["n"].value != 1


@pytest.mark.parametrize("way", WAYS)
def test_a_property_sees_the_state_between_two_handlers(way):
    assert endings(lambda world: world["n"].value, Flicker("n", way)) == {2}
    assert verdict(is_never_one, Flicker("n", way)).broken


@pytest.mark.parametrize("way", WAYS)
def test_so_do_a_simulation_and_a_timed_search(way):
    assert verdict(is_never_one, Flicker("n", way), by=swarm(runs=1)).broken
    timed = always(lambda: World.of(Flicker("n", way), timing=Timing()))(is_never_one)
    assert check(timed, workers=1).broken


@pytest.mark.parametrize("way", WAYS)
def test_a_crash_falls_between_two_handlers(way):
    scenario = lambda: World.of(Flicker("n", way), faults=Faults(crashes=1))  # noqa: E731
    assert check(quiescent(scenario)(is_never_one), by=bfs(), workers=1).broken


@pytest.mark.parametrize("way", WAYS)
def test_no_step_has_two_handlers(way):
    @step_always(lambda: World.of(Flicker("n", way)))
    def rises_by_one(before, after):
        return after["n"].value - before["n"].value <= 1

    assert check(rises_by_one, by=bfs(), workers=1).holds


def test_the_condition_is_still_true_when_its_waiter_goes_on():
    class Fickle(Node):
        is_open: bool = False

        @action
        def toggle(self, host):
            self.is_open = not self.is_open

        @action(over=[1, 2])
        async def enter(self, host, number):
            try:
                await host.until(lambda: self.is_open, timeout=1)
            except TimeoutError:
                assert not self.is_open
            else:
                assert self.is_open
                self.is_open = False

    assert verdict(lambda world: True, Fickle("n")).holds


def test_methods_begin_and_are_cancelled_in_the_order_that_the_code_gives():
    class Restarter(Node):
        log: tuple = ()

        async def on_start(self, host):
            host.start(self.run(host, "old"))
            await host.until(lambda: self.log)
            host.cancel(self.run)
            host.start(self.run(host, "b"))
            host.start(self.run(host, "a"))

        async def run(self, host, name):
            self.log += (name,)
            try:
                await host.until(lambda: name != "old")
            except CancelledError:
                self.log += ("cancelled",)

    found = endings(lambda world: world["n"].log, Restarter("n"))
    assert found == {("old", "cancelled", "b", "a")}


def test_another_handler_may_run_before_a_part_begins():
    class Leader(Node):
        leads: bool = True

        async def on_start(self, host):
            await host.gather(self.replicate(host))

        async def replicate(self, host):
            assert self.leads

        @action
        def step_down(self, host):
            self.leads = False

    assert verdict(lambda world: True, Leader("n")).broken


def test_a_method_that_only_begins_to_sleep_takes_no_step_for_that():
    class Sleeper(Node):
        period: int = 1

        def on_start(self, host):
            host.start(self.tick(host))
            host.start(self.tick_by_field(host))

        async def tick(self, host):
            while True:
                await host.sleep((1, 2))

        async def tick_by_field(self, host):
            await host.sleep(self.period)

    assert World.of(Sleeper("n"))["n"].timers == ("sleep-in 'tick'", "wake-in 'tick_by_field'")


def test_an_answer_and_the_handler_that_gets_it_are_one_step():
    class Reader(Node):
        values: tuple = ()

        async def on_start(self, host):
            self.values = await host.gather(host.call("s", Store.echo(1)), host.sleep(1))

    world = after(World.of(Reader("n"), Store("s")), "sleep-in", "echo(", "echo.returns")
    assert world["n"].values == (1, None)


def test_a_waiter_does_not_starve_because_its_condition_is_true_only_now_and_then():
    def two():
        return World.of(LockServer("lock"), LockUser("a"), LockUser("b"))

    def waits(world):
        return bool(world["lock"].waiting_in("acquire")) and world["a"].is_inside

    prop = leads_to(two, waits)(lambda world: world["b"].is_inside)
    found = check(prop, by=bfs(), workers=1)
    assert found.holds
    assert any('weakly_fair("wake-in")' in note for note in found.notes)
    weaker = leads_to(two, waits, fair=weakly_fair("wake-in"))(lambda world: world["b"].is_inside)
    assert check(weaker, by=bfs(), workers=1).broken


def test_a_method_with_an_argument_that_cannot_be_stored_begins_at_once_and_the_verdict_says_so():
    class Starter(Node):
        total: int = 0

        def on_start(self, host):
            host.start(self.add(host, iter([1, 2])))

        async def add(self, host, numbers):
            self.total = sum(numbers)

    found = verdict(lambda world: world["n"].total == 3, Starter("n"))
    assert without_doubts(found).holds
    assert any("Starter.add and the handler that starts" in note for note in found.notes)


def test_a_method_that_awaits_itself_without_end_raises():
    class Endless(Node):
        @action
        async def begin(self, host):
            await self.read(host)

        async def read(self, host):
            return await self.read(host)

    assert "RecursionError" in verdict(lambda world: True, Endless("n")).reason


class Relay(Node):
    has_relayed: bool = False

    @action(when=lambda self: not self.has_relayed)
    def begin(self, host):
        self.has_relayed = True
        host.start(self.relay(host))

    async def relay(self, host):
        await host.call("s", Target.hit())


class Target(Node):
    is_hit: bool = False

    @remote
    def hit(self, host):
        host.start(self.note(host))

    async def note(self, host):
        self.is_hit = True


def test_a_schedule_may_leave_out_the_steps_of_woken_handlers():
    def relayed():
        return World.of(Relay("r"), Target("s"))

    schedule = ["act r begin", "deliver r -> s hit() as call 1"]
    assert relayed().after(*schedule) == relayed().follow("act r", "deliver r")
    assert relayed().after(*schedule)["s"].timers == ("wake-in 'note'",)
    prop = always(relayed)(lambda world: not world["s"].is_hit)
    assert check(prop, by=replay(schedule)).broken


def test_the_caller_of_a_gather_may_expect_a_failed_assertion_of_its_part():
    class Expecting(Node):
        has_failed: bool = False

        async def part(self, host):
            assert self.has_failed

        async def on_start(self, host):
            try:
                await host.gather(self.part(host))
            except AssertionError:
                self.has_failed = True

    prop = quiescent(lambda: World.of(Expecting("a")))(lambda world: world["a"].has_failed)
    found = check(prop, by=bfs(), workers=1)
    assert found.holds
    assert not any(note.is_caveat for note in found.notes)


@pytest.mark.parametrize(
    ("fair", "holds"),
    [
        ([unfair("fire")], True),
        ([unfair(), weakly_fair("deliver")], True),
        ([unfair("a"), weakly_fair("deliver")], False),
    ],
)
def test_a_handler_must_go_on_unless_its_node_is_unfair(fair, holds):
    class Asker(Node):
        is_done: bool = False

        async def on_start(self, host):
            await host.call("s", Store.echo(1))
            host.start(self.finish(host))

        async def finish(self, host):
            self.is_done = True

    def pair():
        return World.of(Asker("a"), Store("s"))

    prop = eventually(pair, fair=fair)(lambda world: world["a"].is_done)
    assert check(prop, by=bfs(), workers=1).holds is holds


@pytest.mark.parametrize("is_open", [True, False])
def test_the_condition_of_a_part_may_be_false_again_when_its_caller_goes_on(is_open):
    class Door(Node):
        is_open: bool

        @action
        def toggle(self, host):
            self.is_open = not self.is_open

        async def on_start(self, host):
            await host.gather(host.until(lambda: self.is_open))
            assert self.is_open

    assert verdict(lambda world: True, Door("n", is_open)).broken
