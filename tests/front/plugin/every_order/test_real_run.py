"""Sessions whose effects no emulated run can keep have the outcomes of plain pytest.

The second word of each name is its outcome under plain pytest. `@marked` is the mark, or nothing.
"""

from __future__ import annotations

import random

import pytest

from tests.front.plugin.every_order.test_same_outcomes import run

pytest_plugins = ["pytester"]

LAZY_APPS = """
import aiohttp, httpx
from aiohttp import web
from starlette.applications import Starlette
from starlette.responses import PlainTextResponse
from starlette.routing import Route

api = Starlette(routes=[Route("/", lambda request: PlainTextResponse("hi"))])

@pytest.fixture(scope="module")
async def client():
    async with httpx.AsyncClient(transport=httpx.ASGITransport(api)) as made:
        yield made

@marked
@pytest.mark.parametrize("again", [1, 2])
async def test_passed_starlette(client, again):
    assert (await client.get("http://test/")).text == "hi"

async def test_failed_middleware_is_built(client):
    api.add_middleware(object)

async def count(request):
    VISITS.append(1)
    return web.Response(text=str(len(VISITS)))

VISITS = []
site = web.Application()
site.router.add_get("/", count)

@pytest.fixture(scope="module")
async def session():
    runner = web.AppRunner(site)
    await runner.setup()
    await web.TCPSite(runner, "127.0.0.1", 0).start()
    async with aiohttp.ClientSession(f"http://127.0.0.1:{runner.addresses[0][1]}") as made:
        yield made
    await runner.cleanup()

@marked
@pytest.mark.parametrize("number", ["1", "2"])
async def test_passed_kept_alive(session, number):
    async with session.get("/") as response:
        assert await response.text() == number

async def test_passed_ordinary_test_has_the_connection(session):
    assert session.connector._conns
"""

THREADED_SERVER = """
@pytest.fixture(scope=SCOPE)
def port():
    def serve():
        count = 0
        while True:
            with listener.accept()[0] as connection:
                if not connection.recv(1):
                    return
                count += 1
                connection.sendall(b"%d" % count)

    with socket.create_server(("127.0.0.1", 0)) as listener:
        thread = threading.Thread(target=serve, daemon=True)
        thread.start()
        yield listener.getsockname()[1]
        socket.create_connection(listener.getsockname()).close()
        thread.join()

COUNTS = []

def ask(port):
    with socket.create_connection(("127.0.0.1", port)) as connection:
        connection.sendall(b"?")
        COUNTS.append(int(connection.recv(1)))
    return COUNTS[-1]

@marked
@pytest.mark.parametrize("again", [1, 2])
def test_passed_asks(port, again):
    assert ask(port)

def test_passed_ordinary_test_sees_both(port):
    ask(port)
    assert COUNTS == ([1, 2, 3] if SCOPE == "module" else [1, 1, 1])

@marked
def test_passed_after_an_ordinary_test(port):
    assert ask(port)
"""

RESETS = """
import time

class Store:
    def __init__(self):
        self.rows = {}

    def reset(self):
        self.rows.clear()

store = Store()

@pytest.fixture
def before():
    store.reset()

@pytest.fixture
def after():
    yield
    store.reset()

def put(name):
    threading.Thread(target=threading.Event().wait, daemon=True).start()
    store.rows[name] = time.time()
    assert list(store.rows) == [name]

@marked
@pytest.mark.parametrize("name", "ab")
def test_passed_reset_by_a_method(before, name):
    put(name)

def test_failed_without_a_reset(after):
    assert not store.rows

@marked
@pytest.mark.parametrize("name", "ab")
def test_passed_reset_afterwards(after, name):
    put(name)

def test_passed_is_empty():
    assert not store.rows
"""

INDIRECT_READS = """
import operator, pydoc

USERS = []

class Handler(logging.Handler):
    def emit(self, record):
        assert not USERS

@pytest.fixture(scope="module", autouse=True)
def handled():
    logging.getLogger("audit").addHandler(handler := Handler())
    yield
    logging.getLogger("audit").removeHandler(handler)

@marked
def test_passed_adds():
    threading.Thread(target=threading.Event().wait, daemon=True).start()
    USERS.append("ann")

def test_failed_through_pytest(request):
    assert not operator.attrgetter("users".upper())(request.module)

def test_failed_through_a_library():
    assert not pydoc.locate(f"{__name__}.{'users'.upper()}")

def test_failed_through_a_registry():
    logging.getLogger("audit").error("read")
"""

SHARED_FIXTURES = """
SETUPS = []

@pytest.fixture(scope="class")
async def rows():
    SETUPS.append(1)
    yield []
    SETUPS.pop()

@pytest.fixture(scope="class")
def table(rows):
    return {"rows": rows}

class TestOrdinaryFirst:
    async def test_passed_adds(self, table):
        table["rows"].append(1)

    @marked
    async def test_passed_one_setup(self, table):
        assert SETUPS == [1]

    @marked
    async def test_failed_marked_test_is_stale(self, table):
        assert not table["rows"]

    @marked
    @pytest.mark.xfail
    async def test_xfailed_adds(self, rows):
        rows.append(2)
        assert not rows

    async def test_passed_has_both(self, rows):
        assert rows == [1, 2]

@pytest.mark.parametrize("size", [1, 2], scope="class")
class TestParameters:
    @pytest.fixture(scope="class")
    @classmethod
    async def sized(cls, rows, size):
        return [size]

    @marked
    async def test_passed_has_its_parameter(self, sized, size, capsys, caplog):
        assert sized.pop() == size
        print("out")
        logging.getLogger("app").warning("once")
        assert (capsys.readouterr().out, caplog.messages) == ("out\\n", ["once"])

    async def test_passed_was_taken(self, sized, size):
        assert not sized

class TestSetupOnly:
    @marked
    async def test_passed_only_reads(self, rows):
        assert not rows

    def test_failed_setup_is_still_in_effect(self):
        assert not SETUPS

@pytest.fixture(scope="class")
def listener():
    with socket.create_server(("127.0.0.1", 0)) as made:
        yield made, []

class TestByName:
    @marked
    @pytest.mark.parametrize("again", [1, 2])
    def test_passed_asks_for_a_fixture(self, request, again):
        request.getfixturevalue("listener")[1].append(again)

    def test_passed_has_both_numbers(self, listener):
        assert listener[1] == [1, 2]

class TestCase(unittest.IsolatedAsyncioTestCase):
    @marked
    async def test_passed_leaves_a_task(self):
        SETUPS.append(asyncio.create_task(asyncio.sleep(1)))

def test_passed_task_was_cancelled():
    assert SETUPS.pop().cancelled()
"""

SEEDS = """
import random

FIRST = random.Random(2).random()

@marked
def test_passed_seeds():
    random.seed(2)

@marked
def test_failed_draws_from_that_seed():
    assert random.random() != FIRST

@pytest.fixture
def seeded():
    random.seed(2)

@marked
def test_failed_draws_from_the_seed_of_a_fixture(seeded):
    assert random.random() != FIRST

@marked
def test_passed_draws(seeded):
    random.random()

def test_passed_generator_has_advanced():
    assert random.random() != FIRST
"""

TABLES = {
    "lazy apps": LAZY_APPS,
    "threaded server of a module": THREADED_SERVER.replace("SCOPE", '"module"'),
    "threaded server of a test": THREADED_SERVER.replace("SCOPE", '"function"'),
    "resets": RESETS,
    "indirect reads": INDIRECT_READS,
    "shared fixtures": SHARED_FIXTURES,
    "seeds": SEEDS,
}
MARK = "marked = pytest.mark.every_order(budget=0.1)\n"


@pytest.fixture(autouse=True)
def restored_generator():
    state = random.getstate()
    yield
    random.setstate(state)


@pytest.mark.parametrize("table", TABLES.values(), ids=TABLES)
def test_the_mark_changes_no_outcome(pytester, table):
    plain, _ = run(pytester, table.replace("@marked", ""), "")
    assert plain
    assert plain == {name: name.split("_")[1] for name in plain}
    marked, texts = run(pytester, MARK + table, "")
    assert marked == plain, "\n\n".join(texts.values())
    assert not [text for text in texts.values() if "doubt" in text]
