"""A wider fixture that each run sets up is lost only if a test has changed it.

Under plain pytest, `test_stale` fails and all other tests pass.
"""

from __future__ import annotations

import random

import pytest

from tests.front.plugin.every_order.test_same_outcomes import run

pytest_plugins = ["pytester"]

FIXTURES = """
import queue, random, sqlite3, tempfile, shutil
from concurrent.futures import ThreadPoolExecutor
import httpx
from aiohttp import web

wider = pytest.fixture(scope="class")
ROWS = []
DATABASE = None
LOCAL = threading.local()

@wider
async def config():
    await asyncio.sleep(0)
    return {"size": 2}

@wider
async def rows():
    return []

@wider
async def filled(rows):
    rows.append("ann")

@pytest.fixture
def temporary_row(rows):
    rows.append("bob")
    yield
    rows.pop()

@pytest.fixture
def leaked_row(rows):
    yield
    rows.append("bob")

@wider
async def port():
    count = 0
    writers = set()

    async def serve(reader, writer):
        nonlocal count
        writers.add(writer)
        while line := await reader.readline():
            count += line == b"add\\n"
            writer.write(b"%d\\n" % count)
        writers.remove(writer)
        writer.close()

    async with await asyncio.start_server(serve, "127.0.0.1", 0) as server:
        yield server.sockets[0].getsockname()[1]
        await asyncio.sleep(0.01)

async def ask(port, line, waits=True):
    reader, writer = await asyncio.open_connection("127.0.0.1", port)
    writer.write(line + b"\\n")
    answer = waits and int(await reader.readline())
    writer.close()
    await writer.wait_closed()
    return answer

@wider
async def client():
    def answer(request):
        headers = {"set-cookie": "user=ann"} if request.url.path == "/login" else {}
        return httpx.Response(200, headers=headers)

    async with httpx.AsyncClient(transport=httpx.MockTransport(answer)) as made:
        yield made

@wider
async def site():
    async def home(request):
        return web.Response()

    app = web.Application()
    app.router.add_get("/", home)
    runner = web.AppRunner(app)
    await runner.setup()
    await web.TCPSite(runner, "127.0.0.1", 0).start()
    yield runner
    await runner.cleanup()

@wider
async def visit(site):
    async with httpx.AsyncClient(headers={"connection": "close"}, trust_env=False) as made:
        yield lambda: made.get(f"http://127.0.0.1:{site.addresses[0][1]}")

@wider
async def add():
    jobs = asyncio.Queue()

    async def work():
        total = 0
        while True:
            number, result = await jobs.get()
            total += number
            result.set_result(total)
            jobs.task_done()
            del number, result

    async def add(number):
        result = asyncio.get_running_loop().create_future()
        jobs.put_nowait((number, result))
        return await result

    task = asyncio.create_task(work())
    yield add
    task.cancel()

@wider
async def queues():
    return asyncio.Queue(), queue.SimpleQueue()

@wider
async def in_globals():
    global DATABASE
    DATABASE = []
    yield
    DATABASE = None
    ROWS.clear()

@wider
async def registered(in_globals):
    ROWS.append("ann")

@wider
async def folder():
    path = tempfile.mkdtemp()
    yield path
    shutil.rmtree(path)

@wider
async def seed():
    random.seed(1)

@wider
async def own_pool():
    with ThreadPoolExecutor(2) as made:
        yield made

@wider
def pool():
    made = ThreadPoolExecutor(1)
    yield made
    made.shutdown()

@wider
def database():
    made = sqlite3.connect(":memory:")
    made.executescript("create table users (name); insert into users values ('ann')")
    yield made
    made.close()

def users(database):
    return database.execute("select name from users").fetchall()
"""

# The fixtures of a test and its body, which can run twice.
READERS = {
    "config": ("config", 'assert config["size"] == 2'),
    "server": ("port", 'assert await ask(port, b"get") == 0'),
    "client": ("client", 'assert (await client.get("http://test/")).is_success'),
    "task": ("add", "assert await add(0) == 0"),
    "undone": ("rows", "rows.append(1); await asyncio.sleep(0.001); assert rows.pop()"),
    "undone_by_a_fixture": ("rows, temporary_row", 'assert rows == ["bob"]'),
    "own_files": ("config, tmp_path", '(tmp_path / "log").touch()'),
    "monkeypatch": ("config, monkeypatch", 'monkeypatch.setenv("LOST_MODE", "on")'),
    "own_pool": ("own_pool", "assert await asyncio.wrap_future(own_pool.submit(abs, -1)) == 1"),
    "pool": ("pool", "assert await asyncio.wrap_future(pool.submit(abs, -1)) == 1"),
    "database": ("database", 'assert users(database) == [("ann",)]'),
}
# The fixtures of a test, its body, the fixtures of a later test, and what that expects in vain.
LEAKS = {
    "rows": ("rows", "rows.append(1)", "rows", "not rows"),
    "teardown": ("leaked_row", "pass", "rows", "not rows"),
    "wider fixture": ("filled", "pass", "rows", "not rows"),
    "global of two fixtures": ("in_globals, registered", "pass", "in_globals", "not ROWS"),
    "statistic": ("visit", "await visit()", "site, visit", "not site.server.requests_count"),
    "cookie": ("client", 'await client.get("http://test/login")', "client", "not client.cookies"),
    "queue": ("queues", "queues[0].put_nowait(1)", "queues", "queues[0].empty()"),
    "simple queue": ("queues", "queues[1].put(1)", "queues", "queues[1].empty()"),
    "closure": ("port", 'await ask(port, b"add")', "port", 'not await ask(port, b"get")'),
    "in flight": ("port", 'await ask(port, b"add", False)', "port", 'not await ask(port, b"get")'),
    "task": ("add", "await add(1)", "add", "not await add(0)"),
    "timer": (
        "rows",
        "asyncio.get_running_loop().call_later(0.05, rows.append, 1)",
        "rows",
        "not await asyncio.sleep(0.1, rows)",
    ),
    "global of a fixture": ("in_globals", "DATABASE.append(1)", "in_globals", "not DATABASE"),
    "global that it clears": ("in_globals", "ROWS.append(1)", "in_globals", "not ROWS"),
    "file": ("folder", 'open(folder + "/job", "w").close()', "folder", "not os.listdir(folder)"),
    "draw": ("seed", "random.random()", "seed", "random.random() == random.Random(1).random()"),
    "closed pool": (
        "pool",
        "pool.submit(int).result(); pool.shutdown()",
        "pool",
        "pool.submit(int)",
    ),
    "local of a worker": (
        "pool",
        'pool.submit(setattr, LOCAL, "user", 1).result()',
        "pool",
        "not pool.submit(vars, LOCAL).result()",
    ),
    "deleted row": (
        "database",
        'database.executescript("select 1; delete from users")',
        "database",
        "users(database)",
    ),
    "row factory": (
        "database",
        "database.row_factory = sqlite3.Row; users(database)",
        "database",
        'users(database) == [("ann",)]',
    ),
}
MARK = "@pytest.mark.every_order(budget=0.1)"
# With this a test has no real run, so each loss is a doubt.
EMULATED = "@pytest.mark.every_order(budget=0.1, latency=(0.00001, 0.1))"


@pytest.fixture(autouse=True)
def restored_generator():
    state = random.getstate()
    yield
    random.setstate(state)


def both_ways(pytester, tests, mark=MARK):
    """Return the text of each failure among `tests`: under plain pytest, and with `mark`."""
    table = f"{FIXTURES}\nclass TestCase:\n" + "".join(f" {line}\n" for line in tests)
    sessions = [run(pytester, table.replace("MARK", each), "") for each in ("", mark)]
    assert all("test_first" in outcomes for outcomes, _ in sessions)
    return [texts for _, texts in sessions]


@pytest.mark.parametrize(("fixtures", "body"), READERS.values(), ids=READERS)
def test_a_fixture_that_is_left_as_it_was_is_no_doubt(pytester, fixtures, body):
    first = f"async def test_first(self, {fixtures}): {body}"
    tests = ["MARK", first, first.replace("test_first", "test_later")]
    assert both_ways(pytester, tests, EMULATED) == [{}, {}]


@pytest.mark.parametrize(("fixtures", "body", "later", "claim"), LEAKS.values(), ids=LEAKS)
def test_a_leaked_change_fails_a_later_test(pytester, fixtures, body, later, claim):
    first = f"async def test_first(self, {fixtures}): {body}"
    stale = f"async def test_stale(self, {later}): assert {claim}"
    plain, marked = both_ways(pytester, ["MARK", first, stale])
    assert list(plain) == list(marked) == ["test_stale"]
    assert "doubt" not in marked["test_stale"]


@pytest.mark.slow
@pytest.mark.parametrize(("fixtures", "body"), [leak[:2] for leak in LEAKS.values()], ids=LEAKS)
def test_a_leaked_change_without_a_real_run_is_a_doubt(pytester, fixtures, body):
    table = f"{FIXTURES}\nclass TestCase:\n {EMULATED}\n"
    _, texts = run(pytester, f"{table} async def test_first(self, {fixtures}): {body}", "")
    assert "could not be kept" in texts["test_first"]


def test_a_change_on_a_rare_schedule_is_a_doubt(pytester):
    tests = [
        "MARK",
        "async def test_first(self, rows):",
        " if random.randrange(8) == 5: rows.append(1)",
    ]
    table = f"{FIXTURES}\nclass TestCase:\n" + "".join(f" {line}\n" for line in tests)
    _, texts = run(pytester, table.replace("MARK", EMULATED), "")
    assert "give that fixture the scope of a function" in texts["test_first"]


SEEDS = {
    "seed": "random.seed(2); random.random()",
    "state": "made = random.Random(2); made.random(); random.setstate(made.getstate())",
    "effects are lost": "random.seed(2); random.random(); assert config",
}


@pytest.mark.parametrize("body", SEEDS.values(), ids=SEEDS)
def test_later_tests_draw_from_the_seed_of_a_marked_test(pytester, body):
    tests = [
        "MARK",
        f"async def test_first(self{', config' * ('config' in body)}): {body}",
        "def test_later(self):",
        " made = random.Random(2); made.random(); assert random.random() == made.random()",
    ]
    assert both_ways(pytester, tests) == [{}, {}]


def test_a_test_that_restores_the_generator_leaves_it_alone(pytester):
    tests = [
        "def test_earlier(self): random.seed(3)",
        "MARK",
        "def test_first(self): old = random.getstate(); random.seed(2); random.setstate(old)",
        "def test_later(self): assert random.random() == random.Random(3).random()",
    ]
    assert both_ways(pytester, tests) == [{}, {}]
