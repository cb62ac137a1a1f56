"""`pytest --every-order` on suites that were written for stock asyncio."""

from __future__ import annotations

import pytest


def outcomes(pytester: pytest.Pytester, *options: str) -> tuple[dict[str, str], str]:
    """Run pytest, and return each test's outcome by name, and the output."""
    result = pytester.runpytest("-p", "no:cacheprovider", "--every-order", "-v", *options)
    lines = (line.partition("::")[2].split() for line in result.outlines if "%]" in line)
    return {name: outcome.lower() for name, outcome, *_ in filter(None, lines)}, result.stdout.str()


def assert_as_named(found: dict[str, str], count: int) -> None:
    """Each test has its expected outcome in its name, unless it passes."""
    words = ("failed", "skipped", "xfail")
    assert found == {name: next((w for w in words if w in name), "passed") for name in found}
    assert len(found) == count


KINDS = """
import asyncio, random, subprocess, sys
import pytest

async def test_relies_on_short_jobs_and_on_the_order_of_timers():
    said, loop = [], asyncio.get_running_loop()
    for name in "ab":
        loop.call_later(0.01, said.append, name)
    job = loop.run_in_executor(None, int)
    await asyncio.sleep(0.02)
    assert job.done() and said == ["a", "b"]

async def test_failed_by_a_race():
    said = []
    await asyncio.gather(*(asyncio.to_thread(said.append, name) for name in "ab"))
    assert said == ["a", "b"]

async def test_jitter():
    await asyncio.sleep(random.random())

@pytest.mark.parametrize("end", ["well", "failed"])
async def test_long(end):
    for _ in range(40):
        await asyncio.sleep(10)
    assert end == "well"

async def test_skipped_process():
    subprocess.run([sys.executable, "-c", ""])

async def test_skipped_server():
    await asyncio.open_connection("127.0.0.1", 6379)

def test_plain_is_left_alone():
    subprocess.run([sys.executable, "-c", ""])
"""
COUNTS = "every order: 1 exhaustive, 2 sampled, 2 unsupported, 1 not checked"
SMALL = ("--every-order-option", "max_worlds=30", "--every-order-option", "samples=2")


@pytest.mark.slow
def test_tests_are_exhaustive_sampled_unsupported_or_fail(pytester) -> None:
    pytester.makepyfile(KINDS)
    found, shown = outcomes(pytester, *SMALL)
    assert_as_named(found, 8)
    assert COUNTS in shown
    assert "assumed latency=(0, 0.0001), reorder_timers=False, max_worlds=30" in shown
    assert "test_skipped_server connects to a server that it does not start" in shown
    assert "happysim: 1 proved, 2 failed, 0 inconclusive, 2 skipped; 2 sampled, no" in shown


@pytest.mark.slow
def test_a_strict_run_fails_sampled_and_unsupported_tests(pytester) -> None:
    pytester.makepyfile(KINDS)
    found, _ = outcomes(pytester, *SMALL, "--happysim-strict", "-k", "jitter or process or relies")
    assert [*found.values()] == ["passed", "failed", "failed"]


@pytest.mark.slow
def test_a_setting_changes_what_is_assumed(pytester) -> None:
    pytester.makepyfile(KINDS)
    pytester.makeini("[pytest]\nevery_order_options =\n  latency = (0, 0.1)")
    assert [*outcomes(pytester, "-k", "relies")[0].values()] == ["failed"]
    result = pytester.runpytest("--every-order", "--every-order-option", "latancy=1")
    result.stderr.fnmatch_lines(["*no option 'latancy'*latency=*"])


MARKED = """
import asyncio, random, threading, time
import pytest

pytestmark = pytest.mark.every_order
# A time in a string is not converted to a virtual one.
IMPORTED_AT = str(time.monotonic())

@pytest.fixture
def made_at():
    return time.time()

async def test_clock_goes_on_from_the_fixture(made_at):
    assert 0 <= time.time() - made_at < 3600
    assert 0 <= time.monotonic() - float(IMPORTED_AT) < 3600

@pytest.mark.every_order(samples=2)
async def test_jitter():
    await asyncio.sleep(random.random())

def test_failed_by_threads():
    said = []
    threads = [threading.Thread(target=said.append, args=[name]) for name in "ab"]
    [each.start() for each in threads]
    [each.join() for each in threads]
    assert said == ["a", "b"]
"""


@pytest.mark.slow
def test_under_the_mark_sampled_draws_pass_and_say_so(pytester) -> None:
    pytester.makepyfile(MARKED)
    result = pytester.runpytest("-p", "no:cacheprovider", "-v")
    result.assert_outcomes(passed=2, failed=1)
    result.stdout.fnmatch_lines(["*0 exhaustive, 1 sampled*", "  test_jitter *sampled*"])


CASES = """
import asyncio, unittest

class Case(unittest.IsolatedAsyncioTestCase):
    def setUp(self):
        self.said = ["setUp"]
        self.addCleanup(self.check)

    async def asyncSetUp(self):
        self.addAsyncCleanup(self.say, "cleanup")
        await self.say("asyncSetUp")

    async def asyncTearDown(self):
        await self.say("asyncTearDown")

    async def say(self, text):
        await asyncio.sleep(0.001)
        self.said.append(text)

    def check(self):
        self.assertEqual(self.said, ["setUp", "asyncSetUp", "asyncTearDown", "cleanup"])

    async def test_order(self):
        with self.subTest(1):
            self.skipTest("only this subtest")

    async def test_failed_in_a_cleanup(self):
        await self.say("test")

    async def test_failed_in_a_subtest(self):
        with self.subTest(1):
            self.fail()

    async def test_skipped(self):
        self.said.clear()
        self._cleanups.clear()
        self.skipTest("not today")

    @unittest.expectedFailure
    async def test_xfail(self):
        self.fail()
"""


@pytest.mark.slow
def test_a_class_of_unittest_has_its_whole_life_cycle_in_each_run(pytester) -> None:
    pytester.makepyfile(CASES)
    assert_as_named(outcomes(pytester)[0], 5)


FIXTURES = """
import asyncio, socket, sys, warnings
import pytest
from hypothesis import HealthCheck, assume, given, settings, strategies

@pytest.fixture
def loop():
    made = asyncio.new_event_loop()
    yield made
    made.close()

@pytest.fixture
def started(loop, request):
    ends = []
    request.addfinalizer(lambda: ends.remove("test"))
    yield loop.run_until_complete(asyncio.sleep(0.001, ends))

async def test_loop_of_the_suite(loop, started):
    assert loop is asyncio.get_running_loop()
    started.append("test")

async def test_failed_in_a_finalizer(started):
    pass

@pytest.fixture
def other_loop():
    made = type("Other", (asyncio.SelectorEventLoop,), {})()
    yield made
    made.close()

async def test_skipped_loop_class(other_loop):
    pass

@pytest.fixture
async def ticks():
    found = []
    asyncio.get_running_loop().call_soon(found.append, 1)
    return found

async def test_fixture_by_name(request):
    assert request.getfixturevalue("ticks") == [1]

@pytest.fixture
def address():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        yield listener

async def test_socket_of_a_fixture(address):
    _, writer = await asyncio.open_connection(*address.getsockname())
    writer.close()

async def test_captures(capsys, recwarn):
    print("out")
    warnings.warn("once")
    import logging, sys
    logger = logging.Logger("audit")
    logger.addHandler(logging.StreamHandler(sys.stderr))
    logger.warning("logged")
    await asyncio.gather(asyncio.to_thread(int), asyncio.to_thread(int))
    assert capsys.readouterr() == ("out\\n", "logged\\n") and len(recwarn) == 1

@pytest.mark.parametrize("end", ["well", "failed"])
@settings(max_examples=5, database=None, derandomize=True, suppress_health_check=HealthCheck)
@given(number=strategies.integers(0, 2))
async def test_examples(ticks, end, number):
    assume(number != 1)
    await asyncio.sleep(number / 1000)
    assert ticks == [1] and (end == "well" or number == 0)
"""


@pytest.mark.slow
def test_fixtures_that_belong_to_a_loop_are_set_up_in_each_run(pytester) -> None:
    pytester.makepyfile(FIXTURES)
    assert_as_named(outcomes(pytester)[0], 8)


ANYIO = """
import asyncio
import anyio, pytest

pytestmark = pytest.mark.anyio

@pytest.fixture(scope="module", params=["asyncio"])
def anyio_backend(request):
    return request.param

@pytest.fixture(scope="module")
async def group():
    async with anyio.create_task_group() as made:
        yield made

async def test_first(group):
    group.start_soon(asyncio.to_thread, int)
    group.start_soon(anyio.sleep, 1)

def test_plain_gets_a_real_value(anyio_backend, group):
    assert isinstance(group, anyio.abc.TaskGroup)

async def test_again(group):
    assert group.cancel_scope._host_task is asyncio.current_task()

async def test_failed_in_a_callback():
    asyncio.get_running_loop().call_soon(int, "no number")
    await anyio.sleep(0.001)

@pytest.mark.parametrize("anyio_backend", ["trio"])
async def test_skipped():
    pass
"""


@pytest.mark.slow
def test_tests_of_anyio_share_a_wider_fixture_with_plain_tests(pytester) -> None:
    pytester.makepyfile(ANYIO)
    found, shown = outcomes(pytester)
    assert_as_named(found, 5)
    assert "runs on trio" in shown


@pytest.mark.slow
def test_the_summary_counts_the_tests_of_all_workers(pytester) -> None:
    pytester.makepyfile(KINDS)
    result = pytester.runpytest_subprocess("--every-order", "-n", "2", *SMALL)
    result.stdout.fnmatch_lines([f"*{COUNTS}"])


LEAKS = """
import asyncio, gc, warnings

class Connection:
    is_open = True

    def __del__(self):
        if self.is_open:
            warnings.warn("unclosed", ResourceWarning)

async def test_closes():
    connection = Connection()
    connection.itself = connection
    await asyncio.gather(asyncio.to_thread(int), asyncio.to_thread(int))
    connection.is_open = False

def test_collects():
    gc.collect()
"""


@pytest.mark.slow
def test_the_garbage_of_discarded_runs_fails_no_test(pytester) -> None:
    pytester.makepyfile(LEAKS)
    assert_as_named(outcomes(pytester, "-W", "error")[0], 2)


@pytest.mark.slow
def test_xfail_sees_the_class_of_the_exception(pytester) -> None:
    pytester.makepyfile("""
        import pytest

        @pytest.mark.parametrize("kind", [KeyError, ValueError], ids=["xfail", "failed"])
        @pytest.mark.xfail(raises=KeyError)
        async def test_raises(kind):
            raise kind
    """)
    assert_as_named(outcomes(pytester)[0], 2)


WRAPPED = """
import asyncio, functools

def with_wraps(test):
    return functools.wraps(test)(lambda: asyncio.run(test()))

def without_wraps(test):
    def run():
        asyncio.run(test())
    return run

async def both():
    said = []
    await asyncio.gather(*(asyncio.to_thread(said.append, name) for name in "ab"))
    return said

@with_wraps
async def test_exhaustive():
    await both()

@without_wraps
async def test_failed():
    assert await both() == ["a", "b"]

def test_plain():
    pass
"""


@pytest.mark.slow
def test_an_async_test_below_a_plain_decorator_is_checked(pytester) -> None:
    pytester.makepyfile(WRAPPED)
    found, shown = outcomes(pytester)
    assert_as_named(found, 3)
    assert "every order: 1 exhaustive, 0 sampled, 0 unsupported, 1 not checked" in shown


@pytest.mark.slow
def test_a_strict_session_fails_if_it_has_checked_nothing(pytester) -> None:
    pytester.makepyfile("def test_plain(): pass\nasync def test_single(): pass")
    strict = "-p", "no:cacheprovider", "--every-order", "--happysim-strict"
    result = pytester.runpytest(*strict, "-k", "test_plain")
    assert result.ret == pytest.ExitCode.TESTS_FAILED
    result.stdout.fnmatch_lines(["happysim: no test was checked, and --happysim-strict is set"])
    result = pytester.runpytest(*strict)
    assert result.ret == pytest.ExitCode.OK
    result.stdout.fnmatch_lines(["* 0 exhaustive, * 1 with one schedule, 1 not checked"])


def test_one_deadline_ends_the_search_and_the_random_runs(pytester) -> None:
    pytester.makepyfile("""
        import asyncio

        async def test_skipped():
            for _ in range(10**9):
                await asyncio.gather(asyncio.to_thread(int), asyncio.to_thread(str))
    """)
    found, shown = outcomes(pytester, "--every-order-option", "seconds=0.1")
    assert_as_named(found, 1)
    assert "no run of test_skipped reached its end" in shown


@pytest.mark.slow
def test_a_discarded_run_sets_no_context_variable_for_later_tests(pytester) -> None:
    pytester.makepyfile("""
        import asyncio, contextlib, contextvars

        VALUE = contextvars.ContextVar("value", default="unset")

        async def stubborn():
            try:
                while True:
                    with contextlib.suppress(asyncio.CancelledError):
                        await asyncio.Event().wait()
            finally:
                VALUE.set("leaked")

        async def test_leaves_a_task():
            task = asyncio.create_task(stubborn())
            await asyncio.sleep(0)

        def test_later():
            assert VALUE.get() == "unset"
    """)
    assert_as_named(outcomes(pytester)[0], 2)
