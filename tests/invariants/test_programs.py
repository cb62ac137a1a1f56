"""The standard invariants over programs, in each form that a world gives them."""

import asyncio
import time
from dataclasses import dataclass
from types import SimpleNamespace

import pytest

from happysim import (
    Faults,
    HappysimError,
    Node,
    PropertyError,
    Simulation,
    World,
    always,
    bfs,
    check,
    explore,
    guided,
    monitor,
    program,
    replay,
    shrink,
    simulated,
    uniform,
)
from happysim.invariants import (
    Past,
    agreement,
    converges,
    logs_agree,
    monotonic,
    mutual_exclusion,
    single_leader_per_term,
)
from properties.support.sizes import sized
from tests.support.tables import slow_case


@dataclass
class Entry:
    number: int


class Member:
    """Leads for a second, after `delay` seconds. So two of them never lead at once."""

    def __init__(self):
        self.term, self.leads, self.log = 0, False, []

    async def run(self, term, delay):
        await asyncio.sleep(delay)
        self.term, self.leads, self.log = term, True, [Entry(term)]
        await asyncio.sleep(1)
        self.leads, self.log = False, []


async def client():
    await asyncio.sleep(1)


class Bystander(Node):
    pass


def cluster(second_term, has_node=False):
    members = program("a", Member(), 1, 1), program("b", Member(), second_term, 5)
    return World.of(program("client", client), *members, *[Bystander("n")] * has_node)


def one_leader(**arguments):
    return single_leader_per_term(cluster, term="app.term", leads="app.leads", **arguments)


SIMULATED = simulated(1, 1, workers=1)
STRATEGIES = sized([bfs()], [bfs(), SIMULATED])
SAMPLING = sized([], [uniform(1, 3), guided(1, runs=3, workers=1)])


@pytest.mark.slow
@pytest.mark.parametrize("has_node", [False, True])
@pytest.mark.parametrize("by", [bfs(), SIMULATED, *SAMPLING], ids=repr)
def test_two_programs_that_lead_one_after_the_other_need_different_terms(by, has_node):
    verdict = check(one_leader(second_term=1, has_node=has_node), by=by)
    assert verdict.reason == "a and b were both elected in term 1"
    verdict = check(one_leader(second_term=2, has_node=has_node), by=by)
    assert not verdict.broken
    assert not [note for note in verdict.notes if "vacuous" in note]


@pytest.mark.slow
def test_the_counterexample_is_shrunk_and_replayed():
    small = shrink(check(one_leader(second_term=1)))
    assert check(small.of, by=replay(small.schedule)).broken


@pytest.mark.slow
@pytest.mark.parametrize("by", STRATEGIES, ids=repr)
@pytest.mark.parametrize(
    ("invariant", "accessors", "reason"),
    [
        (agreement, {"decided": lambda p: p.app.term or None}, "a decided 1, but b decided 2"),
        (logs_agree, {"committed": "app.log"}, "at index 0, a committed Entry(number=1), but b "),
    ],
)
def test_programs_must_agree(invariant, accessors, reason, by):
    assert check(invariant(cluster, second_term=2, **accessors), by=by).reason.startswith(reason)
    assert not check(invariant(cluster, second_term=1, **accessors), by=by).broken


@pytest.mark.slow
def test_programs_that_have_ended_must_have_converged():
    verdict = check(converges(cluster, value=lambda p: p.app.term, second_term=2))
    assert verdict.reason == "a ends with 1, but b with 2"


class Holder:
    holds = False

    async def run(self, delay, seconds):
        await asyncio.sleep(delay)
        self.holds = True
        await asyncio.sleep(seconds)


@pytest.mark.parametrize("by", STRATEGIES, ids=repr)
@pytest.mark.parametrize(("seconds", "overlaps"), [(1, False), (9, True)])
def test_a_program_holds_a_lock_until_it_ends(seconds, overlaps, by):
    def world():
        return World.of(program("a", Holder(), 1, seconds), program("b", Holder(), 5, 1))

    assert check(mutual_exclusion(world, holds=lambda p: p.app.holds), by=by).broken == overlaps


@pytest.mark.parametrize("crashes", [0, 1])
def test_a_single_program_forgets_its_term_in_a_crash(crashes):
    def world():
        return World.of(program("a", Member(), 3, 1), faults=Faults(crashes=crashes))

    verdict = check(monotonic(world, "app.term"))
    assert verdict.reason == "the app.term of a fell from 3 to 0" if crashes else verdict.holds


def test_an_accessor_that_fits_no_program_is_an_error():
    with pytest.raises(
        PropertyError, match=r"decided= raised AttributeError on the program .*fits"
    ):
        check(agreement(cluster, decided="app.misspelt", second_term=1))


class Late:
    raft = table = None

    async def run(self, term):
        await asyncio.sleep(1)
        self.raft = self.late = SimpleNamespace(term=term, leads=True)
        self.table = vars(self.raft)
        await asyncio.sleep(1)
        self.table = {}
        await asyncio.Event().wait()


def late(second_term):
    made = (program(name, Late(), n, daemon=True) for name, n in (("a", 1), ("b", second_term)))
    return World.of(*made, program("c", asyncio.sleep, 3))


@pytest.mark.slow
@pytest.mark.parametrize("second_term", [1, 2])
@pytest.mark.parametrize(
    "leads",
    ["app.raft.leads", "app.late.leads", "app.table.leads", lambda p: p.app.raft.leads],
)
def test_an_accessor_waits_until_the_program_has_built_its_object(leads, second_term):
    prop = single_leader_per_term(late, leads=leads, term="app.raft.term", second_term=second_term)
    assert check(prop).broken == (second_term == 1)


@pytest.mark.parametrize("by", [None, simulated(until=3)])
def test_a_misspelled_accessor_of_endless_programs_is_vacuous(by):
    prop = single_leader_per_term(late, leads="app.raft.laeds", term="app.term", second_term=1)
    assert any("vacuous" in each for each in check(prop, by=by).notes)


def test_a_function_that_stops_working_is_an_error():
    with pytest.raises(HappysimError, match="field= raised KeyError on the program"):
        check(monotonic(late, lambda p: p.app.table["term"], second_term=2))


def test_a_past_follows_programs_if_it_is_asked_to():
    def has_led(programs):
        past = Past(False, lambda led, p: led or (p.name == "a" and p.app.leads), programs=programs)
        return always(cluster, second_term=1)(past.reader(lambda world: not past.of(world, "a")))

    assert check(has_led(True)).broken
    with pytest.raises(PropertyError, match="skips the program a; pass programs=True"):
        check(has_led(False))


class Leaseholder:
    until = 0.0

    def is_valid(self):
        return time.monotonic() < self.until

    async def run(self, wait):
        await asyncio.sleep(wait)
        self.until = time.monotonic() + 1
        await asyncio.sleep(100)


def leases_in_turn():
    return World.of(program("a", Leaseholder(), 0.5), program("b", Leaseholder(), 3))


@pytest.mark.parametrize("by", [bfs(), simulated(until=10, runs=1)], ids=["search", "simulation"])
def test_an_accessor_that_reads_a_clock_is_an_error_and_not_an_accusation(by):
    prop = mutual_exclusion(leases_in_turn, holds=lambda each: each.app.is_valid())
    with pytest.raises(PropertyError, match="holds= reads a clock"):
        check(prop, by=by)


@pytest.mark.parametrize(
    "by", [bfs(), slow_case(simulated(until=10, runs=1))], ids=["search", "simulation"]
)
def test_a_property_that_reads_a_clock_neither_accuses_nor_passes(by):
    def valid(world):
        return sum(world[name].app.is_valid() for name in "ab")

    with pytest.raises(PropertyError, match=r"seems violated, but .* reads a program's clock"):
        check(always(leases_in_turn)(lambda world: valid(world) < 2), by=by)
    verdict = check(always(leases_in_turn)(lambda world: valid(world) < 3))
    assert [doubt.waiver for doubt in verdict.doubts] == ["old-times"]


def valid_leases(world):
    return sum(world[name].app.is_valid() for name in "ab")


def one_lease(world):
    return valid_leases(world) < 2


class OneLease:
    def __call__(self, world, name):
        return one_lease(world)


def asserts_one_lease(world):
    assert valid_leases(world) < 2


@pytest.mark.parametrize(
    "prop",
    [
        always(leases_in_turn)(one_lease),
        always(leases_in_turn)(asserts_one_lease),
        monitor(leases_in_turn)(OneLease),
    ],
    ids=["result", "assertion", "monitor"],
)
def test_a_simulation_by_hand_does_not_accuse_by_an_old_time(prop):
    with pytest.raises(PropertyError, match=r"seems violated, but .* reads a program's clock"):
        Simulation(leases_in_turn(), seed=1, properties=[prop]).run(10)


@pytest.mark.slow
def test_an_old_time_in_one_property_does_not_hide_the_violation_of_another():
    reading = always(leases_in_turn)(lambda world: valid_leases(world) < 3)
    other = always(leases_in_turn)(lambda world: world["b"].app.until < 3)
    report = explore(leases_in_turn, reading, other, by=bfs())
    assert report.verdicts[other].broken
    assert not report.verdicts[reading].broken
