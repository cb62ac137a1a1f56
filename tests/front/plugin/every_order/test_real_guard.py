"""A real run has no effect outside its test, and its failure is never a pass."""

from __future__ import annotations

import socket
import sqlite3
from contextlib import closing

import pytest

from tests.front.plugin.every_order.test_same_outcomes import run

pytest_plugins = ["pytester"]

START = """
import atexit, pathlib, shutil, sqlite3, tempfile, time
from happysim.sandbox.intercept import here

marked = pytest.mark.every_order(budget=0.1)
DATA = pathlib.Path("data").resolve()
USERS = []

def need_a_real_run():
    USERS.append("ann")
    threading.Thread(target=threading.Event().wait, daemon=True).start()

def is_real():  # It stands for a path that only real timing takes.
    return here.sandbox is None
"""
# By what the message says.
EFFECTS = {
    "changes /": '(DATA / "kept").write_text("new")',
    "kept": '(DATA / "kept").unlink()',
    "data": "shutil.rmtree(DATA)",
    "data/kept": 'os.rename(DATA / "kept", DATA / "old")',
    "data/tmp": "tempfile.mkstemp(dir=DATA)",
    "data/app.db": 'sqlite3.connect(DATA / "app.db")',
    "calls subprocess.Popen": 'subprocess.run(["rm", DATA / "kept"])',
}
PLACES = {
    "test": "@marked\ndef test_it():\n need_a_real_run(); act()",
    "caught": "@marked\ndef test_it():\n need_a_real_run()\n try: act()\n except: pass",
    "job": "@marked\nasync def test_it():\n need_a_real_run(); await asyncio.to_thread(act)",
    "unittest": "class TestIt(unittest.TestCase):\n"
    " @marked\n def test_it(self): need_a_real_run(); act()",
    "setup": "@pytest.fixture(scope='module')\nasync def rows(): act(); return []\n"
    "@marked\nasync def test_it(rows): rows.append(1)",
    "teardown": "@pytest.fixture\nasync def own(): yield; act()\n"
    "@marked\nasync def test_it(own): need_a_real_run()",
    "teardown after a failure": "@pytest.fixture\nasync def own(): yield; act()\n"
    "@marked\n@pytest.mark.xfail\nasync def test_it(own): need_a_real_run(); 1 / 0",
    "wider teardown": "@pytest.fixture(scope='module')\nasync def rows(): yield []; act()\n"
    "@marked\nasync def test_it(rows): rows.append(1)",
}


@pytest.fixture
def data(pytester):
    folder = pytester.mkdir("data")
    (folder / "kept").write_text("old")
    yield folder
    assert {path.name: path.read_text() for path in folder.iterdir()} == {"kept": "old"}


def failure_of(pytester, effect, place):
    table = f"{START}\ndef act():\n if is_real(): {effect}\n{place}"
    _, texts = run(pytester, table, "")
    return " ".join(texts["test_it"].split())


@pytest.mark.parametrize(("reason", "effect"), EFFECTS.items(), ids=EFFECTS)
def test_an_outside_effect_is_a_doubt(pytester, data, reason, effect):
    text = failure_of(pytester, effect, PLACES["test"])
    assert reason in text
    assert 'allows=["state:USERS"]' in text


@pytest.mark.parametrize("place", PLACES.values(), ids=PLACES)
def test_each_part_of_a_real_run_is_guarded(pytester, data, place):
    text = failure_of(pytester, EFFECTS["kept"], place)
    assert "because it changes" in text
    assert 'allows=["state:' in text


def test_the_server_of_another_process_is_not_reached(pytester):
    with socket.create_server(("127.0.0.1", 0)) as server:
        act = f"def act():\n if is_real(): socket.create_connection({server.getsockname()})"
        pytester.makepyfile(f"import pytest, socket, threading\n{START}\n{act}\n{PLACES['test']}")
        result = pytester.runpytest_subprocess("-p", "no:cacheprovider", timeout=120)
        server.setblocking(False)
        with pytest.raises(BlockingIOError):
            server.accept()
    result.stdout.fnmatch_lines(["*because it connects to port*"])


def test_a_lookup_is_stopped(pytester):
    # The audit event alone, so that no resolver is asked even without the guard.
    effect = 'sys.audit("socket.getaddrinfo", "db.invalid", 5432, 0, 0, 0)'
    assert "looks up db.invalid" in failure_of(pytester, effect, PLACES["test"])


OLDER = """
@pytest.fixture(scope="module", autouse=True)
def closed():
    yield
    older.close()
"""


def test_a_file_that_is_open_already_is_not_changed(pytester, data):
    place = f"older = open(DATA / 'kept', 'a')\n{OLDER}\n{PLACES['test']}"
    assert "because it changes" in failure_of(pytester, "older.write('new')", place)


def test_a_database_that_is_open_already_is_only_read(pytester):
    with closing(sqlite3.connect(pytester.path / "app.db")) as database:
        database.executescript("create table users (name); insert into users values ('ann')")
    place = f"""older = sqlite3.connect("app.db")\n{OLDER}\n{PLACES["test"]}
@marked
def test_reads():
    need_a_real_run()
    assert not is_real() or older.execute("select * from users").fetchall() == [("ann",)]
"""
    act = "def act():\n if is_real(): older.execute('delete from users'); older.commit()"
    outcomes, texts = run(pytester, f"{START}\n{act}\n{place}", "")
    assert outcomes == {"test_it": "failed", "test_reads": "passed"}
    assert "app.db" in texts["test_it"]


# It stands for a driver without a known entry point.
IN_LIBPQ = "psycopg.pq.PGconn.connect(URL.encode()).finish()"


@pytest.mark.parametrize("call", ["psycopg.connect(URL)", "psycopg2.connect(URL)", IN_LIBPQ])
def test_a_compiled_driver_does_not_connect(pytester, call):
    driver = call.partition(".")[0]
    pytest.importorskip(driver)
    with socket.create_server(("127.0.0.1", 0)) as server:
        url = f"host=127.0.0.1 port={server.getsockname()[1]} connect_timeout=2"
        place = f"import {driver}\nURL = {url!r}\n{PLACES['test']}"
        text = failure_of(pytester, call, place)
        server.setblocking(False)
        with pytest.raises(BlockingIOError):
            server.accept()
    assert "because it calls" in text


ENDLESS = {
    "wait": "def test_it():\n need_a_real_run(); threading.Event().wait(20 * is_real())",
    "await": "async def test_it():\n need_a_real_run(); await asyncio.sleep(20 * is_real())",
}


@pytest.mark.parametrize("test", ENDLESS.values(), ids=ENDLESS)
def test_a_real_run_that_is_out_of_time_is_a_doubt(pytester, test):
    text = failure_of(pytester, "pass", f"@pytest.mark.every_order(seconds=3)\n{test}")
    assert "because it takes over 3 s" in text
    assert 'allows=["state:USERS"]' in text


LEFT_BEHIND = """
def test_it_is_left():
    def save():
        (DATA / "kept").unlink()

    USERS.append(threading.Event())
    USERS.append(threading.Thread(target=lambda: USERS[0].wait() and save(), daemon=True))
    USERS[1].start()
    atexit.register(save)

def test_lets_it_go_on():
    USERS[0].set()
    USERS[1].join()
"""


def test_a_thread_and_an_exit_function_stay_guarded(pytester, data):
    pytester.makepyfile(f"import pytest, threading\n{START}\n@marked{LEFT_BEHIND}")
    result = pytester.runpytest_subprocess("-p", "no:cacheprovider", timeout=120)
    result.stdout.fnmatch_lines(["*was stopped, because it changes*kept"])


HARMLESS = """
@marked
def test_temporary_files(tmp_path):
    need_a_real_run()
    os.makedirs(DATA, exist_ok=True)
    (DATA / "absent").unlink(missing_ok=True)
    (tmp_path / "link").symlink_to(DATA)
    with tempfile.TemporaryDirectory() as folder, tempfile.NamedTemporaryFile():
        sqlite3.connect(f"{folder}/app.db").close()

@marked
def test_listens_on_the_loopback():
    need_a_real_run()
    with socket.socket() as server:
        is_guarded = socket.socket.bind.__name__ != "bind"  # Or else this test would be exposed.
        assert is_guarded or not is_real()
        server.bind(("0.0.0.0", 0))
        assert not is_real() or server.getsockname()[0] == "127.0.0.1"
        server.listen()
        address = "localhost", server.getsockname()[1]
        socket.create_connection(address).close()
    with pytest.raises(OSError):
        socket.create_connection(address)

@pytest.fixture(scope="module")
async def rows():
    yield (made := [])
    if "ordinary" in made:
        pathlib.Path("saved").touch()

@marked
async def test_sets_up(rows):
    rows.append("marked")

async def test_takes_the_fixture_over(rows):
    rows.append("ordinary")
"""

VIRTUAL_TIME = """
CALLS = 0

async def sleep_exactly(seconds):
    began = time.monotonic()
    await asyncio.sleep(seconds)
    assert time.monotonic() - began < seconds + 1 and not is_real()

@marked
@pytest.mark.parametrize("seconds", [2, 3600])
async def test_counts(seconds):
    global CALLS
    await sleep_exactly(seconds)
    CALLS += 1

def test_sees_the_count():
    assert CALLS == 2

@marked
async def test_stores_a_time():
    await asyncio.sleep(1.1)
    USERS.append(time.time())

def test_that_time_is_past():
    assert USERS.pop() <= time.time()

@marked
@pytest.mark.filterwarnings("ignore:It looks like `register_random`")
@settings(few, deadline=1)
@given(st.booleans())
def test_has_no_deadline(flag):
    USERS.append(flag)
    time.sleep(0.01)
"""

LOG_HANDLER = """
class Handler(logging.Handler):
    messages = []

    def emit(self, record):
        self.messages.append(record.getMessage())

@pytest.fixture(scope="module", autouse=True)
def handled():
    logging.getLogger("audit").addHandler(handler := Handler())
    yield
    logging.getLogger("audit").removeHandler(handler)

@marked
def test_is_kept():
    logging.getLogger("audit").error("kept")

@marked
def test_runs_for_real():
    need_a_real_run()
    logging.getLogger("audit").error("real")

def test_has_each_record_once():
    assert Handler.messages == ["kept", "real"]
"""

LOG_STREAMS = """
import io

OUT = io.StringIO()
log = logging.getLogger("audit")

@pytest.fixture(scope="module", autouse=True)
def handled():
    handlers = logging.StreamHandler(OUT), logging.FileHandler("audit.log")
    log.handlers += handlers
    yield
    log.handlers.clear()
    handlers[1].close()

@marked
def test_is_kept():
    time.sleep(3600)
    log.error("kept")

@marked
def test_runs_for_real():
    need_a_real_run()
    log.error("real")

@marked
async def test_reads():
    await asyncio.gather(asyncio.to_thread(log.error, "read"), asyncio.to_thread(int))
    assert OUT.getvalue().count("read") == 1

@pytest.fixture(scope="module")
async def rows():
    return []

@marked
async def test_has_a_wider_fixture(rows):
    log.error("wider")

def test_has_each_line_once():
    assert OUT.getvalue().split() == ["kept", "real", "read", "wider"]
"""

CORRECT = {
    "harmless": HARMLESS,
    "virtual time": VIRTUAL_TIME,
    "log handler": LOG_HANDLER,
    "log streams": LOG_STREAMS,
}


@pytest.mark.parametrize("table", CORRECT.values(), ids=CORRECT)
def test_a_correct_session_passes(pytester, data, table):
    outcomes, texts = run(pytester, START + table, "")
    assert set(outcomes.values()) == {"passed"}, "\n\n".join(texts.values())


ONLY_IN_VIRTUAL_TIME = """
async def sleep_exactly():
    await asyncio.sleep(0.01)
    assert not is_real(), "late"

@pytest.fixture
async def slow_teardown():
    yield
    await sleep_exactly()

@marked
async def test_body():
    need_a_real_run()
    await sleep_exactly()

@marked
async def test_teardown(slow_teardown):
    need_a_real_run()

class TestCase(unittest.IsolatedAsyncioTestCase):
    @marked
    async def test_case(self):
        need_a_real_run()
        await sleep_exactly()
"""


def test_a_failure_in_real_time_is_no_pass_until_its_line_skips_the_real_run(pytester):
    _, texts = run(pytester, START + ONLY_IN_VIRTUAL_TIME, "")
    assert texts.keys() == {"test_body", "test_teardown", "test_case[asyncio]"}
    for text in texts.values():
        assert "it fails in real time, with AssertionError: late" in " ".join(text.split())
        assert 'allows=["state:USERS"]' in text
    answered = START.replace("budget=0.1", 'budget=0.1, allows=["state:USERS"]')
    _, texts = run(pytester, answered + ONLY_IN_VIRTUAL_TIME, "")
    assert not texts


ACCUMULATES = """
@pytest.fixture(scope="module")
async def rows():
    return []

@marked
@pytest.mark.parametrize("number", [1, 2])
async def test_stale(rows, number):
    began = time.monotonic()
    await asyncio.sleep(0.01)
    rows.append(number)
    assert rows == [number] and time.monotonic() > began
"""


def test_a_failure_counts_in_spite_of_a_timer_if_the_search_has_missed_state(pytester):
    outcomes, _ = run(pytester, START + ACCUMULATES, "")
    assert outcomes == {"test_stale[1]": "passed", "test_stale[2]": "failed"}


LATE_THREAD = """
@marked
KIND test_starts():
    add = lambda: time.sleep(0.05) or USERS.append(1)
    threading.Thread(target=add, name="late", daemon=True).start()

def test_sees_its_change():
    [thread.join() for thread in threading.enumerate() if thread.name == "late"]
    assert USERS == [1]
"""


@pytest.mark.parametrize("kind", ["def", "async def"])
def test_a_thread_may_make_its_first_change_after_the_test(pytester, kind):
    _, texts = run(pytester, START + LATE_THREAD.replace("KIND", kind), "")
    assert not texts


WAITING_THREAD = """
ORDERS = {"is_open": False}

def steal():
    while not ORDERS["is_open"]:
        time.sleep(0.01)
    USERS.clear()

@marked
def test_starts():
    threading.Thread(target=steal, name="thief", daemon=True).start()

def test_is_disturbed():
    USERS.append("ann")
    ORDERS["is_open"] = True
    [thread.join() for thread in threading.enumerate() if thread.name == "thief"]
    assert USERS
"""


def test_a_thread_that_waits_for_a_later_test_disturbs_it_as_in_plain_pytest(pytester):
    outcomes, _ = run(pytester, START + WAITING_THREAD, "")
    assert outcomes == {"test_starts": "passed", "test_is_disturbed": "failed"}
