"""A `BaseException` of checked code, such as a Rust panic, is an exception like any other."""

import asyncio
import hashlib
import signal
import threading
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import pytest

from happysim import (
    HappysimError,
    Node,
    Script,
    World,
    action,
    always,
    bfs,
    check,
    program,
    simulated,
    sleep,
    suites,
    uniform,
)
from happysim.invariants import monotonic
from happysim.sans_io import connect
from happysim.suites.crdts.strategy import CrdtSearch
from tests.support.tables import slow_case


class Panic(BaseException):
    pass


def fail(kind):
    raise kind("out of bounds")


def passes(world):
    return True


def in_handler(deed):
    class Failing(Node):
        @action
        def work(self, host):
            deed()

    return World.of(Failing("a"))


def in_guard(deed):
    class Failing(Node):
        @action(when=lambda self: deed())
        def work(self, host):
            pass

    return World.of(Failing("a"))


def in_connected(deed):
    class Failing:
        def __init__(self, name):
            self.name = name

        def work(self):
            deed()

    return World.of(connect(Failing, timeouts=["work"])("a"))


def in_script(deed):
    def script():
        yield sleep(1)
        deed()

    return World.of(Node("a"), Script("client", script))


def in_program(deed):
    async def main():
        await asyncio.sleep(1)
        deed()

    return World.of(program("p", main))


def in_task(deed):
    async def work():
        deed()

    async def main():
        await asyncio.wait([asyncio.create_task(work())])

    return World.of(program("p", main))


def in_thread(deed):
    return World.of(program("p", lambda: threading.Thread(target=deed).start()))


def in_job(deed):
    def main():
        with ThreadPoolExecutor() as pool:
            pool.submit(deed)

    return World.of(program("p", main))


def outcome(prop, **options):
    """Return the class and the text of the verdict on `prop`, or of its error."""
    try:
        result = check(prop, **options)
    except HappysimError as error:
        result = error
    return type(result), f"{result} {getattr(result, 'notes', '')}"


@pytest.mark.parametrize(
    "by",
    [bfs(), slow_case(uniform(runs=2)), slow_case(simulated(runs=1, until=20))],
    ids=["bfs", "uniform", "simulated"],
)
@pytest.mark.parametrize(
    "world", [in_handler, in_guard, in_connected, in_script, in_program, in_task, in_thread, in_job]
)
def test_a_panic_has_the_outcome_of_an_exception(world, by):
    expected, usual_text = outcome(always(lambda: world(partial(fail, OSError)))(passes), by=by)
    result, text = outcome(always(lambda: world(partial(fail, Panic)))(passes), by=by)
    assert result is expected
    assert ("Panic" in text) == ("OSError" in usual_text)


@pytest.mark.parametrize(
    "kind",
    [
        BaseException,
        asyncio.CancelledError,
        GeneratorExit,
        pytest.fail.Exception,
        lambda text: BaseExceptionGroup(text, [Panic()]),
    ],
)
def test_each_kind_of_panic_has_a_counterexample(kind):
    verdict = check(always(lambda: in_handler(partial(fail, kind)))(passes))
    assert "out of bounds" in verdict.reason
    assert len(verdict.schedule) == 1


def test_a_panic_in_a_property_an_accessor_or_a_bound_is_an_error_that_names_it():
    def idle():
        return in_handler(lambda: None)

    def panics(subject):
        fail(Panic)

    with pytest.raises(HappysimError, match="panics raised Panic"):
        check(always(idle)(panics))
    with pytest.raises(HappysimError, match="Panic"):
        check(monotonic(idle, field=panics))
    with pytest.raises(HappysimError, match=r"within.* raised Panic"):
        check(always(idle)(passes), within=panics)


def test_the_timeout_of_a_test_runner_does_not_accuse_the_handler():
    outer = signal.signal(signal.SIGFPE, lambda number, frame: pytest.fail("timeout"))
    try:
        with pytest.raises(pytest.fail.Exception):
            check(always(lambda: in_handler(partial(signal.raise_signal, signal.SIGFPE)))(passes))
    finally:
        signal.signal(signal.SIGFPE, outer)


class Counter:
    def __init__(self, name, most, is_opaque=False):
        self.value = 0
        self.most = most
        self.hash = hashlib.sha256() if is_opaque else None

    def add(self):
        self.value += 1
        return 1

    def apply(self, amount):
        if self.value == self.most:
            fail(Panic)
        self.value += amount


@pytest.mark.slow
@pytest.mark.parametrize(("most", "is_opaque"), [(1, False), (1, True), (4, False)])
def test_a_panic_of_a_crdt_is_found_by_the_search_or_the_sample(most, is_opaque):
    suite = suites.op_crdt(
        lambda name: Counter(name, most, is_opaque), updates=Counter.add, replicas=2
    )
    assert "Panic: out of bounds" in check(suite.converges, by=CrdtSearch(runs=100)).reason


@pytest.mark.slow
@pytest.mark.parametrize(("kind", "is_skipped"), [(BaseException, True), (Panic, False)])
def test_rejects_base_exception_means_only_that_class(kind, is_skipped):
    def add(counter):
        return fail(kind) if counter.value else counter.add()

    suite = suites.op_crdt(
        lambda name: Counter(name, -1), updates=add, replicas=2, rejects=BaseException
    )
    by = CrdtSearch(runs=10)
    assert check(suite.converges, by=by).holds == is_skipped
