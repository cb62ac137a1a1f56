"""`until`, `lock`, `start` and `cancel`, and what a crash does to handlers that wait."""

from asyncio import CancelledError
from functools import wraps
from itertools import permutations

import pytest

from happysim import Faults, Node, World, action, ghost
from happysim.networks import tcp
from tests.support.waiting import (
    LockServer,
    LockUser,
    endings,
    final,
    is_exclusive,
    promptly,
    verdict,
)


@pytest.mark.parametrize("options", [{}, {"symmetric": [("a", "b", "c")]}, {"network": tcp()}])
def test_a_server_holds_requests_and_the_loop_is_finite(options):
    assert verdict(is_exclusive, LockServer("lock"), *map(LockUser, "abc"), **options).holds


def test_waiters_for_one_condition_go_on_in_each_order():
    class Gate(Node):
        is_open: bool = False
        log: list = []

        def on_start(self, host):
            host.start(self.second(host, "x"))
            host.start(self.first(host))
            host.start(self.second(host, "y"))

        async def first(self, host):
            await host.until(lambda: self.is_open)
            self.log.append("first")

        async def second(self, host, name):
            await host.until(lambda: self.is_open)
            self.log.append(name)

        @action(when=lambda self: not self.is_open)
        def open(self, host):
            self.is_open = True

    found = endings(lambda world: tuple(world["n"].log), Gate("n"))
    assert found == set(permutations(["first", "x", "y"]))


def test_until_times_out_or_raises_the_exception_of_its_condition():
    class Watcher(Node):
        items: list = [0]
        outcome: str = ""

        async def on_start(self, host):
            try:
                await host.until(lambda: self.items[0], timeout=1)
            except (TimeoutError, IndexError) as error:
                self.outcome = type(error).__name__

        @action(when=lambda self: self.items)
        def clear(self, host):
            self.items.clear()

    found = endings(lambda world: world["n"].outcome, Watcher("n"))
    assert found == {"TimeoutError", "IndexError"}


def test_an_action_is_disabled_while_its_run_with_the_same_arguments_waits():
    class Pool(Node):
        @action(over=[1, 2])
        async def work(self, host, job):
            await host.sleep(1)

    world = World.of(Pool("n")).step("act n work(1)")
    assert [str(choice) for choice in world.choices() if "act" in str(choice)] == ["act n work(2)"]


class Queue(Node):
    """Each action waits for a lock, and holds it for one sleep."""

    entered: list = ghost([])

    async def hold(self, host, name, lock=""):
        async with host.lock(lock):
            self.entered.append(name)
            await host.sleep(1)
            if name == "failing":
                raise KeyError

    @action(over=["a", "b"])
    async def early(self, host, name):
        await self.hold(host, name)

    @action
    async def late(self, host):
        await self.hold(host, "late")

    @action
    async def other(self, host):
        await self.hold(host, "other", lock="another")

    @action
    async def failing(self, host):
        try:
            await self.hold(host, "failing")
        except KeyError:
            return

    @action
    def stop(self, host):
        host.cancel(self.late)


@pytest.mark.parametrize(
    ("steps", "entered"),
    [
        (["'a'", "late", "'b'"], ["a"]),
        (["'a'", "late", "'b'", "fire", "fire"], ["a", "late", "b"]),
        (["'a'", "other"], ["a", "other"]),
        (["failing", "'a'", "fire"], ["failing", "a"]),
        (["act n late", "'a'", "stop"], ["late", "a"]),
        (["'a'", "late", "'b'", "stop", "fire"], ["a", "b"]),
        (["'a'", "late", "crash", "restart", "'b'"], ["a", "b"]),
    ],
)
def test_a_lock_has_one_holder_in_order_of_arrival(steps, entered):
    world = World.of(Queue("n"), faults=Faults(crashes=1))
    assert promptly(world, *steps)["n"].entered == entered


def test_a_holder_that_asks_again_goes_behind_the_others():
    class Greedy(Node):
        entered: list = []

        def on_start(self, host):
            host.start(self.twice(host, "a"))
            host.start(self.twice(host, "b"))

        async def twice(self, host, name):
            for _ in range(2):
                async with host.lock():
                    self.entered.append(name)
                    await host.sleep(1)

    assert final(Greedy("n"))["n"].entered == ["a", "b", "a", "b"]


class Beater(Node):
    log: list = ghost([])

    def on_start(self, host):
        host.start(self.beat(host))
        self.log.append("started")

    async def beat(self, host):
        self.log.append("beats")
        try:
            await host.sleep(1)
        finally:
            self.log.append("finally")

    @action
    def stop(self, host):
        host.cancel(self.beat)
        self.log.append("stop")

    @action
    def start_and_stop(self, host):
        host.start(self.beat(host))
        host.cancel(self.beat)


def test_start_and_cancel_take_effect_after_the_current_handler():
    node = promptly(World.of(Beater("n")), "act n stop")["n"]
    assert (node.log, node.timers) == (["started", "beats", "stop", "finally"], ())


def test_a_run_that_is_cancelled_before_it_begins_does_not_run():
    node = promptly(World.of(Beater("n")), "act n start_and_stop")["n"]
    assert node.log == ["started", "beats", "finally"]


def test_a_crash_removes_the_handlers_without_their_finally_blocks():
    node = promptly(World.of(Beater("n"), faults=Faults(crashes=1)), "crash n")["n"]
    assert (node.log, node.awaiting, node.timers) == (["started", "beats"], (), ())


def test_cancel_reaches_a_method_that_another_one_awaits():
    class Patient(Beater):
        async def on_start(self, host):
            try:
                await self.beat(host)
            except CancelledError:
                self.log.append("caught")

    world = promptly(World.of(Patient("n")), "act n stop")
    assert world["n"].log[1:] == [
        "stop",
        "finally",
        "caught",
    ]


def test_a_method_that_cancels_itself_stops_only_its_other_runs():
    class Latest(Node):
        finished: list = []

        @action(over=[1, 2])
        async def run(self, host, job):
            host.cancel(self.run)
            await host.sleep(1)
            self.finished.append(job)

    assert promptly(World.of(Latest("n")), "run(1)", "run(2)", "fire")["n"].finished == [2]


def locked(method):
    @wraps(method)
    async def with_lock(self, host, *arguments):
        async with host.lock():
            return await method(self, host, *arguments)

    return with_lock


def test_one_decorator_may_wait_around_several_methods():
    class Account(Node):
        balance: int = 1

        def on_start(self, host):
            host.start(self.double(host))
            host.start(self.add(host, 3))

        @locked
        async def double(self, host):
            balance = self.balance
            await host.sleep(1)
            self.balance = balance * 2

        @locked
        async def add(self, host, amount):
            balance = self.balance
            await host.sleep(1)
            self.balance = balance + amount

    assert endings(lambda world: world["n"].balance, Account("n")) == {5}
