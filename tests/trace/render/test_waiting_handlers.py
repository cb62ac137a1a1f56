"""Diagrams, pages and exports show calls and the handlers that wait in the user's own terms."""

import inspect
from asyncio import CancelledError
from contextlib import suppress
from dataclasses import replace

import pytest

from happysim import (
    Faults,
    Node,
    PropertyError,
    Timing,
    World,
    action,
    always,
    bounded,
    check,
    eventually,
    reachable,
    remote,
    show,
    simulated,
    unfair,
)
from happysim.front.web.run_page import page_data
from happysim.search.schedule import follow
from happysim.search.verdict_run import run_of
from happysim.trace.export.mermaid import mermaid
from happysim.trace.export.steps import step_records
from happysim.trace.render.set_text import with_plain_sets

ASK = "deliver r -> {} read() as call 1"
ANSWER = "deliver {} -> r read.returns(frozenset()) to call 1"
TIMEOUT = "fire r timeout-of-call 1"


class Store(Node):
    keys: frozenset[str] = frozenset()
    holder: str | None = None

    @remote
    def read(self, host):
        return self.keys

    @remote(raises=KeyError)
    def add(self, host, key):
        if key in self.keys:
            raise KeyError(key)
        self.keys |= {key}

    @remote
    async def acquire(self, host):
        await host.until(lambda: self.holder is None)  # the queue
        self.holder = host.sender


class Adder(Node):
    count: int = 0

    async def on_start(self, host):
        await host.call("s", Store.add("k"))
        keys = await host.call("s", Store.read())
        with suppress(KeyError):
            await host.call("s", Store.add("k"))
        self.count = 1
        await host.sleep(1)  # the nap
        self.count = len(keys) + 1


class Reader(Node):
    is_done: bool = False

    async def on_start(self, host):
        with suppress(TimeoutError):
            await host.call_all(["s", "t"], Store.read(), timeout=1)  # the quorum
        self.is_done = True


class Locker(Node):
    is_done: bool = False

    async def on_start(self, host):
        await host.call("s", Store.acquire())  # the request
        self.is_done = True


def place_of(kind, comment):
    lines, first = inspect.getsourcelines(kind)
    [number] = [number for number, line in enumerate(lines, first) if f"# {comment}" in line]
    return f"test_waiting_handlers.py:{number}"


def adding(**options):
    return World.of(Store("s"), Adder("a"), **options)


def reading():
    return World.of(Store("s"), Store("t"), Reader("r"), faults=Faults(crashes=1))


def rows_of(run, **look):
    return [" ".join(line.split()) for line in show(run, width=200, **look).splitlines()]


@pytest.fixture(scope="module")
def verdict():
    return check(always(adding)(lambda world: not world["a"].count))


def test_a_request_shares_a_row_with_an_answer_that_follows_it(verdict):
    nap = place_of(Adder, "the nap")
    assert rows_of(verdict)[4:7] == [
        "1-2 ●◄──────►● add('k') keys: set() → {'k'}",
        "3-4 ●◄──────►● read() → {'k'} keys = {'k'}",
        f"× 5-6 ●◄──────►● add('k') raises KeyError('k') a.count: 0 → 1, waits at {nap}",  # noqa: RUF001
    ]


def test_without_folding_each_step_has_a_row(verdict):
    assert rows_of(verdict, fold=False, ascii=True)[4:6] == [
        "1 *<-------+ add('k') keys: set() -> {'k'}",
        "2 +------->* add -> None",
    ]


def test_a_failure_ends_with_the_handlers_that_wait_and_their_live_locals(verdict):
    assert rows_of(verdict)[-3:] == [
        "still waiting:",
        f"a {place_of(Adder, 'the nap')}, in on_start await host.sleep(1) # the nap",
        "keys = {'k'}",
    ]


def test_a_witness_lists_no_handlers():
    witness = check(reachable(adding)(lambda world: world["a"].count == 1))
    assert "still waiting" not in show(witness)


def test_a_quorum_shows_its_progress_its_timeout_and_a_late_answer():
    steps = [ASK.format("s"), ASK.format("t"), ANSWER.format("s"), TIMEOUT, ANSWER.format("t")]
    rows = rows_of(follow(reading(), steps))
    assert rows[4].endswith("read → set() has 1 of 2 answers")
    assert rows[5].endswith("call times out: read is_done: False → True, on_start ends")
    assert rows[6].endswith("too late, ignored")


def test_a_crash_says_where_its_handlers_were_waiting():
    rows = rows_of(follow(reading(), ["crash r"]))
    assert rows[2].endswith(f"crash was waiting at {place_of(Reader, 'the quorum')}")


def test_a_failure_names_the_callees_that_a_quorum_lacks():
    run = follow(reading(), [ASK.format("s"), ANSWER.format("s")])
    assert rows_of(replace(run, wrong="so"))[-1] == "no answer to read from t"


def test_a_stuck_run_lists_both_ends_of_a_call():
    def locking():
        return World.of(Store("s", holder="nobody"), Locker("a"))

    rows = rows_of(check(eventually(locking)(lambda world: world["a"].is_done)))
    assert rows[-4].startswith(f"s {place_of(Store, 'the queue')}, in acquire await host.until(")
    assert rows[-3] == "called by a"
    assert rows[-2].startswith(f"a {place_of(Locker, 'the request')}, in on_start await host.call(")
    assert rows[-1] == "no answer to acquire from s"


def test_a_run_under_a_timing_names_the_timer_of_a_wait():
    def timed():
        return adding(timing=Timing(latency=(0, 0.1), loses=False))

    text = show(check(always(timed)(lambda world: world["a"].count < 2)), width=200)
    assert "sleep of on_start set for 1 s" in text
    assert "on_start wakes" in text


def test_a_simulated_run_lists_the_handlers_that_wait():
    @bounded(by=simulated(1, runs=1, until=5))
    def simulation():
        return adding()

    rows = rows_of(check(always(simulation)(lambda world: not world["a"].count)))
    assert "still waiting:" in rows


def test_the_page_and_the_exports_have_the_same_words(verdict):
    run, nap = run_of(verdict), place_of(Adder, "the nap")
    page = page_data(run, "title", "broken")
    assert page["steps"][3]["event"] == "read → {'k'}"
    assert page["waiting"][0] == "still waiting:"
    assert ("a", "(waiting)", f"{nap}, in on_start (keys = {{'k'}})") in page["cells"]
    assert "still waiting" in mermaid(run)
    last = step_records(run)[-1]
    assert (last["name"], last["notes"]) == ("add.raises", [f"waits at {nap}"])
    assert last["arguments"] == {"call": 1, "error": "KeyError('k')"}


def test_a_node_shows_only_its_own_fields():
    node = adding()["a"]
    assert repr(node) == "<a: (status)=up, count=0, timers=[]>"
    assert vars(node) == {"name": "a", "count": 0}
    with pytest.raises(AttributeError, match=r"its fields are count$"):
        _ = node.missing


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("frozenset({(1, frozenset({2}))})", "{(1, {2})}"),
        ("f(a=frozenset(), b=(1,))", "f(a=set(), b=(1,))"),
        ("frozenset({')', 'frozenset({1})'})", "{')', 'frozenset({1})'}"),
        ("my_frozenset({1})", "my_frozenset({1})"),
    ],
)
def test_a_frozenset_is_written_like_a_set(text, expected):
    assert with_plain_sets(text) == expected


def test_an_answer_in_flight_reads_as_in_a_trace():
    [sent] = adding().follow("deliver a -> s").in_flight
    assert repr(sent.message) == "add.returns(None) to call 1"


def test_a_fairness_rule_names_an_answer_as_a_trace_does():
    def verdict_under(rule):
        return check(eventually(adding, fair=[rule])(lambda world: world["a"].count == 2))

    assert verdict_under(unfair("read.raises")).holds
    assert verdict_under(unfair("read.returns")).broken
    with pytest.raises(PropertyError, match="the scenario has no"):
        verdict_under(unfair("Answer"))


def test_a_diagram_leaves_out_that_a_simulation_has_duplicated_a_call():
    steps = ["deliver a -> s add(key='k') as call 1"]
    steps += ["deliver s -> a add.returns(None) to call 1 reading copied"]
    assert rows_of(follow(adding(), steps))[2].endswith("add('k') keys: set() → {'k'}")


class Retrying(Node):
    has_failed: bool = False

    async def on_start(self, host):
        try:
            await host.call("s", Store.read(), timeout=1)
        except TimeoutError as error:
            errors = {"read": [error]}
            self.has_failed = True
            await host.sleep(1)
            assert errors


def test_a_local_may_hold_exceptions():
    prop = always(World.of(Retrying("r"), Store("s")))(lambda world: not world["r"].has_failed)
    assert "errors = {'read': [TimeoutError()]}" in show(check(prop), width=200)


def test_a_cancellation_is_drawn_where_it_is_sent_and_where_it_arrives():
    class Stubborn(Node):
        has_gone_on: bool = False

        async def on_start(self, host):
            with suppress(CancelledError):
                await host.until(lambda: False)
            self.has_gone_on = True

        @action
        def stop(self, host):
            host.cancel(self.on_start)

    stays = always(lambda: World.of(Stubborn("n")))(lambda world: not world["n"].has_gone_on)
    text = str(show(check(stays, workers=1)))
    assert "cancels on_start" in text
    assert "on_start gets CancelledError" in text
