"""Small tests with one schedule have the same outcome with the mark `every_order` as without it.

The second word of each name is its outcome under plain pytest.
"""

from __future__ import annotations

from textwrap import dedent

import pytest

pytest_plugins = ["pytester"]

HEADER = """
import asyncio, logging, os, socket, subprocess, sys, threading, unittest, warnings, weakref
import pytest
from hypothesis import assume, event, given, note, reject, settings, target, strategies as st

pytestmark = [pytest.mark.anyio, {mark}]
few = settings(database=None, derandomize=True, max_examples=3, phases=["generate"])

@pytest.fixture(scope="module")
def anyio_backend():
    return "asyncio"
"""

HYPOTHESIS = """
@few
@given(st.booleans())
def test_failed_all_examples_are_rejected(flag):
    assume(False)

@few
@given(st.booleans())
async def test_failed_all_examples_are_rejected_in_a_task(flag):
    async def rejects():
        reject()
    await asyncio.create_task(rejects())

@settings(few, max_examples=1)
@given(st.integers(0, 3))
def test_failed_a_rejected_example_is_replaced(number):
    assume(number)
    assert not number

@few
@given(st.booleans())
def test_passed_some_examples_are_rejected(flag):
    assume(flag)
    assert flag

def test_failed_assume_without_examples():
    assume(False)

@few
@given(st.booleans())
def test_passed_statistics(flag):
    note(flag)
    event("flag", flag)
    assert target(int(flag)) == flag

@few
@given(st.booleans())
async def test_passed_statistics_in_a_coroutine(flag):
    await asyncio.sleep(0.001)
    target(1)
    await asyncio.gather(asyncio.to_thread(int), asyncio.to_thread(int))
    target(1, label="later")

@few
@given(st.booleans())
def test_failed_one_target_twice(flag):
    target(1)
    target(2)

@few
@given(st.booleans())
def test_failed_with_a_note(flag):
    note("written " + "down")
    assert flag

@few
@given(st.booleans())
async def test_failed_note_on_another_thread(flag):
    await asyncio.to_thread(note, flag)

@few
@given(st.booleans())
def test_passed_own_settings(flag):
    assert settings().max_examples == 3

@few
@given(st.booleans())
def test_failed_example_with_a_result(flag):
    return flag

@few
@given(st.randoms())
def test_passed_random(generator):
    while generator.randrange(2):
        threading.Event().wait(0.001)

@settings(few, max_examples=20)
@given(st.tuples(st.randoms()))
def test_failed_random(generators):
    assert generators[0].randrange(2) == 0

@few
@given(st.randoms(use_true_random=True))
def test_failed_true_random(generator):
    drawn = generator.random()
    assert drawn == generator.random()

@few
@given(st.randoms(use_true_random=True))
async def test_passed_true_random(generator):
    state = generator.getstate()
    drawn = generator.random()
    await asyncio.gather(asyncio.to_thread(int), asyncio.to_thread(int))
    later = generator.random()
    generator.setstate(state)
    assert [generator.random(), generator.random()] == [drawn, later]

@few
@given(st.booleans())
def test_skipped_example(flag):
    pytest.skip()
"""

EXITS = """
@pytest.mark.parametrize("status", [None, 0, 1])
def test_failed_exit(status):
    sys.exit(status)

async def test_failed_exit_in_a_coroutine():
    sys.exit(0)

async def test_failed_exit_of_a_task():
    async def exits():
        sys.exit(0)
    await asyncio.create_task(exits())

def test_passed_expected_exit():
    with pytest.raises(SystemExit):
        sys.exit(0)

def test_failed_base_exception():
    raise GeneratorExit

async def test_failed_cancelled():
    raise asyncio.CancelledError

class TestCase(unittest.TestCase):
    def test_failed_exit_of_a_case(self):
        sys.exit(0)

    def test_failed_assume_in_a_case(self):
        assume(False)

    @unittest.expectedFailure
    def test_failed_unexpected_success(self):
        pass
"""

OLD_CALLS = """
import datetime
from contextlib import closing

def test_failed_the_loop_of_a_finished_run_is_asked_for():
    asyncio.run(asyncio.sleep(0))
    asyncio.get_event_loop()

def test_passed_a_loop_is_set_first():
    with closing(asyncio.new_event_loop()) as loop:
        asyncio.set_event_loop(loop)
        asyncio.get_event_loop().run_until_complete(asyncio.sleep(0))
        asyncio.set_event_loop(None)

if sys.version_info >= (3, 12):
    def test_failed_utcnow_is_deprecated():
        datetime.datetime.utcnow()

    def test_passed_that_warning_is_expected():
        with pytest.warns(DeprecationWarning, match="utcnow.. is deprecated and scheduled"):
            datetime.datetime.utcnow()

if sys.version_info >= (3, 14):
    def test_failed_no_loop_was_set():
        asyncio.get_event_loop().run_until_complete(asyncio.sleep(0))

    @pytest.fixture
    def future():
        made = asyncio.Future()
        yield made
        made.cancel()

    async def test_failed_a_sync_fixture_has_no_loop(future):
        pass

class TestWithLoop:
    @classmethod
    def setup_class(cls):
        cls.loop = asyncio.new_event_loop()
        asyncio.set_event_loop(cls.loop)

    @classmethod
    def teardown_class(cls):
        asyncio.set_event_loop(None)
        cls.loop.close()

    def test_passed_a_loop_was_set_before(self):
        asyncio.get_event_loop().run_until_complete(asyncio.sleep(0))
"""

WARNINGS = """
def test_failed_a_log_message_cannot_be_formatted():
    logging.getLogger("app").warning("%d items", "three")

class Guarded:
    def __init__(self):
        self.lock = threading.Lock()

    def __repr__(self):
        with self.lock:
            return "guarded"

def test_failed_such_a_message_lacks_an_argument():
    logging.getLogger("app").warning("%r on %s", Guarded())

def test_failed_an_argument_is_not_a_number():
    logging.getLogger("app").warning("%d items", [1])

class Unnamed:
    def __repr__(self):
        return self.name

def test_failed_an_argument_cannot_be_shown():
    logging.getLogger("app").warning("%r", Unnamed())

@pytest.fixture
def filtered():
    log = logging.getLogger("filtered")
    yield log
    log.filters.clear()

def test_failed_a_filter_keeps_such_a_message(filtered):
    filtered.addFilter(lambda record: True)
    filtered.warning("%d items", "three")

def test_passed_a_filter_drops_such_a_message(filtered):
    filtered.addFilter(lambda record: False)
    filtered.warning("%r", Unnamed())

def test_failed_a_filter_spoils_the_message(filtered):
    def redact(record):
        record.args = tuple(map(str, record.args))
        return True
    filtered.addFilter(redact)
    filtered.warning("%d items", 3)

def test_passed_a_filter_of_the_console_is_called(filtered):
    seen = []
    console = logging.StreamHandler(sys.stderr)
    console.addFilter(lambda record: seen.append(record.msg))
    filtered.addHandler(console)
    try:
        filtered.warning("once")
    finally:
        filtered.removeHandler(console)
    assert seen == ["once"]

def test_passed_an_argument_takes_a_lock():
    guarded = Guarded()
    def hold():
        with guarded.lock:
            threading.Event().wait(0.01)
    thread = threading.Thread(target=hold)
    thread.start()
    logging.getLogger("app").warning("%(which)r", {"which": guarded})
    thread.join()

@pytest.fixture
def braces():
    def fill(record):
        record.msg, record.args = record.msg.format(*record.args), ()
        return True
    handlers = logging.root.handlers[:]
    for handler in handlers:
        handler.addFilter(fill)
    yield
    for handler in handlers:
        handler.removeFilter(fill)

def test_passed_a_filter_formats_the_message(braces):
    logging.getLogger("app").warning("job {}", 1)

def test_passed_such_a_message_is_below_the_level():
    logging.getLogger("app").debug("%d items", "three")

async def test_passed_its_error_is_caught():
    with pytest.raises(TypeError):
        logging.getLogger("app").error("%s on %s", "job")
    await asyncio.gather(asyncio.to_thread(int), asyncio.to_thread(int))

def test_failed_a_captured_record_keeps_its_argument_alive():
    guarded = Guarded()
    alive = weakref.ref(guarded)
    logging.getLogger("app").warning("%r", guarded)
    del guarded
    assert alive() is None

def test_passed_errors_of_logging_are_turned_off(monkeypatch):
    monkeypatch.setattr(logging, "raiseExceptions", False)
    logging.getLogger("app").warning("%d items", "three")

class Once(logging.Filter):
    is_new = True

    def filter(self, record):
        is_new, self.is_new = self.is_new, False
        return is_new

class TestLogs(unittest.IsolatedAsyncioTestCase):
    @classmethod
    def setUpClass(cls):
        logging.getLogger(f"once {cls.__module__}").filters[:] = [Once()]

    async def serve(self, name):
        await asyncio.to_thread(int)
        logging.getLogger(name).warning("served")

    async def test_passed_logs_are_asserted(self):
        with self.assertLogs("asserted") as logs:
            await asyncio.gather(self.serve("asserted"), self.serve("asserted"))
        assert len(logs.output) == 2

    async def test_failed_a_filter_lets_one_record_through(self):
        name = f"once {__name__}"
        with self.assertNoLogs(name):
            await asyncio.gather(self.serve(name), self.serve(name))

def test_passed_an_id_keeps_no_object_alive():
    guarded = Guarded()
    alive = weakref.ref(guarded)
    assert len({id(guarded), id(guarded), id(alive), id(None)}) == 3
    del guarded
    assert alive() is None

class Noisy:
    def __init__(self, kind):
        self.kind = kind

    def __del__(self):
        warnings.warn("not closed", self.kind)

def run_thread(function):
    thread = threading.Thread(target=function)
    thread.start()
    thread.join()

def test_failed_warning():
    warnings.warn("old", DeprecationWarning)

@pytest.mark.filterwarnings("ignore:old")
def test_passed_ignored_warning():
    warnings.warn("old", DeprecationWarning)

def test_passed_expected_warning():
    with pytest.warns(ResourceWarning):
        Noisy(ResourceWarning)

@pytest.mark.filterwarnings("ignore:old")
async def test_passed_filter_is_added_later():
    warnings.warn("old")
    await asyncio.gather(asyncio.to_thread(int), asyncio.to_thread(int))
    warnings.simplefilter("error")

@pytest.mark.parametrize("kind", [ResourceWarning, UserWarning])
def test_failed_finalizer(kind):
    Noisy(kind)

@pytest.mark.filterwarnings("ignore:.*Noisy:pytest.PytestUnraisableExceptionWarning")
def test_passed_ignored_finalizer():
    Noisy(ResourceWarning)

@pytest.mark.parametrize("mode", ["w", "wb"])
def test_failed_open_file(tmp_path, mode):
    (tmp_path / "log").open(mode)

def test_passed_closed_file(tmp_path):
    (tmp_path / "log").write_text("a")

def test_passed_closed_socket():
    socket.socket().close()

def test_failed_open_socket():
    socket.socket()

def test_passed_file_of_a_socket():
    with socket.socket() as made:
        made.makefile()

def test_passed_descriptor_of_another(tmp_path):
    with (tmp_path / "log").open("w") as file:
        open(file.fileno(), "w", closefd=False)

def test_failed_thread():
    run_thread(lambda: 1 / 0)

def test_failed_exit_of_a_thread():
    run_thread(sys.exit)

def test_failed_thread_that_serves_a_connection():
    def serve(connection):
        raise ConnectionResetError
    with socket.socket() as connection:
        thread = threading.Thread(target=serve, args=[connection])
        thread.start()
        thread.join()

def test_failed_coroutine_is_not_awaited():
    asyncio.sleep(0)

def test_failed_result():
    return False

@pytest.mark.filterwarnings("ignore::pytest.PytestReturnNotNoneWarning")
def test_passed_ignored_result():
    return False
"""

FIXTURES = """
@pytest.fixture
def twice():
    yield
    assert True
    yield

def test_failed_fixture_yields_twice(twice):
    pass

@pytest.fixture
async def twice_async():
    yield
    yield

async def test_failed_async_fixture_yields_twice(twice_async):
    pass

@pytest.fixture
async def never():
    return
    yield

async def test_failed_fixture_does_not_yield(never):
    pass

@pytest.fixture
def by_raise():
    log = []
    yield log
    if log == ["wrong"]:
        raise ValueError(log)

@pytest.fixture
def by_call():
    log = []
    yield log
    log.remove("right")

@pytest.fixture
def by_finalizer(request):
    log = []
    request.addfinalizer(lambda: log.remove("right"))
    return log

def checked_log(request):
    log = []
    request.addfinalizer(lambda: log.remove("right"))
    return log

@pytest.fixture
def by_helper(request):
    return checked_log(request)

@pytest.fixture(params=["by_raise", "by_call", "by_finalizer", "by_helper"])
def log(request):
    return request.getfixturevalue(request.param)

def test_failed_teardown(log):
    log.append("wrong")

def test_passed_teardown(log):
    log.append("right")

@pytest.fixture
def output():
    yield subprocess.check_output([sys.executable, "-Sc", "print(1)"])

@pytest.fixture
def number(output):
    return int(output)

def test_passed_fixture_needs_the_real_system(number):
    assert number == 1

def test_failed_after_a_fixture_that_needs_the_real_system(number):
    assert number == 2

def test_failed_teardown_beside_the_real_system(output, by_raise):
    by_raise.append("wrong")

def test_passed_teardown_beside_the_real_system(output, by_call):
    by_call.append("right")

@pytest.fixture(scope="module")
def port():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        descriptor = os.dup(listener.fileno())
        number = listener.getsockname()[1]
    yield number
    os.close(descriptor)

@pytest.fixture
def cleaned(port):
    yield
    socket.create_connection(("127.0.0.1", port)).close()

def test_passed_teardown_needs_a_real_server(cleaned):
    pass

@pytest.fixture
def broken():
    raise ValueError
    yield

def test_failed_setup(broken):
    pass

@pytest.fixture
def absent():
    pytest.skip()
    yield

def test_skipped_by_a_fixture(absent):
    pass

@pytest.fixture
def folder(tmp_path, monkeypatch):
    monkeypatch.setenv("FOLDER", str(tmp_path / "data"))
    os.mkdir(os.environ["FOLDER"])
    yield tmp_path / "data"
    (tmp_path / "data" / "log").unlink()

def test_passed_teardown_removes_a_file(folder):
    (folder / "log").touch()

class TestMethods:
    def setup_method(self):
        self.log = []

    def teardown_method(self):
        assert self.log == ["right"]

    def test_failed_teardown_method(self):
        self.log.append("wrong")

    def test_passed_teardown_method(self):
        self.log.append("right")

def test_failed_finalizer_of_the_test(request):
    request.addfinalizer(lambda: 1 / 0)

def test_failed_subtest(subtests):
    with subtests.test():
        raise ValueError
"""

ORDER_OF_FIXTURES = """
users = {}

@pytest.fixture(autouse=True)
def clean():
    users.clear()
    yield
    users.clear()

@pytest.fixture
async def clean_async():
    users.clear()

@pytest.fixture
def ann():
    users["ann"] = 1

def test_passed_later_fixture_comes_later(ann):
    assert users

def test_failed_later_fixture_comes_later(ann):
    assert not users

async def test_passed_after_an_async_fixture(clean_async, ann):
    assert users

class TestMethods:
    def setup_method(self):
        self.log = []

    def teardown_method(self):
        pass

    @pytest.fixture
    def filled(self):
        self.log.append(1)

    def test_passed_after_setup_method(self, filled):
        assert self.log == [1]

class TestBackend:
    @pytest.fixture
    def anyio_backend(self):
        return "asyncio"

    async def test_passed_plugin_reads_a_fixture(self, clean_async):
        pass

@pytest.fixture
def starts(caplog):
    logging.getLogger("app").warning("start")
    yield
    assert not caplog.records
    assert len(caplog.get_records("call")) <= 1

def test_failed_log_of_the_setup(starts, caplog):
    assert "start" in caplog.text

def test_failed_log_in_the_teardown(starts):
    logging.getLogger("app").warning("one")
    logging.getLogger("app").warning("two")

async def test_passed_log_of_each_phase(starts, caplog):
    await asyncio.gather(asyncio.to_thread(int), asyncio.to_thread(int))
    logging.getLogger("app").warning("call")
    assert caplog.messages == ["call"]
    assert [record.msg for record in caplog.get_records("setup")] == ["start"]
"""

MARKS = """
@pytest.mark.skip
def test_skipped_by_mark():
    raise ValueError

def test_skipped_by_unittest():
    raise unittest.SkipTest

@pytest.mark.xfail(raises=KeyError)
def test_xfailed_by_mark():
    raise KeyError

@pytest.mark.xfail(raises=KeyError)
def test_failed_with_another_exception():
    raise ValueError

@pytest.mark.xfail(strict=True)
def test_failed_unexpected_pass():
    pass

def test_xfailed_by_call():
    pytest.xfail()

def test_xfailed_by_a_later_mark(request):
    request.applymarker(pytest.mark.xfail)
    raise ValueError
"""

SKIPS = """
@pytest.fixture
def bad_end():
    yield
    raise ValueError

@pytest.fixture
async def bad_async_end():
    yield
    await asyncio.sleep(0)
    raise ValueError

@pytest.fixture
async def good_end():
    yield
    await asyncio.sleep(0)

@pytest.fixture
def skips():
    pytest.skip()
    yield

def test_failed_teardown_after_a_skip(bad_end):
    pytest.skip()

def test_failed_teardown_after_a_skip_in_setup(bad_end, skips):
    pass

async def test_failed_async_teardown_after_a_skip(bad_async_end):
    pytest.skip()

async def test_failed_teardown_after_xfail(bad_end):
    pytest.xfail()

async def test_skipped_before_a_teardown(good_end):
    pytest.skip()

def test_skipped_in_a_group():
    raise BaseExceptionGroup("", [pytest.skip.Exception("")])

def test_failed_beside_a_skip_in_a_group():
    raise BaseExceptionGroup("", [pytest.skip.Exception(""), ValueError()])
"""

TABLES = {
    "skips": SKIPS,
    "hypothesis": HYPOTHESIS,
    "exits": EXITS,
    "warnings": WARNINGS,
    "old calls": OLD_CALLS,
    "fixtures": FIXTURES,
    "order of fixtures": ORDER_OF_FIXTURES,
    "marks": MARKS,
}
# In ascending order of what decides the outcome of a test with several reports.
OUTCOMES = ["passed", "skipped", "xfailed", "failed"]
# These are no failures of the test itself.
CONFUSIONS = ("Flaky", "cannot be checked", "a difference in emulation", "Unknown (")


def run(pytester, table, mark):
    """Return the outcome of each test of `table`, and the text of each failure."""
    pytester.makepyfile(test_table=HEADER.format(mark=mark) + dedent(table))
    recorder = pytester.inline_run("-p", "no:cacheprovider", "-Werror", "--tb=line")
    outcomes = {}
    texts = {}
    for report in recorder.getreports("pytest_runtest_logreport"):
        name = report.nodeid.rpartition("::")[2]
        outcome = "xfailed" if report.skipped and hasattr(report, "wasxfail") else report.outcome
        outcomes[name] = max(outcomes.get(name, outcome), outcome, key=OUTCOMES.index)
        if report.failed:
            texts[name] = report.longreprtext
    return outcomes, texts


@pytest.mark.parametrize("table", TABLES.values(), ids=TABLES)
def test_the_mark_changes_no_outcome(pytester, table) -> None:
    plain, _ = run(pytester, table, "")
    assert plain
    assert plain == {name: name.split("_")[1] for name in plain}
    marked, texts = run(pytester, table, "pytest.mark.every_order")
    assert marked == plain
    assert not [name for name, text in texts.items() if any(word in text for word in CONFUSIONS)]
    if table is HYPOTHESIS:
        assert "written down" in texts["test_failed_with_a_note"]


@pytest.mark.parametrize(("options", "verdict"), [(["-Werror"], "sampled"), ([], "proved")])
def test_a_collection_leaves_no_proof_if_warnings_are_errors(pytester, options, verdict) -> None:
    pytester.makepyfile("import gc, pytest\n@pytest.mark.every_order\ndef test_it(): gc.collect()")
    result = pytester.runpytest_subprocess("-p", "no:cacheprovider", *options)
    result.assert_outcomes(passed=1)
    result.stdout.fnmatch_lines([f"happysim: 1 {verdict}*"])
