"""The default search for programs, the biases of its complete runs, and its timed runs."""

from __future__ import annotations

from functools import partial
from unittest.mock import patch

from benchmarks.bugs import races
from benchmarks.harness.ablation import LOST, Measure, Row, Switch, work_to_decide
from benchmarks.planted import bookings, clusters, invitations
from happysim import Faults, Property, Timing, always, no_deadlock
from happysim.search.checked_search import CheckedSearch
from happysim.search.programs.complete_runs import CompleteRuns
from happysim.search.programs.live_walk import LiveWalker
from happysim.search.programs.strand_schedulers import BiasedPicks
from happysim.spec.budget import SECOND, SECONDS
from happysim.spec.scenario import Bounds

# A bias changes the share of the runs that fail, about which the first failure says little.
FAILURES = 4
ROUNDS = "search.programs.rounds.ProgramRounds"
SCHEDULER = "search.programs.mixed_scheduler.MixedScheduler"
ADVERSARY = "sim.adversary.program_adversary.ProgramAdversary"


def replaced(name: str, value: object) -> Switch:
    return partial(patch, f"happysim.{name}", value)


def skipped(name: str) -> Switch:
    return replaced(name, lambda *_: ())


def fixed(name: str, value: object) -> Switch:
    """Return a switch that gives the attribute `name` of all instances this `value`."""
    constant = property(lambda _: value, lambda *_: None)
    return partial(patch, f"happysim.{name}", constant, create=True)


def race(name: str) -> Property:
    return no_deadlock(races.scenario, which=name, fixed=False)


def deciding(prop: Property) -> Measure:
    return partial(work_to_decide, prop)


def work_of_failures(prop: Property, seed: int, limit: float) -> float:
    """Return the work of complete runs alone, until `FAILURES` of them have violated `prop`."""
    search = CheckedSearch(prop.scenario, [prop], Bounds(history=True, uses_up=True))
    runs = CompleteRuns(search, seed, workers=1)
    with patch.object(LiveWalker, "confirm") as confirm:
        for _ in runs.advance(SECOND):
            if runs.budget_work > min(limit, SECONDS) * SECOND:
                break
            if confirm.call_count == FAILURES:
                return runs.budget_work / SECOND
    return LOST


def bias(part: str, name: str, prop: Property, switch_off: Switch) -> Row:
    measure = partial(work_of_failures, prop)
    return Row(part, name, measure, switch_off, f"s of work for {FAILURES} failing runs")


QUICK = Timing(latency=(0, 0.1))
no_margin = always(lambda: clusters.lease(0, timing=QUICK))(clusters.is_exclusive)
wrapping = always(clusters.heartbeats)(clusters.is_trusted)
retried = always(lambda: clusters.banking(faults=Faults(drops=1)))(clusters.is_paid_once)
even_election = always(clusters.election_of_four)(clusters.has_one_winner)

ROWS = [
    Row(
        "search of states",
        "the proof that a request for a lease raises nothing",
        deciding(always(lambda: clusters.asking(1))(lambda _: True)),
        skipped(f"{ROUNDS}._bfs"),
    ),
    Row(
        "narrowed search",
        "an election in which two votes of four suffice",
        deciding(even_election),
        fixed(f"{ROUNDS}.narrows", False),
    ),
    Row(
        "complete runs",
        "batches",
        deciding(race("batches")),
        skipped(f"{ROUNDS}._complete_runs"),
        is_small=True,
    ),
    Row(
        "runs beside nodes",
        "bookings, whose bound rules out timed runs",
        deciding(bookings.no_seat_is_sold_twice),
        skipped(f"{ROUNDS}._advance"),
    ),
    Row(
        "timed runs",
        "heartbeats whose numbers wrap",
        deciding(wrapping),
        skipped(f"{ROUNDS}._adversarial_runs"),
    ),
    Row(
        "samples of draws",
        "invitations",
        deciding(invitations.link_is_valid),
        replaced("search.programs.sampling._SAMPLES", 0),
    ),
    bias("stalls", "transfers", race("transfers"), fixed(f"{SCHEDULER}._stall", None)),
    bias("barriers", "transfers", race("transfers"), fixed(f"{SCHEDULER}._is_barrier", False)),
    bias(
        "preemptions by line",
        "lazy-client",
        race("lazy-client"),
        replaced(f"{SCHEDULER}.pick", BiasedPicks.pick),
    ),
    bias(
        "shared lines first",
        "late-update",
        race("late-update"),
        skipped(f"{SCHEDULER}.note_shared"),
    ),
    bias(
        "priorities",
        "warm-up",
        race("warm-up"),
        replaced(f"{SCHEDULER}._by_strand", lambda self, _: self.random.unit()),
    ),
    bias(
        "uniform order",
        "retries",
        race("retries"),
        replaced(f"{SCHEDULER}._uniform", lambda self, offer: self._by_strand(offer)),
    ),
    bias(
        "short runs",
        "a retried deposit",
        retried,
        replaced("search.programs.complete_runs._Plan._is_short", lambda *_: False),
    ),
    Row(
        "late messages under a timing",
        "a lease without a margin",
        deciding(no_margin),
        replaced(f"{ADVERSARY}.delays_of", lambda self, route, message, least: [route._delay()]),
    ),
]
