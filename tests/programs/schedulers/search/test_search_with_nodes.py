"""Programs exchange messages with nodes and scripts, and share the faults of their world."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

from happysim import (
    DistributedLock,
    Faults,
    Get,
    HttpRequest,
    HttpResponse,
    Node,
    RaftNode,
    Read,
    Register,
    Script,
    TcpRequest,
    World,
    Write,
    always,
    bfs,
    call,
    check,
    dfs,
    duplicating,
    eventually,
    explore,
    linearizable,
    on,
    ordered,
    pct,
    post,
    program,
    quiescent,
    reachable,
    receive,
    run_script,
    show,
    shrink,
    simulate,
    simulated,
    spawn,
    swarm,
    uniform,
    unordered,
)
from happysim.errors import HappysimError
from happysim.trace.file.record import trace_of
from happysim.trace.replay import replay
from tests.programs.net.test_network import Store, asks_in_time
from tests.support.programs import assert_holds, verdict_on
from tests.support.tables import slow_case


class Cell(Node):
    value: int = 0

    @on(Read)
    def read(self, host, sender, message):
        host.reply(self.value)

    @on(Write)
    def write(self, host, sender, message):
        self.value = message.value
        host.respond(None)


async def adds():
    await call("cell", Write(await call("cell", Read()) + 1))


def adding() -> World:
    return World.of(program("ann", adds), Cell("cell"), program("bob", adds))


@always(adding)
def both_count(world):
    return not (world["ann"].is_done and world["bob"].is_done) or world["cell"].value == 2


@pytest.mark.parametrize(
    "by",
    [
        None,
        slow_case(bfs(reduce=True)),
        slow_case(dfs()),
        slow_case(uniform(1)),
        slow_case(pct(1)),
        slow_case(simulated(runs=20, workers=1)),
        slow_case(swarm(1, workers=1)),
    ],
    ids=lambda by: type(by).__name__,
)
def test_a_race_at_a_node_is_found_shrunk_drawn_and_replayed(by) -> None:
    verdict = shrink(check(both_count, by=by))
    picture = show(verdict, width=120)
    assert ["ann", "cell", "bob"] in [line.split() for line in picture.splitlines()]
    assert "answer 0 to call 1" in picture
    again = replay(trace_of(verdict), Path(__file__).parents[4])
    assert again.broken
    assert again.exact


def writes_and_reads(value):
    yield call("cell", Write(value), timeout=1)
    yield call("cell", Read())


async def as_a_program(value):
    await call("cell", Write(value), timeout=1)
    return await call("cell", Read())


@pytest.mark.slow
@pytest.mark.parametrize("network", [unordered(), ordered(), duplicating()], ids=lambda n: n.kind)
def test_programs_are_answered_as_scripts_are(network) -> None:
    def outcomes(make, function, answers, **options):
        clients = make("a", function, 1, **options), make("b", function, 2, **options)
        worlds = [World.of(Cell("cell"), *clients, network=network)]
        seen = set()
        for world in worlds:
            for _, after in world.steps():
                if after.numbers[:-1] not in seen:
                    seen.add(after.numbers[:-1])
                    worlds.append(after)
        return {(*answers(each), each["cell"].value) for each in worlds}

    def of_scripts(world):
        states = [world.tables.states[n].values[world.state_number(n)] for n in (1, 2)]
        return [(*each.answers, None, None)[1] for each in states]

    def of_programs(world):
        return world["a"].result, world["b"].result

    found = outcomes(program, as_a_program, of_programs, overlaps=0)
    assert found == outcomes(Script, writes_and_reads, of_scripts)
    assert len(found) > 5


class Shop:
    def __init__(self, pause):
        self.pause, self.sold = pause, 0

    async def __call__(self, scope, receive, send):
        assert scope["type"] == "http"
        body, status = (await receive())["body"], 409 if self.sold else 200
        if self.pause is not None:
            await asyncio.sleep(self.pause)
        self.sold += status == 200
        await send({"type": "http.response.start", "status": status})
        await send({"type": "http.response.body", "body": body})


def buys():
    response = yield call("shop", HttpRequest("POST", "/buy", "[1]"))
    assert response.json() == [1]


@pytest.mark.slow
@pytest.mark.parametrize("pause", [None, 0, 0.01])
def test_scripts_are_clients_of_an_app(pause) -> None:
    world = World.of(program("shop", Shop(pause)), Script("ann", buys), Script("bob", buys))

    @quiescent(world)
    def one_is_served(world):
        return sorted(each.result.status for each in world.history.completed) == [200, 409]

    verdict = check(one_is_served)
    assert verdict.holds if pause is None else verdict.broken


def test_a_script_is_a_client_of_a_server_on_streams() -> None:
    def client():
        yield call("store", TcpRequest(b"7\n"))
        assert (yield call("store", TcpRequest(b"\n"))).data == b"7\n"
        assert (yield call("store", HttpRequest("GET", "/", port=1))) == HttpResponse(0)

    world = World.of(program("store", Store()), Script("c", client))
    assert check(quiescent(world)(lambda now: len(now.history.completed) == 3)).holds
    assert len(simulate(world).world.history.completed) == 3


async def register(is_early):
    while True:
        asked = await receive()
        if isinstance(asked.message, Read):
            asked.reply(await call("cell", Read()))
        else:
            await (post if is_early else call)("cell", asked.message)
            asked.reply(None)


@pytest.mark.parametrize("is_early", [False, True])
def test_a_program_between_a_script_and_a_node_is_checked_for_linearizability(is_early) -> None:
    def client():
        yield call("front", Write(1))
        yield call("front", Read())

    world = World.of(program("front", register, is_early), Cell("cell"), Script("c", client))
    verdict = check(linearizable(world, Register(0)))
    assert verdict.broken if is_early else verdict.holds


def test_a_node_and_a_program_send_each_other_messages() -> None:
    class Asking(Cell):
        def on_start(self, host):
            host.send("main", Read())

    async def main():
        (await receive()).reply(Write(3))

    class Taking(Asking):
        @on(Write)
        def write(self, host, sender, message):
            self.value = message.value * (sender == "main")

    world = World.of(Taking("cell"), program("main", main))
    assert check(quiescent(world)(lambda now: now["cell"].value == 3)).holds
    assert simulate(world).world["cell"].value == 3


@pytest.mark.slow
def test_programs_and_nodes_draw_on_one_budget() -> None:
    def most_down(**budgets):
        programs = [program(name, Store()) for name in "ab"]
        world = World.of(Cell("cell"), *programs, faults=Faults(**budgets))
        counts = [
            reachable(world)(lambda now, n=n: sum(not each.is_up for each in now.nodes()) == n)
            for n in (1, 2, 3)
        ]
        report = explore(world, *counts)
        assert {*report.warnings} <= {"no Cell ever received a message"}
        return sum(report[each].holds for each in counts)

    assert [most_down(crashes=n) for n in (1, 2, 3)] == [1, 2, 3]
    assert most_down(crashes=3, down_max=2) == 2


@pytest.mark.slow
def test_one_partition_lies_between_programs_and_nodes() -> None:
    world = World.of(
        Cell("cell"), program("ann", adds), program("bob", adds), faults=Faults(partitions=1)
    )
    cut = world.after("fire ann next", "partition ann | cell bob")
    assert {*map(str, cut.choices())} == {
        "deliver bob -> cell Read() as call 1",
        "drop ann -> cell Read() as call 1 in the outage",
        "heal",
    }
    verdict = check(eventually(world)(lambda now: now["bob"].is_done or bool(now.partition)))
    assert any(str(step).endswith("in the outage") for step in verdict.schedule)
    processes = Cell("cell"), program("store", Store()), program("ann", asks_in_time)
    assert_holds(verdict_on(*processes, faults=Faults(partitions=1, splits=(("cell",),))))
    verdict = verdict_on(*processes, faults=Faults(partitions=1, splits=(("ann",),)))
    assert "TimeoutError" in show(verdict, width=200)


@pytest.mark.slow
def test_awaiting_a_lost_answer_is_a_deadlock() -> None:
    processes = Cell("cell"), program("ann", adds)
    verdict = verdict_on(*processes, faults=Faults(crashes=1))
    assert "drop ann -> cell Read() as call 1 in the outage" in map(str, verdict.schedule)
    verdict = shrink(verdict_on(*processes, faults=Faults(drops=1)))
    assert "adds awaits call() in line" in verdict.reason
    assert str(verdict.schedule[-1]) == "drop ann -> cell Read() as call 1"
    assert "nothing else can happen" in show(verdict, width=200)


class SlowCell(Cell):
    """Ignores a read until its timer has fired."""

    is_ready: bool = False

    def on_start(self, host):
        host.set_timer("ready")

    @on.timer("ready")
    def get_ready(self, host):
        self.is_ready = True

    def read(self, host, sender, message):
        if self.is_ready:
            host.reply(self.value)


class SyncingCell(Cell):
    def read(self, host, sender, message):
        host.sync()
        host.reply(self.value)


@pytest.mark.parametrize(("kind", "crashes"), [(SlowCell, 0), (SyncingCell, 1)])
def test_awaiting_a_request_that_was_ignored_or_lost_in_a_crash_is_a_deadlock(kind, crashes):
    faults = Faults(crashes=crashes)
    verdict = shrink(verdict_on(kind("cell"), program("ann", adds), faults=faults))
    assert "adds awaits call() in line" in verdict.reason


def test_an_answer_from_before_a_crash_is_not_taken_for_a_new_one() -> None:
    world = World.of(Cell("cell"), program("ann", adds), faults=Faults(crashes=1))
    world = world.after("fire ann next", "deliver ann -> cell Read() as call 1", "crash ann")
    assert not [each for each in world.step("restart ann").choices() if each.node == "ann"]


async def takes_turns(lock):
    inside, tokens = [], []

    async def work():
        grant = await run_script(lock.acquiring())
        inside.append(grant)
        await asyncio.sleep(0.01)
        assert inside.pop(0) is grant
        assert not inside
        tokens.append(grant.token)
        grant.release()

    await asyncio.gather(work(), work())
    return tokens


def test_each_task_is_a_client_of_its_own_to_the_lock() -> None:
    nodes = [RaftNode(name) for name in ("n1", "n2", "n3")]
    lock = DistributedLock("L", nodes)
    run = simulate(World.of(*nodes, program("main", takes_turns, lock)), until=3)
    first, second = run.world["main"].result
    assert first < second


def test_the_same_coroutine_calls_nodes_that_really_run() -> None:
    async def main():
        async with spawn(Cell("cell")):
            await adds()
            return await asyncio.gather(call("cell", Read()), as_a_program(1))

    assert asyncio.run(main()) == [1, 1]
    with pytest.raises(HappysimError, match="awaited outside a world"):
        asyncio.run(adds())


@pytest.mark.parametrize(
    ("to", "sent", "message"),
    [
        ("sell", Read(), r"to 'sell' \(test_search_with_nodes.py, line.*its world are: cell"),
        ("cell", "read", r"not a message \(test_search_with_nodes.py, line"),
        ("cell", Get("x"), "cell has no handler for Get"),
    ],
)
def test_an_invalid_call_is_rejected(to, sent, message) -> None:
    async def main():
        await call(to, sent)

    with pytest.raises(HappysimError, match=message):
        verdict_on(Cell("cell"), program("main", main))
