"""A marked test leaves its effects to teardowns and later tests, as it does under plain pytest.

The second word of each name is its outcome under plain pytest. The tests of a table run in order.
"""

from __future__ import annotations

import os
from unittest import mock

import pytest

from tests.front.plugin.every_order.test_same_outcomes import run

pytest_plugins = ["pytester"]

LOOPS = """
import functools, gc

@pytest.fixture
def collected():
    yield
    gc.collect()

def test_failed_loop_is_left_open(collected):
    asyncio.new_event_loop().run_until_complete(asyncio.sleep(0.001))

async def test_failed_loop_of_a_thread_is_left_open(collected):
    await asyncio.to_thread(lambda: asyncio.new_event_loop().run_until_complete(asyncio.sleep(0)))

@pytest.mark.filterwarnings("ignore::ResourceWarning")
def test_passed_ignored(collected):
    asyncio.new_event_loop()

@pytest.mark.filterwarnings("ignore::pytest.PytestUnraisableExceptionWarning")
def test_passed_ignored_by_pytest(collected):
    asyncio.new_event_loop()

def test_passed_closed(collected):
    loops = [asyncio.new_event_loop(), asyncio.new_event_loop()]
    asyncio.run(asyncio.sleep(0))
    for loop in loops:
        loop.close()

LOOPS = []
LOCAL = threading.local()
cached_loop = functools.cache(lambda: asyncio.new_event_loop())

@pytest.fixture(scope="module")
def closed_later():
    yield
    for loop in [*LOOPS, cached_loop(), *vars(LOCAL).values()]:
        loop.close()

def test_passed_in_a_global(closed_later, collected):
    LOOPS.append(asyncio.new_event_loop())

def test_passed_in_a_cache(closed_later, collected):
    cached_loop()

def test_passed_in_a_thread_local(closed_later, collected):
    LOCAL.loop = asyncio.new_event_loop()

def test_passed_current_loop(collected):
    asyncio.set_event_loop(asyncio.new_event_loop())
"""

TEARDOWNS = """
import time
@pytest.fixture
def pool():
    borrowed = set()
    yield borrowed
    if borrowed:
        raise RuntimeError("not returned")

@pytest.fixture
def version():
    return subprocess.check_output([sys.executable, "-Sc", "print(1)"])

@pytest.fixture
def report(tmp_path):
    yield tmp_path / "out" / "report"
    (tmp_path / "out" / "report").unlink()

def test_failed_before_the_real_system(pool, version):
    pool.add(1)

def test_passed_before_the_real_system(pool, report, version):
    pool.add(1)
    report.parent.mkdir()
    report.write_bytes(version)
    pool.remove(1)

@pytest.fixture
def pipe(tmp_path):
    os.mkfifo(tmp_path / "pipe")
    (tmp_path / "old").mkdir()
    (tmp_path / "old" / "log").touch()
    yield tmp_path / "pipe"
    look_at(tmp_path)

def look_at(folder):
    assert (folder / "pipe").is_fifo() and (folder / "old").is_symlink()
    assert (folder / "new").stat().st_mode & 0o777 == 0o500
    assert os.listdir(folder / "old") == ["log"]

def test_passed_kinds_of_files(pipe, version, tmp_path):
    (tmp_path / "old").rename(tmp_path / "new")
    (tmp_path / "old").symlink_to("new")
    (tmp_path / "new").chmod(0o500)

def verify(leaks):
    assert not leaks

@pytest.fixture(scope="class")
def by_helper():
    leaks = []
    yield leaks
    verify(leaks)

@pytest.fixture(scope="class")
def by_finalizer(request):
    leaks = []
    request.addfinalizer(lambda: verify(leaks))
    return leaks

@pytest.fixture(scope="class")
def by_files(tmp_path_factory):
    folder = tmp_path_factory.mktemp("spool")
    (folder / "job").touch()
    yield folder
    verify(os.listdir(folder))

class TestHelper:
    async def test_failed_helper(self, by_helper):
        await asyncio.gather(*(asyncio.to_thread(by_helper.append, name) for name in "ab"))

class TestFinalizer:
    def test_failed_finalizer(self, by_finalizer):
        by_finalizer.append(1)

class TestFiles:
    def test_failed_files(self, by_files):
        (by_files / "job").rename(by_files / "job.tmp")

class TestTogether:
    def test_passed_opens(self, by_helper, by_finalizer, by_files):
        by_helper.append(1)

    def test_passed_closes(self, by_helper, by_files):
        by_helper.remove(1)
        (by_files / "job").unlink()

class TestLost:
    def test_failed_helper_misses_a_socket(self, by_helper):
        by_helper.append(socket.socket())
        by_helper[0].close()

class TestLostForFinalizer:
    def test_failed_finalizer_misses_a_time(self, by_finalizer):
        time.sleep(SLEEP)
        by_finalizer.append(time.time())

@pytest.fixture(scope="class")
def by_accident():
    leaks = [1]
    yield leaks
    leaks.pop()

class TestLostForCleanup:
    def test_failed_cleanup_misses_a_thread(self, by_accident):
        threading.Thread(target=threading.Event().wait, daemon=True).start()
        by_accident.pop()

class TestCleansUp:
    def test_passed_opens_two(self, by_helper):
        by_helper += ["a", "b"]

    def test_passed_closes_after_a_wait(self, by_helper):
        started = time.monotonic()
        time.sleep(SLEEP)
        assert time.monotonic() > started
        by_helper.remove("a")

    def test_passed_closes_by_id(self, by_helper):
        assert id(by_helper) != id(self)
        by_helper.remove("b")
"""

POLLUTION = """
import dataclasses, datetime, functools, itertools, time

@dataclasses.dataclass
class User:
    number: int
    born: datetime.date

USERS = []
NUMBERS = itertools.count()
DEBUG = False

def add_user():
    USERS.append(User(next(NUMBERS), datetime.date(2000, 1, 1)))

async def test_passed_adds_a_user():
    await asyncio.sleep(0.01)
    add_user()

def test_failed_expects_no_user():
    assert not USERS

def test_passed_numbers_go_on():
    add_user()
    assert [user.number for user in USERS] == [0, 1]

class TestCase(unittest.TestCase):
    def test_passed_sets_a_global(self):
        global DEBUG
        DEBUG = True

def test_failed_expects_the_default():
    assert not DEBUG

NAMES = []

def test_passed_adds_a_name_in_time():
    deadline = time.monotonic() + 600
    time.sleep(SLEEP)
    NAMES.append(("ann", time.monotonic() < deadline))

def test_failed_expects_no_name():
    assert not NAMES

STAMPS = []

@pytest.mark.parametrize("again", [1, 2])
def test_passed_stamps_after_a_short_sleep(again):
    time.sleep(0.2)
    STAMPS.append(time.monotonic())

def test_passed_no_stamp_is_in_the_future():
    assert STAMPS[0] < STAMPS[1] <= time.monotonic()

def test_passed_changes_the_folder_for_a_while(monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)

def test_passed_folder_is_back():
    assert os.path.exists("test_table.py")

class TestFolder:
    @pytest.fixture(scope="class", autouse=True)
    @classmethod
    def goes_back(cls):
        folder = os.getcwd()
        yield
        os.chdir(folder)

    def test_passed_changes_the_folder(self, tmp_path):
        os.chdir(tmp_path)

    def test_failed_expects_the_first_folder(self):
        assert os.path.exists("test_table.py")

def make_loader(calls):
    @functools.lru_cache(maxsize=2)
    def load(name, *, mode="r"):
        calls.append(name)
        return [name]
    return load

LOADS = []
load = make_loader(LOADS)
settings_of = functools.cache(lambda: {"debug": False})

def test_passed_fills_caches():
    settings_of()["debug"] = True
    for name in "abc":
        load(name, mode="w").append("changed")

def test_failed_expects_fresh_settings():
    assert not settings_of()["debug"]

def test_passed_cache_has_the_last_entries():
    assert load("b", mode="w") == ["b", "changed"]
    assert load("a", mode="w") == ["a"]
    assert LOADS == ["a", "b", "c", "a"]

def test_passed_clears_a_cache():
    settings_of.cache_clear()

def test_passed_cache_is_empty():
    assert not settings_of()["debug"]

def test_passed_sets_a_variable():
    os.environ["KEPT_MODE"] = "test"

def test_failed_expects_no_variable():
    assert "KEPT_MODE" not in os.environ
"""

# Each later test would fail if the effects of the earlier one were kept carelessly.
INNOCENT = """
import functools, queue, textwrap, time, uuid
from unittest import mock

STATE = {}
SETTINGS = {"mode": "real"}
ORDERS = {}

@pytest.mark.parametrize("again", [1, 2])
def test_passed_ids_are_unique(again):
    before = len(ORDERS)
    ORDERS[uuid.uuid4()] = again
    assert len(ORDERS) == before + 1

@pytest.mark.parametrize("again", [1, 2])
def test_passed_addresses_are_unique(again):
    made = object()
    assert id(made) not in STATE
    STATE[id(made)] = made

@pytest.mark.parametrize("again", [1, 2])
def test_passed_patches_are_undone(monkeypatch, again):
    assert SETTINGS == {"mode": "real"} and textwrap.wrap("a") and "KEPT_MODE" not in os.environ
    monkeypatch.setitem(SETTINGS, "mode", "fake")
    monkeypatch.setattr(textwrap, "wrap", lambda text: [])
    monkeypatch.setenv("KEPT_MODE", "fake")

@pytest.fixture
def real_sleep():
    return type(time.sleep).__name__

@pytest.mark.parametrize("again", [1, 2])
def test_passed_patch_of_the_clock_is_undone(monkeypatch, real_sleep, again):
    assert real_sleep == "builtin_function_or_method"
    monkeypatch.setattr(time, "sleep", lambda seconds: None)

@pytest.fixture(scope="class")
def stopped():
    mock.patch.dict(SETTINGS, mode="outer").start()
    yield
    mock.patch.stopall()

class TestStarted:
    def test_passed_starts_a_patch(self, stopped):
        mock.patch.dict(SETTINGS, other="inner").start()

def test_passed_patches_are_stopped():
    assert SETTINGS == {"mode": "real"}

@pytest.mark.parametrize("again", [1, 2])
def test_passed_time_goes_on(again):
    assert time.monotonic() >= STATE.get("last", 0)
    time.sleep(SLEEP)
    STATE["last"] = time.monotonic()

JOBS = queue.Queue()

@pytest.mark.parametrize("again", [1, 2])
def test_passed_worker_starts_once(again):
    if not STATE.get("has worker"):
        STATE["has worker"] = True
        threading.Thread(target=lambda: [JOBS.get().set() for _ in "ab"], daemon=True).start()
    JOBS.put(done := threading.Event())
    done.wait()

registry = functools.cache(lambda: [])

@pytest.mark.parametrize("again", [1, 2])
def test_passed_singleton_is_filled_once(again):
    if not STATE.get("is filled"):
        STATE["is filled"] = True
        registry().append("plugin")
    assert registry() == ["plugin"]

@pytest.mark.parametrize("again", [1, 2])
def test_passed_file_is_written_once(again):
    if not STATE.get("is written"):
        STATE["is written"] = True
        open("cache", "w").close()
    assert os.path.exists("cache")

@pytest.fixture(scope="class")
async def seeded():
    STATE["seeds"] = STATE.get("seeds", 0) + 1

class TestSeeded:
    @pytest.mark.parametrize("again", [1, 2])
    async def test_passed_wider_fixture_runs_once(self, seeded, again):
        assert STATE["seeds"] == 1

@pytest.mark.parametrize("again", [1, 2])
def test_passed_socket_is_made_once(again):
    if "pair" not in STATE:
        STATE["pair"] = socket.socketpair()
    STATE["pair"][0].send(b"a")
    assert STATE["pair"][1].recv(1) == b"a"
    if again == 2:
        for end in STATE["pair"]:
            end.close()
"""

TABLES = {"loops": LOOPS, "teardowns": TEARDOWNS, "pollution": POLLUTION, "innocent": INNOCENT}

# The words that accept the effects which these tables lose.
ALLOWS = {
    LOOPS: ["state:LOOPS", "state:cached_loop", "state:LOCAL"],
    INNOCENT: [
        "state:STATE",
        "state:SETTINGS",
        "state:JOBS",
        "state:files",
        "state:seeded",
    ],
}


@pytest.mark.parametrize("table", TABLES.values(), ids=TABLES)
def test_the_mark_changes_no_outcome(pytester, table) -> None:
    mark = f"pytest.mark.every_order(allows={ALLOWS.get(table, [])})"
    with mock.patch.dict(os.environ):
        marked, _ = run(pytester, table.replace("SLEEP", "60"), mark)
    assert not (pytester.path / "cache").exists()
    with mock.patch.dict(os.environ):
        plain, _ = run(pytester, table.replace("SLEEP", "0.01"), "")
    assert plain
    assert plain == {name: name.split("_")[1] for name in plain}
    assert marked == plain


def test_a_failure_of_the_last_run_fails_the_test(pytester) -> None:
    pytester.makepyfile("""
        import pytest
        from happysim.sandbox.intercept import here

        @pytest.mark.every_order
        def test_unlucky():
            assert type(here.sandbox.loop.scheduler).__name__ != "_LikeliestRun"
    """)
    result = pytester.runpytest("-p", "no:cacheprovider")
    result.assert_outcomes(failed=1)
    result.stdout.fnmatch_lines(["*in the test's last run*"])
