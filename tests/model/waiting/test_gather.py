"""`host.gather`, whose rules are those of `asyncio.gather`."""

from asyncio import CancelledError
from contextlib import suppress

import pytest

from happysim import Node, World, action, bfs, explore, remote
from tests.support.waiting import Store, after, endings, final, never_raises, promptly, verdict


class Logger(Node):
    log: list = []

    async def nap(self, host, name, error=None):
        self.log.append(f"{name} begins")
        try:
            await host.sleep(1)
        except CancelledError:
            self.log.append(f"{name} is cancelled")
            raise
        self.log.append(f"{name} ends")
        if error is not None:
            raise error
        return name


def logs(node, *others):
    return endings(lambda world: tuple(world["n"].log), node, *others)


def test_parts_begin_in_order_and_their_results_keep_their_order():
    class Both(Logger):
        results: tuple = ()

        async def on_start(self, host):
            assert await host.gather() == ()
            inner = host.gather(host.sleep(1), host.call_all("s", Store.echo(2)))
            self.results = await host.gather(
                self.nap(host, "a"), host.call("s", Store.echo(1)), inner, self.nap(host, "b")
            )

    world = promptly(World.of(Both("n"), Store("s")))
    assert (world["n"].log, len(world.in_flight)) == (["a begins", "b begins"], 2)
    found = endings(lambda world: repr(world["n"].results), Both("n"), Store("s"))
    assert found == {"('a', 1, (None, {'s': 2}), 'b')"}


def test_the_first_exception_is_raised_and_the_other_parts_go_on():
    class Failing(Logger):
        async def on_start(self, host):
            try:
                await host.gather(
                    self.nap(host, "a", KeyError(1)), self.nap(host, "b", KeyError(2))
                )
            except KeyError as error:
                self.log.append(error.args[0])

    ends = {tuple(each for each in log if "begins" not in str(each)) for log in logs(Failing("n"))}
    assert ends == {
        ("a ends", 1, "b ends"),
        ("a ends", "b ends", 1),
        ("b ends", 2, "a ends"),
        ("b ends", "a ends", 2),
    }


def test_a_failed_assertion_of_a_later_part_is_still_a_violation():
    class Failing(Logger):
        async def on_start(self, host):
            with suppress(KeyError):
                await host.gather(self.fail(host), self.nap(host, "b", AssertionError("late")))

        async def fail(self, host):
            raise KeyError

    assert "AssertionError: late" in verdict(lambda world: True, Failing("n")).reason


class Refused(Exception): ...


class Unheard(Exception): ...


class Picky(Node):
    @remote(raises=(Refused, KeyError))
    def ask(self, host, kind):
        raise {"own": Refused, "built-in": KeyError}[kind]


class Late(Node):
    """Its `gather` raises `OSError` at once. The other part fails later, in the given way."""

    way: str

    async def on_start(self, host):
        try:
            await host.gather(self.fail(host), self.fail_later(host))
        except (OSError, ArithmeticError):
            return

    async def fail(self, host):
        raise OSError

    async def fail_later(self, host):
        await host.sleep(1)
        if self.way == "timeout":
            await host.until(lambda: False, timeout=1)
        if self.way == "built-in":
            await host.call("p", Picky.ask("built-in"))
        if self.way.endswith(", later"):
            try:
                await host.call("p", Picky.ask(self.way.removesuffix(", later")))
            finally:
                await host.sleep(1)
        raise {"same": OSError, "named": OverflowError, "bug": KeyError, "new": Unheard}[self.way]


@pytest.mark.parametrize(
    "way", ["timeout", "built-in", "built-in, later", "own, later", "same", "named"]
)
def test_a_later_exception_that_the_caller_expects_is_dropped(way):
    assert never_raises(Late("n", way), Picky("p"), allows=["unused:Picky"])


@pytest.mark.parametrize(("way", "name"), [("bug", "KeyError"), ("new", "Unheard")])
def test_any_other_later_exception_is_a_violation(way, name):
    assert name in verdict(lambda world: True, Late("n", way), Picky("p")).reason


def test_the_exception_of_a_part_names_its_own_line_although_the_caller_raises_it_later():
    class Failing(Node):
        async def on_start(self, host):
            await host.gather(self.look_up(host), host.sleep(1))

        async def look_up(self, host):
            return {}["missing"]

    line = Failing.look_up.__code__.co_firstlineno + 1
    assert f"line {line}, in look_up" in verdict(lambda world: True, Failing("n")).reason


def test_exceptions_can_be_returned():
    class Patient(Logger):
        async def on_start(self, host):
            parts = host.call("s", Store.get("k")), self.nap(host, "a")
            error, name = await host.gather(*parts, return_exceptions=True)
            self.log = [repr(error), name]

    assert logs(Patient("n"), Store("s")) == {("KeyError('k')", "a")}


@pytest.mark.parametrize("return_exceptions", [False, True])
def test_cancelling_the_caller_cancels_the_parts_first(return_exceptions):
    class Stopped(Logger):
        async def on_start(self, host):
            try:
                await host.gather(
                    self.nap(host, "a"),
                    host.gather(self.nap(host, "b"), host.sleep(1)),
                    return_exceptions=return_exceptions,
                )
            except CancelledError:
                self.log.append("the caller is cancelled")

        @action
        def stop(self, host):
            host.cancel(self.on_start)

    node = promptly(World.of(Stopped("n")), "act n stop")["n"]
    assert sorted(node.log[2:4]) == ["a is cancelled", "b is cancelled"]
    assert node.log[4:] == ["the caller is cancelled"]
    assert node.timers == ()


def test_conditions_of_parts_keep_their_closures():
    class Waiter(Node):
        count: int = 0
        outcome: object = None

        async def on_start(self, host):
            offset = 1
            waits = [host.until(lambda n=n: self.count >= n + offset) for n in range(2)]
            enough = host.call_all("st", Store.echo(0), quorum=lambda got: len(got) == offset)
            *_, answers = await host.gather(*waits, host.until(self.has_counted), enough)
            self.outcome = self.count, len(answers)

        def has_counted(self):
            return self.count > 0

        @action(when=lambda self: self.count < 2)
        def tick(self, host):
            self.count += 1

    assert endings(lambda world: world["n"].outcome, Waiter("n"), *map(Store, "st")) == {(2, 1)}


def test_a_part_has_the_sender_and_shares_the_locals_of_its_caller():
    class Front(Node):
        @remote
        async def collect(self, host):
            found = []
            await host.gather(self.add(host, found), self.add(host, found))
            return tuple(found)

        async def add(self, host, found):
            await host.sleep(1)
            found.append(host.sender)

    class Caller(Node):
        found: tuple = ()

        async def on_start(self, host):
            self.found = await host.call("front", Front.collect())

    assert final(Front("front"), Caller("c"))["c"].found == ("c", "c")


def test_two_gathers_at_once_keep_their_parts_apart():
    class Twice(Logger):
        def on_start(self, host):
            host.start(self.pair(host, "x"))
            host.start(self.pair(host, "y"))

        async def pair(self, host, name):
            results = await host.gather(*[host.call("s", Store.echo(name + i)) for i in "12"])
            self.log.append(results)

    x, y = ("x1", "x2"), ("y1", "y2")
    assert logs(Twice("n"), Store("s")) == {(x, y), (y, x)}


def test_a_loop_of_gathers_is_finite():
    class Poller(Node):
        async def on_start(self, host):
            while True:
                await host.gather(host.call("s", Store.echo(0)), host.sleep(1))

    world = World.of(Store("s"), Poller("p"))
    assert after(world, "p -> s", "s -> p", "fire p") == world
    assert explore(world, by=bfs(), max_worlds=100).worlds == 5
