"""The optimizations of a search of programs do not change its results."""

import asyncio
import random

import pytest

from happysim import Faults, World, always, bfs, check, explore, program, reachable
from happysim.errors import HandlerRaised
from happysim.programs.net.connection_numbers import renumbered
from happysim.programs.packets import End
from happysim.programs.states import fingerprinter, instance_pool, transition_cache
from happysim.programs.states.instance import Instance
from happysim.search.programs.until_raised import until_raised
from tests.support.programs import arrival, assert_holds, verdict_on

ACTS = "ask", "post", "hurry", "sleep", "job", "race"


async def plays(scripts, logs_ports=False):
    """Run `scripts` as clients of one counter, and return all that they have seen."""
    heard = []

    async def serve(reader, writer):
        if logs_ports:
            writer.get_extra_info("peername")
        while data := await reader.read(9):
            heard.append(data)
            writer.write(b"%d" % len(heard))
        writer.close()

    async def ask(name, waits=True):
        reader, writer = await asyncio.open_connection("localhost", 7000)
        try:
            writer.write(name)
            return waits and await reader.read(9)
        finally:
            writer.close()

    async def act(name, what):
        if what in ("ask", "post"):
            return await ask(name, what == "ask")
        if what == "hurry":
            return await asyncio.wait_for(ask(name), 0.05)
        if what == "race":
            both = [asyncio.create_task(asyncio.sleep(0.05)) for _ in range(2)]
            return len((await asyncio.wait(both, return_when="FIRST_COMPLETED"))[0])
        await (asyncio.sleep(0.05) if what == "sleep" else arrival())
        return len(heard)

    async def client(name, script):
        return [await act(name, what) for what in script]

    await asyncio.start_server(serve, "localhost", 7000)
    seen = await asyncio.gather(*map(client, (b"aa", b"b"), scripts), return_exceptions=True)
    return repr((seen, heard))


def results(*arguments, faults=None, **options):
    """Return the least depth of each result, and the number of states."""
    first = World.of(program("p", plays, *arguments, **options), faults=faults or Faults())
    found, depths, waiting = {}, {first: 0}, [first]
    for world in waiting:
        if world["p"].is_done:
            found.setdefault(world["p"].result, depths[world])
        for choice in world.choices():
            try:
                after = world.step(choice)
            except HandlerRaised as error:
                found.setdefault(str(error).partition(" raised ")[2], depths[world])
                continue
            if after not in depths:
                depths[after] = depths[world] + 1
                waiting.append(after)
    return found, len(depths)


def without_shortcuts(monkeypatch):
    """Replay each step from the start, and do not renumber connections or timers."""
    original = fingerprinter.Fingerprinter

    def as_made(self, walk):
        walk.all([self.instance.loop.pending[key] for key in self.keys])
        return self.keys

    monkeypatch.setattr(
        instance_pool.InstancePool, "nearest", lambda self, at: (None, at.first_path())
    )
    monkeypatch.setattr(
        transition_cache, "Fingerprinter", lambda instance, renumbers: original(instance, False)
    )
    monkeypatch.setattr(original, "_hash_pending", as_made)


@pytest.mark.slow
def test_the_order_of_opening_connections_adds_no_states(monkeypatch):
    scripts = ("job", "ask"), ("job", "ask")
    found, worlds = results(scripts, overlaps=0)
    without_shortcuts(monkeypatch)
    all_found, all_worlds = results(scripts, overlaps=0)

    assert found == all_found
    assert worlds < 0.8 * all_worlds


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(6))
def test_random_programs_have_the_same_results_after_as_many_choices(monkeypatch, seed):
    draw = random.Random(seed)
    faults = [{}, {"cancels": 1}, {"cuts": 1}, {"faults": Faults(drops=1)}]
    options = [*({**each, "overlaps": 0} for each in faults), {}, {"overlaps": 2}][seed % 6]
    more = draw.choices(ACTS[3:], k=seed % 6 == 0)
    arguments = (
        ((*more, draw.choice(ACTS[:3])), (draw.choice(ACTS if seed % 6 < 5 else ACTS[3:5]),)),
        draw.random() < 0.3,
    )
    monkeypatch.setattr(transition_cache, "_CHECKED_EVERY", 1)
    found, _ = results(*arguments, **options)
    monkeypatch.undo()
    without_shortcuts(monkeypatch)

    assert found == results(*arguments, **options)[0]


def test_no_two_connections_get_one_number():
    def numbers(client):
        ends = [End(client, "p", 1, number, True) for number in range(6)]
        return [renumbered(end, {1: [4, 1]}, "p").number for end in ends]

    assert numbers("p") == [2, 1, 3, 4, 0, 5]
    assert numbers("other") == [0, 1, 2, 3, 4, 5]


async def compares_addresses(asks_early):
    served, dialled = {}, {}

    async def serve(reader, writer):
        served[await reader.read(1)] = writer
        if asks_early:
            writer.get_extra_info("peername")
        writer.close()

    async def client(name):
        reader, dialled[name] = await asyncio.open_connection("localhost", 7000)
        dialled[name].write(name)
        await reader.read()
        dialled[name].close()

    await asyncio.start_server(serve, "localhost", 7000)
    await asyncio.gather(client(b"a"), client(b"b"))
    peers = {name: each.get_extra_info("peername") for name, each in served.items()}
    assert peers == {name: each.get_extra_info("sockname") for name, each in dialled.items()}
    assert peers[b"a"] != peers[b"b"]


@pytest.mark.slow
@pytest.mark.parametrize("asks_early", [False, True])
def test_both_ends_agree_on_a_port_of_their_own_whenever_they_ask(asks_early):
    assert_holds(verdict_on(program("p", compares_addresses, asks_early, overlaps=0)))


async def loops_over_tasks():
    tasks = set()

    async def start(number):
        await arrival()
        tasks.add(asyncio.create_task(asyncio.sleep(0, number)))

    await asyncio.gather(*map(start, range(3)))
    await asyncio.sleep(1)
    drawn = random.randrange(8)
    return drawn, [(each.result(), each.get_name()) for each in tasks]


@pytest.mark.slow
def test_a_run_whose_sets_have_another_order_is_not_used_for_the_first(monkeypatch):
    monkeypatch.setattr(transition_cache, "_CHECKED_EVERY", 1)
    assert_holds(verdict_on(program("p", loops_over_tasks, overlaps=0)))


async def jobs(rounds, is_wrong=False):
    async def work():
        for _ in range(rounds):
            await arrival()

    await asyncio.gather(work(), work())
    assert not is_wrong


@pytest.mark.slow
def test_most_steps_go_on_with_a_run_that_is_alive(monkeypatch):
    made = []
    monkeypatch.setattr(
        transition_cache, "Instance", lambda each: made.append(each) or Instance(each)
    )
    report = explore(World.of(program("p", jobs, 12, overlaps=0)))

    # If only the first instance of each state were kept, half of these steps would need a new one.
    assert len(made) < report.steps / 5


def working(rounds=3, is_wrong=True):
    return World.of(program("p", jobs, rounds, is_wrong))


@pytest.mark.slow
def test_a_counterexample_is_made_shortest_at_once_if_that_is_cheap():
    found, report = until_raised(working)
    assert found.shortest
    assert report.runs


@pytest.mark.slow
def test_holds_is_based_on_all_states():
    def right():
        return working(is_wrong=False)

    verdict, report = until_raised(right)
    assert str(verdict) == "Holds (exhaustive)"
    assert report.worlds == until_raised(right, by=bfs())[1].worlds


async def takes_the_first():
    await jobs(1)
    both = [asyncio.create_task(arrival()) for _ in range(2)]
    done, _ = await asyncio.wait(both, return_when="FIRST_COMPLETED")
    assert len(done) == 1


def test_a_bug_that_needs_an_overlap_is_found_after_the_rounds():
    assert verdict_on(program("p", takes_the_first, overlaps=0)).holds
    assert verdict_on(program("p", takes_the_first)).shortest


@pytest.mark.slow
def test_a_counterexample_from_a_round_survives_the_end_of_the_budget():
    def right():
        return working(is_wrong=False)

    @reachable(right)
    def ends(world):
        return world["p"].is_done

    @always(right)
    def anything(world):
        return True

    report = explore(right, ends, anything, max_worlds=30)
    assert report[ends].holds
    assert "after 30 states" in report[anything].reason
    assert not check(ends, by=bfs(), max_worlds=30).holds
