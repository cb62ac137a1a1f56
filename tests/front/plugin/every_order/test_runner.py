"""Async tests are checked over all their schedules."""

from __future__ import annotations

import pytest

pytest_plugins = ["pytester"]

TESTS = """
import asyncio, subprocess, sys
import pytest

pytestmark = pytest.mark.every_order


async def append(to, name, seconds):
    await asyncio.sleep(seconds)
    to.append(name)


@pytest.mark.parametrize("later", [1, 2])
async def test_in_order(later):
    said = []
    await asyncio.gather(append(said, "a", 1), append(said, "b", later))
    assert said == ["a", "b"], said


async def test_starts_a_process():
    subprocess.run([sys.executable, "-c", ""])


def test_is_plain():
    pass


@pytest.mark.every_order(max_worlds=2)
async def test_is_long():
    for _ in range(9):
        await asyncio.sleep(1)
"""


@pytest.mark.slow
def test_a_test_fails_with_the_run_that_breaks_it(pytester) -> None:
    pytester.makepyfile(TESTS)
    result = pytester.runpytest("-p", "no:cacheprovider", "-k", "in_order")
    result.assert_outcomes(passed=1, failed=1)
    result.stdout.fnmatch_lines(
        [
            "*__ test_in_order?1? __*",
            "*append#2 wakes after 1 s*",
            "*broken: program test_in_order raised AssertionError: ?'b', 'a'?*",
        ]
    )


@pytest.mark.slow
def test_a_test_that_cannot_be_checked_fails_and_says_why(pytester) -> None:
    pytester.makepyfile(TESTS)
    result = pytester.runpytest("-p", "no:cacheprovider", "-k", "not in_order")
    result.assert_outcomes(passed=1, failed=2)
    result.stdout.fnmatch_lines(
        [
            "program test_starts_a_process *",
            "test_is_long: Unknown (the state budget ran out*",
        ]
    )


HANGS = """
import asyncio, random
import pytest

async def beat():
    while True:
        await asyncio.sleep(1)

@pytest.mark.every_order
@pytest.mark.parametrize("outcomes", [1, 2])
async def test_beside_a_heartbeat(outcomes):
    beating = asyncio.create_task(beat())
    await (asyncio.Event().wait() if random.randrange(outcomes) else asyncio.sleep(2))
"""


@pytest.mark.slow
def test_a_test_that_may_hang_beside_a_heartbeat_fails(pytester) -> None:
    pytester.makepyfile(HANGS)
    result = pytester.runpytest("-p", "no:cacheprovider")
    result.assert_outcomes(passed=1, failed=1)
    result.stdout.fnmatch_lines(["E*can never terminate*daemon=True", "*heartbeat, line 12*"])


HABITS = """
import asyncio, os
from unittest import mock
import pytest

pytestmark = [pytest.mark.every_order, pytest.mark.parametrize("wrong", ["none", "ba"])]
SAID, SETTINGS = [], {"order": ""}

async def both(say):
    async def one(text):
        await asyncio.sleep(1)
        say(text)
    await asyncio.gather(one("a"), one("b"))
    await asyncio.sleep(1)

def judge(order, wrong):
    assert sorted(order) == ["a", "b"]
    if "".join(order) == wrong:
        pytest.fail("the wrong order")

@pytest.fixture(autouse=True)
def clean():
    SAID.clear()
    os.environ.pop("SAID", None)

@pytest.fixture
def said():
    return SAID

@pytest.fixture
async def queue(request):
    made = asyncio.Queue()
    async def drain():
        while True:
            SAID.append(await made.get())
    task = asyncio.create_task(drain())
    yield made
    await asyncio.sleep(7)
    task.cancel()

@pytest.fixture
def put(queue):
    yield queue.put_nowait

async def test_a_fixture_that_is_a_global(wrong, *, said):
    await both(SAID.append)
    judge(said, wrong)

async def test_async_fixtures(put, wrong):
    await both(put)
    judge(SAID, wrong)

class TestInAClass:
    @pytest.fixture(autouse=True)
    async def judged_at_the_end(self, wrong):
        self.said = []
        yield
        judge(self.said, wrong)

    async def test_tear_down(self):
        await both(self.said.append)

@mock.patch("textwrap.wrap")
async def test_a_mock_comes_first(wrap, wrong):
    await both(wrap)
    judge([each.args[0] for each in wrap.call_args_list], wrong)

async def test_files(tmp_path, wrong):
    (file := tmp_path / "said").touch()
    await both(lambda text: file.write_text(file.read_text() + text))
    judge(file.read_text(), wrong)

async def test_setenv(monkeypatch, wrong):
    await both(lambda text: monkeypatch.setenv("SAID", os.getenv("SAID", "") + text))
    judge(os.environ["SAID"], wrong)

async def test_environ(wrong):
    with mock.patch.dict(os.environ, SAID=""):
        await both(lambda text: os.environ.update(SAID=os.environ["SAID"] + text))
        judge(os.environ["SAID"], wrong)
    assert "SAID" not in os.environ

async def test_undo(monkeypatch, wrong):
    await both(lambda text: monkeypatch.setitem(SETTINGS, "order", SETTINGS["order"] + text))
    order = SETTINGS["order"]
    monkeypatch.undo()
    await both(str)
    judge(order + SETTINGS["order"], wrong)

@pytest.mark.parametrize("how", ["skip", "xfail"])
async def test_gives_up_in_one_order(how, wrong):
    await both(SAID.append)
    if SAID[0] == "a":
        getattr(pytest, how)("not today")
    judge(SAID, wrong)
"""


@pytest.mark.slow
def test_pytest_features_behave_as_usual(pytester) -> None:
    pytester.makepyfile(HABITS)
    result = pytester.runpytest("-p", "no:cacheprovider", "-rN")
    result.assert_outcomes(passed=8, skipped=1, xfailed=1, failed=10)
    shown = " ".join(result.stdout.str().split())
    assert "after 7 s" not in shown
    assert shown.count("E AssertionError: the wrong order") == 10


OF_OTHERS = """
import asyncio, unittest
import pytest

pytestmark = pytest.mark.every_order

async def test_in_time():
    await asyncio.wait_for(asyncio.to_thread(int), 0.05)

class Case(unittest.IsolatedAsyncioTestCase):
    async def test_case(self):
        await asyncio.wait_for(asyncio.to_thread(int), 0.05)
"""
# As those of anyio and aiohttp do.
RUNS_ONCE = """
import pytest

@pytest.hookimpl(tryfirst=True)
def pytest_pyfunc_call(pyfuncitem):
    return True
"""


@pytest.mark.slow
def test_no_other_runner_passes_a_test_in_its_place(pytester) -> None:
    pytester.makepyfile(OF_OTHERS, conftest=RUNS_ONCE)
    result = pytester.runpytest("-p", "no:cacheprovider")
    result.assert_outcomes(failed=2)
    result.stdout.fnmatch_lines(["*raised TimeoutError*", "*test_case raised TimeoutError*"])


AFTERWARDS = """
import asyncio, sys, types
from unittest import mock
import pytest

@pytest.fixture
def errors():
    found = []
    yield found
    assert not found

@pytest.fixture
def alarm():
    made = mock.Mock()
    yield made
    made.assert_not_called()

@pytest.mark.every_order
@pytest.mark.parametrize("wrong", [0, 1, 2])
async def test_judged_by_a_fixture(errors, alarm, wrong):
    [str, errors.append, alarm][wrong]("lost")

@pytest.mark.every_order
async def test_a_fake_module(monkeypatch):
    assert "faked" not in sys.modules
    monkeypatch.setitem(sys.modules, "faked", types.ModuleType("faked"))
    await asyncio.sleep(1)
    import faked

def test_it_is_gone():
    assert "faked" not in sys.modules
"""


@pytest.mark.slow
def test_a_teardown_sees_the_effects_of_the_run(pytester) -> None:
    pytester.makepyfile(AFTERWARDS)
    result = pytester.runpytest("-p", "no:cacheprovider")
    result.assert_outcomes(passed=3, failed=2)
    result.stdout.fnmatch_lines(["*_ test_judged_by_a_fixture?1? _*", "*_a_fixture?2? _*"])


def test_a_wrong_option_is_reported_with_the_valid_ones(pytester) -> None:
    marked = "@pytest.mark.every_order({})\nasync def test_{}(): pass\n"
    pytester.makepyfile("import pytest\n" + marked.format("latancy=1", 1) + marked.format(5, 2))
    result = pytester.runpytest("-p", "no:cacheprovider")
    result.stdout.fnmatch_lines(["*no option 'latancy'*faults=*latency=*", "*no option 5*"])
