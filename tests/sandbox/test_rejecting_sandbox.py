"""A handler's external calls are always rejected before they take effect, with their line."""

from __future__ import annotations

import copy
import datetime
import enum
import gc
import logging
import os
import pickle
import random
import secrets
import socket
import sqlite3
import subprocess
import threading
import time
import uuid
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from random import random as drawn
from time import time as clock
from types import FunctionType
from typing import Any

import pytest

from happysim import (
    DeterminismError,
    Faults,
    Host,
    Node,
    ScenarioError,
    Script,
    World,
    action,
    always,
    call,
    check,
    durable,
    message,
    on,
    simulated,
    swarm,
)
from happysim.sandbox.intercept import InterceptedCall, Sandbox, patched, sandboxed, watch
from tests.support.nodes import Ping, one_node

RUNNING = ThreadPoolExecutor(1)
CALLS: dict[str, Callable[[], Any]] = {
    "time.time": lambda: time.time() // 3600,
    "time.sleep": lambda: time.sleep(0),
    "time.strftime": lambda: time.strftime("%Y"),
    "time.time by another name": lambda: clock() // 3600,
    "datetime.now": lambda: datetime.datetime.now(datetime.UTC).year,
    "datetime.utcnow": lambda: datetime.datetime.utcnow().year,
    "time.time in date.today": lambda: datetime.date.today().year,
    "random.random": lambda: random.random() < 0.0001,
    "random.random by another name": lambda: drawn() < 0.0001,
    "random.choice": lambda: random.choice([1, 1]),
    "Random.seed": lambda: random.Random().random() < 0.0001,
    "os.urandom": lambda: os.urandom(0),
    "os.urandom in secrets": lambda: secrets.token_bytes(0),
    "uuid.uuid1": lambda: uuid.uuid1().version,
    "uuid.uuid4": lambda: uuid.uuid4().version,
    "os.getpid": lambda: os.getpid() > 0,
    "socket.__new__": socket.socket,
    "subprocess.Popen": lambda: subprocess.run(["true"], check=True),
    "os.system": lambda: os.system("true"),
    "Thread.start": lambda: threading.Thread(target=int).start(),
    "ThreadPoolExecutor.submit": lambda: RUNNING.submit(int),
    "os.mkdir": lambda: Path("never").mkdir(),
    "open": lambda: Path("never").write_text("x"),
    "os.open": lambda: os.open("never", os.O_WRONLY | os.O_CREAT),
    "sqlite3.connect": lambda: sqlite3.connect("never"),
}
with suppress(ModuleNotFoundError):  # Windows has none.
    import resource

    CALLS["resource.getrusage"] = lambda: resource.getrusage(resource.RUSAGE_SELF).ru_utime < 0


@pytest.fixture(autouse=True)
def _in_a_folder_of_its_own(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    monkeypatch.chdir(tmp_path)
    yield
    assert not list(tmp_path.glob("never*")), "it has happened all the same"


def test_the_advice_for_the_parent_s_id_is_about_that_id() -> None:
    with pytest.raises(DeterminismError, match=r"no parent process.* an id in a field"):
        one_node(lambda node, host: os.getppid() and None).choices()


@pytest.mark.parametrize("name", CALLS)
def test_an_external_call_is_rejected_with_its_name_and_line(name: str) -> None:
    for _ in range(2):
        with pytest.raises(DeterminismError) as refused:
            one_node(lambda node, host: CALLS[name]() and None).choices()

        shown = name.split(maxsplit=1)[0].replace("os.open", "open")
        assert f"Actor.act on n calls {shown}(" in str(refused.value)
        if isinstance(CALLS[name], FunctionType):
            line = CALLS[name].__code__.co_firstlineno
            assert f"via test_rejecting_sandbox.py, line {line})" in str(refused.value)


@pytest.mark.parametrize("caught", [Exception, BaseException])
def test_a_handler_cannot_swallow_a_rejection(caught: type[BaseException]) -> None:
    def body(node: Any, host: Host) -> None:
        try:
            node.value = random.random()
        except caught:
            node.value = 1

    with pytest.raises(DeterminismError, match=r"random\.random"):
        one_node(body).choices()


@pytest.mark.slow
def test_a_call_in_a_rare_branch_is_rejected_in_every_check() -> None:
    for _ in range(20):
        rare = one_node(lambda node, host: setattr(node, "value", random.random() < 0.001))
        with pytest.raises(DeterminismError):
            check(always(lambda world=rare: world)(lambda world: True))


@message
class Stamped:
    at: float = 0.0

    def __post_init__(self) -> None:
        object.__setattr__(self, "at", time.time())


class Older(Node):
    term: int = durable(0)


class Newer(Node):
    term: int = durable(0)

    @staticmethod
    def migrate(fields: dict[str, Any]) -> dict[str, Any]:
        return {"term": random.randint(1, 1)}


def test_a_call_in_a_message_s_constructor_is_rejected() -> None:
    with pytest.raises(DeterminismError, match=r"calls time\.time"):
        one_node(lambda node, host: host.send("n", Stamped())).choices()


def test_a_call_in_a_guard_is_rejected() -> None:
    class Guarded(Node):
        @action(when=lambda self: random.random() < 2)
        def act(self, host: Host) -> None: ...

    with pytest.raises(DeterminismError, match=r"Guarded\.act on n calls random\.random"):
        World.of(Guarded("n")).choices()


def test_a_call_in_a_client_script_is_rejected() -> None:
    class Server(Node):
        @on(Ping)
        def ping(self, host: Host, sender: str, ping: Ping) -> None: ...

    def script() -> Any:
        yield call("n", Ping(uuid.uuid4().version))

    with pytest.raises(DeterminismError, match=r"script c calls uuid\.uuid4"):
        World.of(Server("n"), Script("c", script)).choices()


@pytest.mark.parametrize("policy", [simulated(seed=1), swarm(seed=1, runs=2, until=2.0)])
def test_a_call_in_a_simulation_is_rejected(policy: Any) -> None:
    class Rare(Node):
        def on_start(self, host: Host) -> None:
            host.set_timer("tick", 0.1)

        @on.timer("tick")
        def tick(self, host: Host) -> None:
            with suppress(Exception):
                random.random()

    prop = always(lambda: World.of(Rare("n")))(lambda world: True)
    with pytest.raises(DeterminismError, match=r"Rare\.tick on n calls random\.random"):
        check(prop, by=policy)


def test_a_call_in_an_upgrade_is_rejected() -> None:
    faults = Faults(crashes=1, restarts=1, upgrades=(("n", Newer),))
    world = World.of(Older("n"), faults=faults).step("crash n")
    with pytest.raises(DeterminismError, match=r"Newer\.migrate on n calls random\.randint"):
        world.choices()


def test_deterministic_calls_are_allowed(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    (tmp_path / "settings").write_text("5")
    log = logging.getLogger("free")
    log.addHandler(handler := logging.FileHandler(tmp_path / "log", delay=True))

    def body(node: Any, host: Host) -> None:
        log.warning("from %s", host.name)
        import this  # noqa: F401, PLC0415 - any module that no other test loads

        draws, database = random.Random(7), sqlite3.connect(":memory:")
        node.value = (
            int((tmp_path / "settings").read_text()),
            draws.random(),
            time.gmtime(0).tm_year,
            time.strftime("%Y", time.gmtime(0)),
            str(uuid.uuid5(uuid.NAMESPACE_DNS, "n")),
            str(datetime.datetime(2020, 1, 1)),
            database.execute("select 1").fetchone(),
        )
        database.close()

    world = one_node(body).step("act n act")
    log.removeHandler(handler)
    handler.close()
    assert world["n"].value[:1] == (5,)
    assert "from n" in (tmp_path / "log").read_text()
    assert "from n" in caplog.text


def test_a_scenario_can_allow_a_kind_and_the_verdict_says_so() -> None:
    def body(node: Any, host: Host) -> None:
        node.value = time.time() < 0

    fine = always(lambda: one_node(body, allows=["time", "unused:Actor.tick"]))(lambda world: True)
    verdict = check(fine)
    assert verdict.holds
    assert verdict.notes[0] == "assuming that no handler depends on time"

    with pytest.raises(DeterminismError, match=r"allows=\[\"chance\"\]"):
        one_node(lambda node, host: random.seed(1), allows="time").choices()


@pytest.mark.parametrize("waiver", ["unconfirmed-handlers", "unconfirmed-proofs"])
def test_a_scenario_can_waive_a_witness_and_the_verdict_says_so(waiver: str) -> None:
    def waived() -> Any:
        return one_node(lambda node, host: None, allows=["time", waiver])

    note = check(always(waived)(lambda world: True)).notes[0]
    assert note.startswith("assuming that no handler depends on time and ")
    assert note.endswith(f"({waiver})")
    assert waiver in waived().tables.allows


def test_an_unknown_kind_is_rejected_with_the_valid_ones() -> None:
    with pytest.raises(ScenarioError, match=r"'clocks' is not a kind .*; choose from time, chance"):
        one_node(lambda node, host: None, allows=["clocks"])


def test_another_sandbox_can_emulate_calls() -> None:
    class Fixed(Sandbox):
        def answer(
            self, reach: InterceptedCall, real: Callable[..., Any], *args: Any, **kwargs: Any
        ) -> Any:
            if reach.name == "datetime.now":
                return datetime.datetime(1970, 1, 1)
            return 7.0 if reach.kind == "time" else real(*args, **kwargs)

    watch()
    asked = lambda: (time.time(), clock(), datetime.datetime.now().year)  # noqa: E731
    assert sandboxed(Fixed(), asked) == (7.0, 7.0, 1970)
    assert min(asked()) > 1970


@patched()
def test_a_program_finds_its_functions_as_they_were() -> None:
    class Timer:
        clock = time.perf_counter

    assert Timer().clock() > 0
    assert pickle.loads(pickle.dumps(time.time)) is time.time
    assert copy.deepcopy(time.time) is time.time
    assert pickle.loads(pickle.dumps(random.random)) is random.random
    now = datetime.datetime.now()
    assert type(now) is datetime.datetime
    assert pickle.loads(pickle.dumps(now)) == now
    assert type("Own", (datetime.datetime,), {}).now().year == now.year
    random.seed(5)
    first = random.random(), random.choice(range(99))
    assert first == (random.Random(5).random(), first[1])


def test_another_thread_is_not_sandboxed() -> None:
    seen = []
    begin, end = threading.Event(), threading.Event()

    def other() -> None:
        begin.wait(120)
        seen.append(time.time())
        end.set()

    thread = threading.Thread(target=other)
    thread.start()

    def body(node: Any, host: Host) -> None:
        begin.set()
        end.wait(120)

    one_node(body).choices()
    thread.join()
    assert seen


def test_a_file_that_is_open_already_is_written_only_by_code_outside(tmp_path: Path) -> None:
    with (tmp_path / "open").open("w") as file:
        file.write("before ")
        with pytest.raises(DeterminismError, match=r"calls file\.write\(\)"):
            one_node(lambda node, host: file.write("x") and None).choices()
        file.write("after")
    assert (tmp_path / "open").read_text() == "before after"


def test_a_gc_callback_may_read_the_clock_during_a_handler() -> None:
    times = []

    class Collects(Node):
        def on_start(self, host: Host) -> None:
            gc.collect(0)

    gc.callbacks.append(lambda *_: times.append(time.perf_counter()))
    try:
        World.of(Collects("n"))
    finally:
        gc.callbacks.pop()
    assert times


class Level(enum.Enum):
    LOW = 1


class Token:
    def __hash__(self):
        return id(self)


TOKEN = Token()
WEIGHTS = {Level.LOW: 1, Path("log"): 2, TOKEN: 4}


def test_a_handler_may_look_up_keys_that_are_hashed_by_text_or_address() -> None:
    class Weighs(Node):
        total: int = 0

        def on_start(self, host: Host) -> None:
            self.total = WEIGHTS[Level.LOW] + WEIGHTS[Path("log")] + WEIGHTS[TOKEN]

    assert World.of(Weighs("n"))["n"].total == 7


@pytest.mark.parametrize("key", [Level.LOW, TOKEN], ids=["text", "address"])
def test_a_handler_may_not_store_such_a_hash(key) -> None:
    with pytest.raises(DeterminismError, match="not deterministic"):
        one_node(lambda node, host: setattr(node, "value", hash(key) % 2)).choices()
