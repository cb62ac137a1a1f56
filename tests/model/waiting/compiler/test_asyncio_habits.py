"""What a user of asyncio types first either works, or says what to write, and where."""

import linecache
from textwrap import indent

import pytest

from happysim import ProtocolError
from tests.support.compiled_handlers import final

MODEL = """\
import asyncio
import asyncio as aio
from asyncio import sleep as nap
from contextlib import suppress
from happysim import Node, call, remote

async def helper(host):
    await host.sleep(1)

def launch(host, work):
    host.start(work)

class Subject(Node):
    seen: object = None

    @remote
    def get(self, host, key=1):
        return key

    async def work(self, host):
        return await host.call("n", Subject.get())

    async def on_start(self, host):
"""
FIRST_LINE = MODEL.count("\n") + 1


def run(body):
    """Run a node whose `on_start` has `body`, and return its field `seen`."""
    source = MODEL + indent(body, " " * 8) + "\n"
    linecache.cache["<model>"] = len(source), None, source.splitlines(keepends=True), "<model>"
    defined = {"__name__": __name__}
    exec(compile(source, "<model>", "exec"), defined)
    return final(defined["Subject"]("n"))["n"].seen


GET = 'host.call("n", Subject.get())'
# The last line of each body is the one to report.
REJECTED = {
    "await asyncio.sleep(1)": "await host.sleep(seconds)",
    "await aio.sleep(1)": "await host.sleep(seconds)",
    "await nap(1)": "await host.sleep(seconds)",
    "from asyncio.tasks import sleep\nawait sleep(1)": "await host.sleep(seconds)",
    f"await asyncio.gather({GET}, {GET})": "await host.gather(...)",
    f"await asyncio.wait_for({GET}, 1)": "pass `timeout=`",
    "async with asyncio.timeout(1): pass": "pass `timeout=`",
    "async with asyncio.TaskGroup() as group: pass": "await host.gather(...)",
    "async with asyncio.Lock(): pass": "async with host.lock():",
    "lock = asyncio.Lock()": "async with host.lock():",
    "with host.lock(): pass": "async with host.lock():",
    "await host.lock()": "async with host.lock():",
    "asyncio.create_task(self.work(host))": "host.start(self.method(host, ...))",
    "await asyncio.Event().wait()": "await host.until(lambda: ...)",
    "await asyncio.wait([self.work(host)])": "quorum=1",
    "asyncio.get_running_loop()": "use host.call",
    'await call("n", Subject.get())': "await host.call(to, request)",
    "await helper(host)": "make it an `async def` method of the node",
    "async def inner(): pass": "make it an `async def` method of the node",
    "task = host.start(self.work(host))": "host.start returns no task",
    "await host.until(self.seen is None)": "host.until(lambda: self.seen is None)",
    "host.sleep(1)": "write `await host.sleep(...)`",
    f"self.seen = {GET}": "write `await host.call(...)`",
    f"value = {GET}; self.seen = value + 1": "write `await host.call(...)`",
    f"if {GET}: pass": "write `await host.call(...)`",
    f"self.seen = max(1, {GET})": "write `await host.call(...)`",
    f"return {GET}": "write `await host.call(...)`",
    "self.work(host)": "pass it to host.start",
    "value = self.work(host); self.seen = value + 1": "write `await self.work(...)`",
    "import itertools\nfor _ in itertools.cycle('ab'): await host.sleep(1)": "use a `while` loop",
}


@pytest.mark.parametrize("body", REJECTED)
def test_an_error_names_the_line_and_the_replacement(body):
    with pytest.raises(ProtocolError) as raised:
        run(body)
    line = FIRST_LINE + body.count("\n")
    assert f"<model>, line {line}, in Subject.on_start: " in str(raised.value)
    assert REJECTED[body] in str(raised.value)


@pytest.mark.parametrize(
    "body",
    [
        "try: await asyncio.sleep(1)\nexcept Exception: pass",
        "try: host.sleep(1)\nexcept BaseException: await host.sleep(1)",
        "try: host.sleep(1)\nfinally: await host.until(lambda: False)",
        "with suppress(Exception): asyncio.create_task(self.work(host))",
    ],
)
def test_a_handler_cannot_swallow_such_an_error(body):
    with pytest.raises(ProtocolError, match="write `"):
        run(body)


@pytest.mark.parametrize(
    ("body", "advice"),
    [
        (f"zip({{}}.keys(), await host.gather({GET}))", "{}.keys() holds a dict_keys"),
        ("items = iter([1]); await host.sleep(1); next(items)", "copy its items with list(...)"),
        ("work = self.work; await host.sleep(1); await work(host)", "get it after the await"),
        ("from contextlib import ExitStack\nwith ExitStack(): await host.sleep(1)", "`finally`"),
    ],
)
def test_a_value_that_cannot_be_saved_is_named(body, advice):
    with pytest.raises(ProtocolError, match="used after this await") as raised:
        run(body)
    assert advice in str(raised.value)


def test_calls_that_are_stored_and_awaited_in_turn_are_rejected():
    with pytest.raises(ProtocolError, match=r"write `await host\.gather"):
        run(f"first = {GET}\nsecond = {GET}\nawait first\nawait second")


WORKING = {
    f"pending = {GET}\nself.seen = await pending": 1,
    f"first = {GET}\nlast = self.work(host)\nself.seen = await host.gather(first, last)": (
        1,
        1,
    ),
    'self.seen = await host.gather(*(host.call("n", Subject.get(k)) for k in "ab"))': ("a", "b"),
    f"calls = []\ncalls.append({GET})\nself.seen = await host.gather(*calls)": (1,),
    f"calls = {{}}\ncalls[0] = {GET}\nself.seen = await host.gather(*calls.values())": (1,),
    'self.seen = {k: await host.call("n", Subject.get(k)) for k in "ab"}': {"a": "a", "b": "b"},
    f"def ask(): return {GET}\nself.seen = await ask() + await ask()": 2,
    f"self.seen = await ({GET} if self.seen is None else host.sleep(1))": 1,
    f"self.seen = dict(zip(range(1), await host.gather({GET})))": {0: 1},
    "try: await host.until(bool, timeout=1)\nexcept asyncio.TimeoutError: self.seen = 1": 1,
    "if self.seen: await asyncio.sleep(1)": None,
    "self.seen = self.get(host, 2)": 2,
    "launch(host, self.work(host))": None,
}


@pytest.mark.parametrize("body", WORKING)
def test_what_can_work_does(body):
    assert run(body) == WORKING[body]
