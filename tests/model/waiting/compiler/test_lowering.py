"""What the random programs of `tests/oracles/test_handlers_agree.py` cannot show about lowering."""

import functools
from contextlib import suppress as ignoring
from traceback import walk_tb

import pytest

from happysim import Node, ProtocolError, World, action, bfs, explore
from happysim.model.waiting.compiler.routines import compile_routine
from tests.support.compiled_handlers import final

x = "global"


def states_of(node):
    return explore(World.of(node), by=bfs(), max_worlds=1000).worlds


def test_a_local_that_is_not_read_again_is_not_part_of_the_state():
    class Chooser(Node):
        async def on_start(self, host):
            while True:
                await host.sleep(1)
                plain = host.choose(range(3))
                if walrus := host.choose(range(3)):
                    assert plain + walrus
                match host.choose(range(3)):
                    case captured:
                        assert captured < 3
                try:
                    raise ValueError(host.choose(range(3)))
                except ValueError as error:
                    host.choose(error.args)
                    await host.sleep(1)

    assert states_of(Chooser("n")) == 2


def test_labels_and_saved_locals_do_not_depend_on_names_or_lines():
    async def before(self, host, zeta):
        alpha = await host.sleep(1)
        for mid in (1, 2):
            await host.sleep(mid)
        return alpha, zeta, mid

    async def after(self, host, alpha):
        """Has other names, and other lines."""
        zeta = await host.sleep(1)

        for first in (1, 2):
            await host.sleep(first)
        return zeta, alpha, first

    renamed = {"zeta": "alpha", "alpha": "zeta", "mid": "first"}
    old = [[renamed.get(n, n) for n in point.names] for point in compile_routine(before).points]
    assert old == [list(point.names) for point in compile_routine(after).points]
    assert old[2][:3] == ["alpha", "zeta", "_hs_2"]


def test_a_global_and_the_variable_of_a_comprehension_may_have_one_name():
    class Reader(Node):
        seen: tuple = ()

        async def on_start(self, host):
            numbers = [x for x in range(2)]  # noqa: C416
            await host.sleep(1)
            self.seen = x, *numbers

    assert final(Reader("n"))["n"].seen == ("global", 0, 1)


def test_a_method_may_hide_builtins_and_rename_suppress():
    class Hider(Node):
        total: int = 0

        async def on_start(self, host):
            len = locals = 1
            for item in (1, 2):
                with ignoring(TimeoutError):
                    await host.until(lambda: False, timeout=1)
                self.total += item + len + locals

    assert final(Hider("n"))["n"].total == 7


def test_local_functions_and_imports_outlive_an_await():
    factor = 10

    class Sorter(Node):
        ascends: bool
        seen: tuple = ()

        async def on_start(self, host):
            import math  # noqa: PLC0415

            if self.ascends:
                key = lambda item: item  # noqa: E731
            else:

                def key(item):
                    return -item * sign

            sign = factor
            await host.sleep(1)
            self.seen = *sorted([1, 2], key=key), math.floor(1.5)

    assert final(Sorter("n", True))["n"].seen == (1, 2, 1)
    assert final(Sorter("n", False))["n"].seen == (2, 1, 1)


class Watcher(Node):
    form: str
    term: int = 0
    has_woken: bool = False

    @action
    def advance(self, host):
        self.term += 1

    def is_after(self, term=0):
        return self.term > term

    async def on_start(self, host):
        def local(term=self.term):
            return self.term > term

        match self.form:
            case "default":
                await host.until(lambda term=self.term: self.term > term)
            case "partial":
                await host.until(functools.partial(self.is_after, self.term))
            case "method":
                await host.until(self.is_after)
            case "local":
                await host.until(local)
            case "comprehension":
                _ = [await host.until(lambda: self.term > term) for term in (-1, 0)]  # noqa: B023
        self.has_woken = True


@pytest.mark.parametrize("form", ["default", "partial", "method", "local", "comprehension"])
def test_a_condition_keeps_the_values_with_which_it_was_made(form):
    world = World.of(Watcher("n", form))
    assert not world["n"].has_woken
    assert world.follow("act n advance", "fire n wake-in")["n"].has_woken


def test_the_host_is_read_in_order_with_the_awaits():
    class Drawer(Node):
        seen: tuple = ()

        async def one(self, host):
            await host.sleep(1)
            return 1

        async def on_start(self, host):
            self.seen = host.name, host.random.randint(1, await self.one(host))

    assert final(Drawer("n"))["n"].seen == ("n", 1)


def test_a_guard_may_wait_and_the_next_case_sees_the_same_subject():
    class Matcher(Node):
        number: int = 1
        seen: tuple = ()

        async def declines(self, host):
            await host.sleep(1)
            self.number += 1
            return False

        async def on_start(self, host):
            match self.number:
                case 1 if await self.declines(host):
                    self.seen = ("first",)
                case captured:
                    self.seen = "second", captured, self.number

    assert final(Matcher("n"))["n"].seen == ("second", 1, 2)


def retried(times):
    def decorate(method):
        @functools.wraps(method)
        async def wrapper(self, host, *arguments, **keywords):
            for _ in range(times):
                with ignoring(TimeoutError):
                    return await method(self, host, *arguments, **keywords)
            return "gave up"

        return wrapper

    return decorate


def logged(method):
    @functools.wraps(method)
    def wrapper(self, *arguments):
        self.log.append(method.__name__)
        return method(self, *arguments)

    return wrapper


def counted(method):
    async def wrapper(self, host):
        self.log.append(await method(self, host))

    return wrapper


def test_decorators_may_wait():
    class Trier(Node):
        log: list = []

        @retried(2)
        async def fail(self, host, word):
            self.log.append(word)
            await host.until(lambda: False, timeout=1)

        @retried(1)
        @logged
        async def succeed(self, host):
            await host.sleep(1)
            return "done"

        @counted
        async def on_start(self, host):
            return await self.fail(host, word="try"), await self.succeed(host)

    assert final(Trier("n"))["n"].log == ["try", "try", "succeed", ("gave up", "done")]


def test_a_wrapper_must_name_the_host():
    def hiding(method):
        @functools.wraps(method)
        async def wrapper(*arguments):
            await method(*arguments)

        return wrapper

    class Hidden(Node):
        @hiding
        async def on_start(self, host): ...

    with pytest.raises(ProtocolError, match=r"`async def wrapper\(self, host, \*args"):
        final(Hidden("n"))


def test_a_mixin_and_its_private_names_work():
    class Sleepy:
        async def __nap(self, host, __seconds):
            await host.sleep(__seconds)
            return __seconds

        async def rest(self, host):
            return await self.__nap(host, 2)

    class Worker(Sleepy, Node):
        rested: int = 0

        async def on_start(self, host):
            self.rested = max(1, await super().rest(host))

    assert final(Worker("n"))["n"].rested == 2


def test_a_default_may_wait():
    class Lazy(Node):
        seen: int = 0

        async def one(self, host):
            await host.sleep(1)
            return 1

        async def on_start(self, host):
            def get(value=await self.one(host)):  # noqa: B008
                return value

            self.seen = get() + await self.one(host) + get()

    assert final(Lazy("n"))["n"].seen == 3


async def with_async_for(self, host):
    async for item in self.items:
        return item


async def with_async_comprehension(self, host):
    return [item async for item in self.items]


async def with_waiting_generator(self, host):
    return sum(await host.sleep(1) for _ in self.items)


async def with_other_manager(self, host):
    async with self.lock:
        pass


async def with_rebound_host(self, host):
    for host in self.items:  # noqa: B007, PLR1704
        pass


async def with_except_star(self, host):
    try:
        await host.sleep(1)
    except* ValueError:
        pass


@pytest.mark.parametrize(
    ("method", "advice"),
    [
        (with_async_for, "write a `for` or `while` loop"),
        (with_async_comprehension, "write a `for` or `while` loop"),
        (with_waiting_generator, "put it in square brackets"),
        (with_other_manager, "write `async with host.lock():`"),
        (with_rebound_host, "give this variable another name"),
        (with_except_star, "write `except`"),
    ],
)
def test_what_cannot_be_lowered_is_rejected_with_its_line(method, advice):
    with pytest.raises(ProtocolError) as raised:
        compile_routine(method)
    line = method.__code__.co_firstlineno + 1
    assert str(raised.value).startswith(f"test_lowering.py, line {line}, in {method.__name__}: ")
    assert advice in str(raised.value)


def test_cancel_tells_methods_with_one_decorator_apart():
    class Session(Node):
        log: list = []

        @counted
        async def renew(self, host):
            await host.sleep(1)
            return "renewed"

        @counted
        async def expire(self, host):
            await host.sleep(1)
            return "expired"

        def on_start(self, host):
            host.start(self.renew(host))
            host.start(self.expire(host))
            host.cancel(self.renew)

    assert final(Session("n"))["n"].log == ["expired"]


def test_the_type_of_the_node_is_its_class():
    class Asking:
        async def ask(self, host):
            await host.sleep(1)
            return type(self) is self.__class__

    class Asker(Asking, Node):
        answers: tuple = ()

        async def on_start(self, host):
            for _ in range(3):
                # This use is not seen, so the method is compiled only after the world is made.
                self.answers += (await getattr(self, "ask")(host),)  # noqa: B009

    assert final(Asker("n"))["n"].answers == (True, True, True)


def test_the_traceback_of_a_stop_iteration_has_its_lines():
    async def method(self, host):
        next(iter(()))

    with pytest.raises(RuntimeError, match="coroutine raised StopIteration") as raised:
        compile_routine(method).resume(None, None, 0, (), None, None)
    first = method.__code__.co_firstlineno
    assert [line for _, line in walk_tb(raised.tb)][1:] == [first, first + 1]
