"""`choose` in client scripts: searches, simulations, shrinking, replay, programs and sockets."""

from __future__ import annotations

import asyncio
from itertools import product
from typing import Any

import pytest

from happysim import (
    Choice,
    HandlerRaised,
    Host,
    Name,
    Node,
    ProtocolError,
    ScenarioError,
    Script,
    World,
    always,
    bfs,
    call,
    check,
    eventually,
    explore,
    on,
    ordered,
    post,
    program,
    shrink,
    shrink_in_time,
    simulate,
    simulated,
    sleep,
    spawn,
    weakly_fair,
)
from happysim.clients import choose
from happysim.kernel.switch import VARIABLE
from happysim.objects import Write
from happysim.search.guided.episode import Limits, Plan
from happysim.search.schedule import similar_choice
from happysim.sim.scripted import ScriptedSimulation
from happysim.spec.policy import POLICIES
from happysim.spec.scenario import Bounds
from tests.support.grants import Server
from tests.support.kernels import needs_native
from tests.support.nodes import Ping
from tests.support.project import Project


class Log(Node):
    values: list[int] = []

    @on(Write)
    def write(self, host: Host, sender: str, request: Write) -> None:
        self.values.append(request.value)
        host.respond(None)

    @on(Ping)
    def note(self, host: Host, sender: str, ping: Ping) -> None:
        self.values.append(ping.value)


def writer(count: int, servers: Any = ("a", "b")) -> Any:
    for _ in range(count):
        server = yield choose(servers)
        yield call(server, (yield choose([Write(1), Write(2), Write(1)])))


def logs(count: int = 2) -> World:
    return World.of(Log("a"), Log("b"), Script("c", writer, count))


def written(world: World) -> tuple[tuple[int, ...], ...]:
    return tuple(tuple(world[name].values) for name in "ab")


def outcomes_of(count: int) -> set[tuple[tuple[int, ...], ...]]:
    return {
        tuple(tuple(value for to, value in plan if to == name) for name in "ab")
        for plan in product(product("ab", (1, 2)), repeat=count)
    }


def searched(scenario: Any, count: int) -> set[Any]:
    seen = set()
    assert check(always(scenario)(lambda world: not seen.add(written(world))), by=bfs()).holds
    return {each for each in seen if sum(map(len, each)) == count}


def texts(world: World) -> list[str]:
    return [str(each) for each in world.choices()]


def test_a_request_has_an_outcome_for_each_combination_of_distinct_options() -> None:
    assert texts(logs()) == [
        f"invoke c -> {to} Write(value={value}) as call 1 choosing '{to}', Write(value={value})"
        for to in "ab"
        for value in (1, 2)
    ]


def moody(*more: str) -> Any:
    for _ in range(3):
        mood = yield choose(["call", "post", "sleep", "stop", *more])
        if mood == "stop":
            return
        if mood == "raise":
            raise ValueError(mood)
        yield {"call": call("a", Write(1)), "post": post("b", Ping()), "sleep": sleep(0.1)}[mood]


def moods(*more: str) -> World:
    return World.of(Log("a"), Log("b"), Script("c", moody, *more))


def test_choices_that_no_request_follows_are_a_step_of_their_own() -> None:
    assert texts(moods("raise")) == [
        "invoke c -> a Write(value=1) as call 1 choosing 'call'",
        "invoke c -> b Ping(value=0) choosing 'post'",
        *(f"act c choose choosing '{mood}'" for mood in ("sleep", "stop", "raise")),
    ]
    assert texts(moods().step("act c choose choosing 'sleep'")) == ["fire c sleep"]
    with pytest.raises(HandlerRaised, match="ValueError"):
        moods("raise").step("act c choose choosing 'raise'")
    with pytest.raises(HandlerRaised, match="ValueError"):
        [simulate(lambda: moods("raise"), seed=seed, until=1) for seed in range(100)]


def test_a_loop_of_choices_is_split_into_steps() -> None:
    def client() -> Any:
        while (yield choose([True, False])):
            pass

    # It stops after 1 to 8 choices, or goes on in a later step.
    assert len(World.of(Log("a"), Script("c", client)).choices()) == 9


def test_a_release_between_choices_is_sent_before_the_next_request() -> None:
    def client() -> Any:
        grant = yield call("s", Ping())
        yield choose([1])
        grant.release()
        yield call("s", Ping((yield choose([2]))))

    def make() -> World:
        return World.of(Server("s"), Script("c", client), network=ordered())

    schedule = simulate(make, until=1, trace=True).schedule
    assert [str(each) for each in schedule if each.choosing] == [
        "act c choose choosing 1",
        "invoke c -> s Ping(value=2) as call 2 choosing 2",
    ]
    assert len(make().after(*schedule).history.completed) == 2


@pytest.mark.slow
def test_each_kind_of_choice_replays_in_virtual_time_and_without() -> None:
    seen = set()
    for seed in range(40):
        run = simulate(moods, seed=seed, until=1, trace=True)
        seen |= {each.choosing for each in run.schedule}
        strict = ScriptedSimulation(moods(), run.schedule, (), {}, {}, complete=True).follow()
        assert written(strict.world) == written(run.world)
        assert written(moods().after(*run.schedule)) == written(run.world)
    assert seen == {"", "'call'", "'post'", "'sleep'", "'stop'"}


def test_a_search_tries_every_combination() -> None:
    assert searched(logs, 2) == outcomes_of(2)


@pytest.mark.slow
@pytest.mark.parametrize("kernel", ["reference", pytest.param("native", marks=needs_native)])
def test_a_guided_burst_begins_at_the_chosen_server(kernel, monkeypatch) -> None:
    monkeypatch.setenv(VARIABLE, kernel)

    def five() -> World:
        clients = (Script(name, writer, 1, tuple("abdef")) for name in ("c1", "c2"))
        return World.of(*map(Log, "abdef"), *clients)

    prop = always(five)(lambda world: not world["a"].values or world["a"].values[0] > 0)
    # A request is left in flight only if its server is outside the burst.
    delayed = 0
    for seed in range(30):
        episode = Plan(prop.scenario, [prop], Bounds(), seed, None, False).episode(0, Limits())
        episode.run()
        request, *rest = episode.model.schedule(episode.runs.steps())
        delayed += [each.node for each in rest[:1]] != [request.what[0]]
    assert not delayed


def test_a_similar_request_makes_the_same_choices() -> None:
    wanted = Choice.parse("invoke c -> b Write(value=2) as call 7 choosing 'b', Write(value=2)")
    assert str(similar_choice(logs(), wanted)[0]) == texts(logs())[3]


def test_a_fairness_rule_can_name_a_choice() -> None:
    def dreamer() -> Any:
        yield sleep((yield choose([0.1, 0.2])))
        yield post("b", Ping())

    def dreaming() -> World:
        return World.of(Log("b"), Script("c", dreamer))

    rule = weakly_fair("choose", "sleep", "invoke", "deliver")
    assert check(eventually(dreaming, fair=rule)(lambda world: world["b"].values != [])).holds


@pytest.mark.slow
def test_simulations_draw_every_option() -> None:
    runs = [simulate(lambda: logs(1), seed=seed, until=1, trace=True) for seed in range(60)]
    assert {written(run.world) for run in runs} == outcomes_of(1)


def test_a_simulation_continues_after_a_choice_that_its_scenario_made() -> None:
    world = logs(1).follow("invoke c -> b Write(value=2)")
    assert written(simulate(lambda: world, until=1).world) == ((), (2,))


@pytest.mark.slow
@pytest.mark.parametrize("shrinker", [shrink, shrink_in_time])
def test_a_shrunk_simulation_keeps_the_choices_that_matter(shrinker: Any) -> None:
    prop = always(lambda: logs(20))(lambda world: world["b"].values.count(2) < 2)
    found = check(prop, by=simulated(1, runs=50, until=10))
    shorter = shrinker(found)
    # Two requests, their deliveries, and the response between them.
    assert len(shorter.schedule) == 5 < len(found.schedule)
    assert logs(20).after(*shorter.schedule)["b"].values.count(2) == 2


def test_a_script_gets_its_own_object_and_sets_come_in_order() -> None:
    def client() -> Any:
        lists: list[list[int]] = [[1], [2]]
        (yield choose(lists)).append((yield choose({30, 10, 20})))
        yield call("a", Write(sum(lists[1])))

    world = World.of(Log("a"), Script("c", client))
    assert texts(world)[3:] == [
        f"invoke c -> a Write(value={2 + more}) as call 1 choosing [2], {more}"
        for more in (10, 20, 30)
    ]


def test_a_choice_among_symmetric_servers_is_reduced_and_a_biased_one_is_rejected() -> None:
    def states(servers: Any, symmetric: tuple[str, ...]) -> int:
        nodes = Log("a"), Log("b"), Script("c", writer, 1, servers)
        return explore(lambda: World.of(*nodes, symmetric=symmetric), by=bfs()).worlds

    both = frozenset(map(Name, "ab"))
    # The start, and for each server and each of two values: asked, applied and answered.
    assert (states(both, ()), states(both, ("a", "b"))) == (1 + 2 * 6, 1 + 6)
    with pytest.raises(ScenarioError, match="symmetric"):
        states((Name("a"),), ("a", "b"))


async def async_writer() -> None:
    await call(await choose(["a", "b"]), await choose([Write(1), Write(2)]))


def test_a_program_can_await_a_choice() -> None:
    found = searched(lambda: World.of(Log("a"), Log("b"), program("c", async_writer)), 1)
    assert found == outcomes_of(1)


def test_clients_of_spawned_nodes_choose_too() -> None:
    def client() -> Any:
        chosen = set()
        for _ in range(100):
            chosen.add((yield choose([1, 2])))
        return chosen

    async def main() -> tuple[set[int], set[int]]:
        async with spawn(Log("a")) as nodes:
            return await nodes.run(client), {await choose([1, 2]) for _ in range(100)}

    assert asyncio.run(main()) == ({1, 2}, {1, 2})


@pytest.mark.parametrize(
    ("options", "said"),
    [([], "at least one"), ("n1", "a collection"), (3, "a collection"), ([object()], "an option")],
)
def test_bad_options_are_an_error(options: Any, said: str) -> None:
    with pytest.raises(ProtocolError, match=said):
        choose(options)


def test_a_choice_that_is_not_yielded_is_an_error() -> None:
    def client() -> Any:
        choose([1, 2])
        yield call("a", Write(1))

    with pytest.raises(ProtocolError, match="yield it"):
        Script("c", client)


MODEL = """
from happysim import Node, World, always, on
from happysim.clients import Script, call, choose
from happysim.objects import Write

class Store(Node):
    value: int = 0

    @on(Write)
    def write(self, host, sender, write):
        self.value = write.value
        host.respond(None)

def writer():
    server = yield choose(["a", "b"])
    value = yield choose([1, 2, -1])
    print("chose", value)
    yield call(server, Write(value))

def stores():
    return World.of(Store("a"), Store("b"), Script("c", writer))

@always(stores)
def not_negative(world):
    return world["b"].value >= 0
"""
BUILT_IN = [name for name, make in POLICIES.items() if make.__module__.startswith("happysim.")]
# Induction finds no runs from the initial state.
FINDERS = [name for name in BUILT_IN if name != "induction"]


@pytest.mark.parametrize("strategy", FINDERS)
def test_choices_are_found_saved_and_replayed(strategy, tmp_path, monkeypatch, capsys) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("sys.dont_write_bytecode", True)  # The file changes within one second.
    project = Project(tmp_path, capsys)
    project.write("chooser.py", MODEL)
    runs = ["--runs", "100"] if strategy == "simulated" else []
    found = project.run("check", "chooser.py", "--by", strategy, *runs, "--save", "traces")
    assert found.code == 1, found
    (trace,) = tmp_path.glob("traces/*/*.trace")
    text = trace.read_text(encoding="utf-8")
    assert "invoke c -> b Write(value=-1) as call 1 choosing 'b', -1" in text
    replayed = project.run("replay", str(trace), *["--in-time"] * (strategy == "simulated"))
    assert replayed.code == 1
    assert "chose -1" in project.run("replay", str(trace)).out
    project.edit("chooser.py", ("= write.value", "= abs(write.value)"))
    assert project.run("replay", str(trace)).code == 0
