"""A program that sees the order of a set has no proof, and keeps this process's order."""

import asyncio
import copy
import io
import itertools
import json
import pickle
from collections import OrderedDict
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import partial
from urllib.parse import urlencode
from weakref import WeakSet

import httpx
import pytest

from happysim import (
    World,
    always,
    bfs,
    check,
    explore,
    no_deadlock,
    program,
)
from happysim.search.stages import finer_steps as second_search
from happysim.spec import gate

pytestmark = pytest.mark.usefixtures("finer_steps")


class Roster:
    def __getstate__(self):
        return {"names": set(names())}


class Member:
    def __init__(self, name):
        self.name = name


@dataclass(frozen=True)
class Point:
    x: int


class Names(set):
    pass


def names():
    return {"ann", "bob"}


def first_in_loop():
    for name in names():
        return name


def added_to_list():
    listed = []
    listed += names()
    return listed


POOL = set()
TAKE = POOL.pop


def pop_of_stored_method():
    POOL.update(names())
    TAKE()
    POOL.clear()


# In this process, each of these gives the same name whenever it is called outside a program.
FIRSTS = {
    "text of a dataclass": lambda: repr(Point(frozenset(names()))),
    "pickler": lambda: (file := io.BytesIO(), pickle.Pickler(file).dump(names()))[0].getvalue(),
    "pickled state": lambda: pickle.dumps(Roster()),
    "pickle": lambda: pickle.dumps({"to": Member(names())}),
    "sorted sets": lambda: [*map(sorted, sorted({frozenset("a"), frozenset("b")}))],
    "least set": lambda: sorted(min({frozenset("a"), frozenset("b")})),
    "bound pop": pop_of_stored_method,
    "iter": lambda: next(iter(names())),
    "for": first_in_loop,
    "list": lambda: list(names())[0],  # noqa: RUF015
    "frozen": lambda: tuple(frozenset(names()))[0],  # noqa: RUF015
    "pop": lambda: names().pop(),
    "join": lambda: ",".join(names()),
    "tie": lambda: min(names(), key=len),
    "tuples": lambda: next(iter({(1, "ann"), (2, "bob")})),
    "numbered": lambda: sorted(enumerate(names())),
    "loop over a call": lambda: [name for name in frozenset(names())],  # noqa: C416
    "loop over a difference": lambda: [name for name in names() - {"cy"}],  # noqa: C416
    "keys": lambda: next(iter(dict.fromkeys(names()))),
    "star": lambda: [*names()],
    "arguments": lambda: "{}{}{}".format(1, *names()),
    "extend": lambda: (listed := [], listed.extend(names()))[0],
    "__iadd__": lambda: [].__iadd__(names()),
    "add": added_to_list,
    "sorted tie": lambda: sorted(names(), key=len),
    "text": lambda: f"{names()}",
    "chain": lambda: list(itertools.chain(names())),
    "subclass": lambda: next(iter(Names(["ann", "bob"]))),
}


async def expects(how, expected):
    assert FIRSTS[how]() == expected


def expecting(how="iter"):
    return World.of(program("p", expects, how, FIRSTS[how]()))


def report_on(main, *arguments, **options):
    prop = no_deadlock(lambda: World.of(program("p", main, *arguments, **options)))
    return explore(prop.scenario, prop, by=bfs()), prop


def is_passing_sample(report, prop):
    if report.has_failure:
        return False
    return report[prop].unknown and report[prop].is_sampled and gate.passes(report, prop)


@pytest.mark.parametrize("how", FIRSTS)
def test_a_program_that_relies_on_the_order_has_no_proof(how):
    prop = no_deadlock(expecting, how=how)
    assert is_passing_sample(explore(prop.scenario, prop, by=bfs()), prop)


@pytest.mark.parametrize("kind", ["objects", "weak", "tasks", "argument"])
def test_objects_tasks_and_arguments_have_no_proof(kind):
    async def main(given):
        tasks = {asyncio.create_task(asyncio.sleep(1, name)) for name in ("ann", "bob")}
        await asyncio.wait(tasks)
        if kind == "objects":
            members = {Member("ann"), Member("bob")}
            await asyncio.sleep(1)
            first = next(iter(members)).name
        elif kind == "weak":
            held = [Member("ann"), Member("bob")]
            members = WeakSet(held)
            await asyncio.sleep(1)
            first = next(iter(members)).name
        else:
            first = tasks.pop().result() if kind == "tasks" else next(iter(given))
        assert first in names()

    assert is_passing_sample(*report_on(main, names()))


@pytest.mark.parametrize("sorts", [False, True])
def test_two_programs_are_not_proved_to_agree_on_the_first_member(sorts):
    async def elects():
        return min(names()) if sorts else next(iter(names()))

    @always(lambda: World.of(program("a", elects), program("b", elects)))
    def agree(world):
        return len({world[name].result for name in "ab" if world[name].is_done}) <= 1

    verdict = check(agree, by=bfs())
    assert verdict.exhaustive if sorts else verdict.is_sampled


ORDERLESS = {
    "membership": lambda held: "ann" in held and len(held) == 2 and held == {*held} | set(held),
    "sorted": lambda held: sorted(held, reverse=True) == ["bob", "ann"] and max(held) == "bob",
    "sorted copy": lambda held: sorted(list(held)),  # noqa: C414
    "generator": lambda held: sorted(name[0] for name in held),
    "generator of a call": lambda held: sorted(name for name in frozenset(held)),
    "sorted star": lambda held: sorted([*held]),
    "all": lambda held: all(name != "cy" for name in held),
    "set": lambda held: {name[0] for name in held},
    "view": lambda held: {"ann": 1, "cy": 2, "di": 3}.keys() & held,
    "one element": lambda held: list(held - {"ann"}),
    "numbers": lambda held: list({(2, None), (1, 0.5)}) and list({2, 1}) == [1, 2],
}


@pytest.mark.parametrize("how", ORDERLESS)
def test_code_that_cannot_see_an_order_keeps_its_proof_and_its_one_search(how, monkeypatch):
    async def main():
        held = names()
        await asyncio.wait([asyncio.create_task(asyncio.sleep(1)) for _ in range(2)])
        assert ORDERLESS[how](held)

    monkeypatch.delattr(second_search, "FinerSearch")
    report, prop = report_on(main)
    assert report[prop].exhaustive


async def pairs_two_loops():
    held = names()
    listed = list(held)
    for name, listed_name in zip(held, listed, strict=True):
        await asyncio.sleep(1)
        assert name == listed_name


def pairs_with_a_pool():
    held = names()
    with ThreadPoolExecutor(1) as pool:
        for name, upper in zip(held, pool.map(str.upper, held), strict=True):
            assert name.upper() == upper


async def pairs_with_copies():
    held = names()
    assert [*dict.fromkeys(held)] == [*held] == [name.lower() for name in held]


async def has_hashes_of_its_own():
    assert [point.x for point in {Point(1), Point(2)}] == IN_THIS_PYTHON


IN_THIS_PYTHON = [point.x for point in {Point(1), Point(2)}]


NAMES = names()
POSITIONS = {name: position for position, name in enumerate(NAMES)}


async def pairs_with_a_loop_at_import():
    for position, name in enumerate(NAMES):
        assert POSITIONS[name] == position


def keys_of(held):
    return dict.fromkeys(held)


async def pairs_with_a_copy_in_a_helper():
    held = names()
    for name, key in zip(held, keys_of(held), strict=True):
        assert name == key


@pytest.mark.parametrize(
    "main",
    [
        pairs_two_loops,
        pairs_with_a_pool,
        pairs_with_copies,
        pairs_with_a_loop_at_import,
        pairs_with_a_copy_in_a_helper,
        has_hashes_of_its_own,
    ],
)
def test_correct_code_passes_as_a_sample(main):
    assert is_passing_sample(*report_on(main, preemptions=0))


def test_a_property_sees_the_order_that_its_program_saw():
    async def lists():
        held = names()
        return held, list(held)

    @always(lambda: World.of(program("p", lists)))
    def is_in_order(world):
        result = world["p"].result if world["p"].is_done else ((), ())
        return list(result[0]) == list(result[1])

    assert check(is_in_order, by=bfs()).is_sampled


COLLIDING = []


def test_a_property_sees_that_order_if_two_hashes_collide():
    async def lists():
        held = set()
        held.update([7, 15])  # They need the same slot, so a set that is built again differs.
        COLLIDING.append((held, list(held)))
        return COLLIDING[0]

    @always(lambda: World.of(program("p", lists)))
    def is_in_order(world):
        if not world["p"].is_done:
            return True
        pairs = [world["p"].result, *(world["p"].read(lambda: COLLIDING[0]) for _ in range(2))]
        return all(list(held) == order for held, order in pairs)

    assert not check(is_in_order, by=bfs()).broken


def test_each_run_has_its_own_copy_of_a_set_among_the_arguments():
    async def drains(given):
        assert len(given) == 2
        while given:
            given.pop()
            await asyncio.gather(asyncio.sleep(1), asyncio.sleep(1))

    assert is_passing_sample(*report_on(drains, names()))


def test_sets_are_left_as_they_were():
    assert check(no_deadlock(expecting), by=bfs()).is_sampled
    assert type(iter(names())).__name__ == "set_iterator"
    assert type(set.pop) is type(set.add)


@pytest.mark.parametrize("way", ["fastapi", "python", "json", "adapter"])
@pytest.mark.parametrize("kind", [set, list])
def test_a_set_that_a_framework_serializes_leaves_no_proof(way, kind):
    pydantic = pytest.importorskip("pydantic")
    encoders = pytest.importorskip("fastapi.encoders")

    class Team(pydantic.BaseModel):
        members: kind[str]
        title: str = ""
        size: int = 0

    adapter = pydantic.TypeAdapter(Team)

    async def main():
        team = Team(members=kind(["ann", "bob"]), title="ops")
        if way == "fastapi":
            return encoders.jsonable_encoder({"members": team.members, "title": team.title})
        if way == "adapter":
            return adapter.dump_json(team)
        if way == "python":
            return team.model_dump(mode="json", exclude_unset=True)
        return team.model_dump_json(exclude={"size", "title"})

    report, prop = report_on(main)
    assert is_passing_sample(report, prop) if kind is set else report[prop].holds


async def sends(tags):
    transport = httpx.MockTransport(lambda _: httpx.Response(200))
    async with httpx.AsyncClient(transport=transport) as client:
        return await client.post("http://shop/", data={"tag": "any"}, headers=tags)


async def as_awaitable(function, *arguments):
    return function(*arguments)


GIVEN = {
    "constructor": lambda pairs: as_awaitable(httpx.Headers, pairs),
    "coroutine": sends,
    "nested": lambda pairs: as_awaitable(partial(json.dumps, default=list), OrderedDict(a=pairs)),
    "standard library": lambda pairs: as_awaitable(urlencode, {"tag": pairs}, True),
}


@pytest.mark.parametrize("way", GIVEN)
@pytest.mark.parametrize("kind", [set, sorted])
def test_a_set_that_is_passed_to_a_framework_leaves_no_proof(way, kind):
    async def main():
        await GIVEN[way](kind([("tag", "ann"), ("tag", "bob")]))

    report, prop = report_on(main)
    assert is_passing_sample(report, prop) if kind is set else report[prop].holds


@pytest.mark.parametrize("kind", [set, sorted])
def test_a_pool_that_maps_over_a_set_leaves_no_proof(kind):
    def main():
        with ThreadPoolExecutor(1) as pool:
            return next(pool.map(str.upper, kind(names())))

    report, prop = report_on(main, preemptions=0)
    assert is_passing_sample(report, prop) if kind is set else report[prop].holds


def test_a_copy_of_a_set_keeps_the_proof():
    async def main():
        assert copy.deepcopy({"names": names()}) == {"names": names()}

    report, prop = report_on(main)
    assert report[prop].holds


def test_pickle_keeps_the_proof_without_such_a_set_and_raises_as_in_python():
    def main():
        assert pickle.loads(pickle.dumps({"to": {1, 2}})) == {"to": {1, 2}}
        with pytest.raises(TypeError, match="cannot pickle"):
            pickle.dumps(name for name in "ab")

    assert check(no_deadlock(lambda: World.of(program("p", main)))).holds
