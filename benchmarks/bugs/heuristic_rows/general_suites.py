"""The scenarios of the general suites, their openings, and their other kinds of run.

A kind of run is measured in its own scenario. A scenario is measured against each other one that
checks the same invariant, because workers search them side by side.

The steps of a search for dead states do not include its recoveries or its planned runs.

`3_nodes_given_faults` is `3_nodes_crashes` with the user's budgets. No known input needs
`3_nodes_first_elections`, `3_nodes_roaming`, `5_nodes_elections` or `power_losses`. They have no
strategy of their own, and stay because their members' names are public.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from functools import partial
from importlib import import_module
from typing import Any, NamedTuple
from unittest.mock import patch

from benchmarks.bugs.canary_models import canary_styles, waiting_servers
from benchmarks.bugs.canary_models import general_canaries as general
from benchmarks.bugs.canary_models import opening_canaries as aimed
from benchmarks.harness.ablation import LOST, Row, Switch
from happysim import Faults, Property, Timing, explore, program, suites
from happysim.faults import Reset
from happysim.networks import tcp
from happysim.sandbox.intercept import patched
from happysim.sim.adversary import program_runs
from happysim.sim.single_run import run_once
from happysim.spec.suite import Suite, invariant_of
from happysim.suites.implementations import lost_replies, scenarios, searches, simulations
from happysim.suites.implementations.openings import cases

# A style for programs has only a share of its scenario's runs, so the first find is mostly luck.
# It is measured by its own steps until this many, among the first `RUNS` of the scenario.
FINDS = 5
RUNS = 1000


class Input(NamedTuple):
    """Servers with a bug. `make` returns their suite, whose `invariant` they violate."""

    name: str
    make: Callable[[], Suite]
    invariant: str


def canary(suite: str, invariant: str, kind: type, style: str = "nodes", **options: Any) -> Input:
    name = ", ".join([kind.__name__, style, *(f"{option}=" for option in options)])
    return Input(name, partial(canary_styles.suite, suite, kind, style, **options), invariant)


def model(stem: str, bug: str, invariant: str) -> Input:
    def make() -> Suite:
        return import_module(f"benchmarks.bugs.general_models.{stem}").BUGS[bug]()

    return Input(f"{stem}.{bug}", make, invariant)


def register_program() -> Suite:
    factory = waiting_servers.factory(waiting_servers.QuorumRegister, "no write-back")
    return suites.linearizable_store(factory, submit="store", faults=Faults(crashes=1, restarts=0))


def election_program() -> Suite:
    return suites.leader_election(
        lambda name, peers: program(name, waiting_servers.Candidate(), name, peers, False),
        leads="app.leads",
        term="app.term",
        faults=Faults(partitions=1),
    )


# -- measures ------------------------------------------------------------------------------------


def steps_of_member(member: Property, seed: int, limit: float) -> float:
    """Return the steps after which the suite's own search violates `member`, or `LOST`."""
    bounds = member.scenario.bounds
    by = replace(bounds.by, seed=seed)
    max_worlds = bounds.max_worlds
    if limit < LOST and hasattr(by, "steps_max"):
        by = replace(by, steps_max=min(int(limit), by.steps_max or LOST))
    elif limit < LOST:
        max_worlds = min(int(limit), max_worlds or LOST)
    report = explore(member.scenario, member, by=by, max_worlds=max_worlds)
    return report.steps if report[member].broken else LOST


def steps_to_violate(given: Input, scenario: str, seed: int, limit: float) -> float:
    """Return the steps of `scenario`, or the least of any other if that one is switched off."""
    members = {member.name: member for member in given.make()}
    if (own := f"{given.invariant}[{scenario}]") in members:
        return steps_of_member(members[own], seed, limit)
    others = [members[name] for name in members if invariant_of(name) == given.invariant]
    return min((steps_of_member(member, seed, limit) for member in others), default=LOST)


def runs(part: str, scenario: str, given: Input, switch_off: Switch) -> Row:
    return Row(part, given.name, partial(steps_to_violate, given, scenario), switch_off, "steps")


def scenario(name: str, given: Input) -> Row:
    others = [row for row in scenarios.ROWS if row.name.format(size=3) != name]
    return runs(f"scenario {name}", name, given, partial(patch.object, scenarios, "ROWS", others))


def opening(words: str, given: Input, scenario: str = "openings") -> Row:
    """Return the row of the opening that has `words` in its name."""
    possible = cases.possible

    def others(*arguments: Any) -> list[cases.Opening]:
        return [other for other in possible(*arguments) if words not in other.name]

    switch_off = partial(patch.object, cases, "possible", others)
    return runs(f'opening "{words}"', scenario, given, switch_off)


def steps_of_style(name: str, given: Input, seed: int, limit: float) -> float:
    """Return the steps in which the runs of the style `name` find `FINDS` violations, or `LOST`."""
    member = given.make()[f"{given.invariant}[3_nodes]"]
    draw = program_runs.Adversarial(seed, RUNS).drawer(member.scenario)
    steps = 0
    finds = 0
    for knobs in map(draw, range(RUNS)):
        if knobs.simulation.func is not getattr(program_runs, name):
            continue
        with patched():
            run, broken = run_once(member.scenario.worlds[""], [member], knobs)
        steps += run.handled
        finds += bool(broken)
        if finds == FINDS:
            return steps
        if steps >= limit:
            break
    return LOST


def style(name: str, given: Input) -> Row:
    """Return the row of a style of run for programs. Without it, the plain adversary steps in."""

    def plain(*arguments: Any, **options: Any) -> program_runs.ProgramAdversary:
        if name == "Chase":  # It also takes the accessors.
            arguments = arguments[1:]
        return program_runs.ProgramAdversary(*arguments, **options)

    measure = partial(steps_of_style, name, given)
    switch_off = partial(patch.object, program_runs, name, plain)
    return Row(f"style {name}", given.name, measure, switch_off, f"its steps for {FINDS} finds")


# -- rows ----------------------------------------------------------------------------------------

log = partial(canary, "replicated_log", "logs_agree")
log_leaders = partial(canary, "replicated_log", "single_leader_per_term")
stuck_log = partial(canary, "replicated_log", "never_stuck")
lagging_log = partial(canary, "replicated_log", "replicas_catch_up")
election = partial(canary, "leader_election", "single_leader_per_term")
stuck_election = partial(canary, "leader_election", "never_stuck")
unstable = partial(canary, "leader_election", "leader_lasts", stable=True)
consensus = partial(canary, "consensus", "agreement")
store = partial(canary, "linearizable_store", "linearizable")
lock = partial(canary, "fenced_lock")

# No opening may hold messages back under this timing.
TIMELY = Timing(latency=(0, 0.1))
ONE_DEATH = Faults(crashes=1, restarts=0)
ACCEPTS = model("synod", "accept_keeps_promise", "agreement")

OPENINGS = [
    opening("read at the old leader", store(aimed.ReadsUnconfirmed)),
    opening("its own entries", log(aimed.VotesForLonger, "tick")),
    replace(opening("before anyone hears", election(aimed.VotesWithoutTerm)), is_small=True),
    opening("older log", log(aimed.VotesForLonger)),
    opening("campaign at once", election(general.VotesTwice)),
    opening("all servers restart", lock("fencing_monotonic", general.ForgetsToken, nodes=1)),
    opening("two requests", store(aimed.ReadsOlderOfTwo)),
    opening("falls behind", log(aimed.VotesForShorter)),
    opening("next election", election(aimed.CountsOldVotes)),
    opening("voter restarts", election(general.ForgetsVote)),
    opening("cut off as it commits", store(aimed.ReadsBeforeCommit)),
    opening("late replies", store(aimed.ConfirmsByOldAcks)),
    opening("lease ends", lock("mutual_exclusion", aimed.ReleasesAnyHolder, lease=1.2)),
    opening("comes back", log(aimed.CommitsAlone, timing=TIMELY, faults=Faults(partitions=1))),
    opening("pauses", log(aimed.CommitsAlone, timing=TIMELY, faults=Faults(pauses=1))),
    opening("leader restarts", log(aimed.LosesLastEntry, faults=Faults(crashes=1))),
    opening("dies as it", log(aimed.CommitsAlone, timing=TIMELY, faults=ONE_DEATH)),
    opening("missed two elections", stuck_election(aimed.DistrustsLaterTerms), "failovers"),
    opening("split the vote", stuck_election(aimed.CampaignsOnce), "failovers"),
]

OTHER_RUNS = [
    runs(
        "runs that lose replies",
        "power_losses",
        store(general.SnapshotOmitsSessions, "asyncio", exactly_once=True, nodes=1),
        partial(patch.object, lost_replies, "_is_lost", lambda *_: False),
    ),
    runs(
        "runs with bare quorums",
        "3_nodes",
        ACCEPTS,
        partial(patch.object, searches, "_with_quorums", lambda case, *_, **__: case),
    ),
    runs(
        "runs with a fault at a working leader",
        "permanent_crashes",
        stuck_log(general.AwaitsCommit),
        partial(patch.object, searches, "FaultsAtWork", lambda *_: None),
    ),
    runs(
        "runs that reset busy connections",
        "reconnections",
        store(general.TrustsOrder, "timed", network=tcp()),
        partial(patch.object, simulations, "BusyReset", Reset),
    ),
    style(
        "Chase",
        Input("Candidate counts old votes, asyncio", election_program, "single_leader_per_term"),
    ),
    style(
        "Overtake",
        Input("QuorumRegister without write-back, asyncio", register_program, "linearizable"),
    ),
]

SCENARIOS = [
    scenario("openings", store(aimed.ReadsUnconfirmed)),
    scenario("failovers", model("pre_vote_election", "drops_lower_terms", "never_stuck")),
    scenario("3_nodes_elections", log_leaders(general.ForgetsVote)),
    scenario("3_nodes", ACCEPTS),
    scenario(
        "3_nodes_crashes", model("rotating_coordinator", "skips_unchanged_estimate", "agreement")
    ),
    scenario("3_nodes_interrupted", model("synod", "reuses_ballot", "agreement")),
    scenario("reconnections", store(general.TrustsOrder, network=tcp())),
    scenario("5_nodes_crashes", consensus(general.DecidedByTwo)),
    scenario("random_faults", consensus(general.DecidedByTwo, "timed")),
    scenario("transient_faults", lagging_log(general.NeverRecovers, "timeouts")),
    scenario("given_faults", lagging_log(general.NeverRecovers, faults=Faults(crashes=1))),
    scenario("permanent_crashes", stuck_log(general.WaitsForAll, "timed", faults=ONE_DEATH)),
    scenario(
        "permanent_cuts", stuck_log(general.LeadsWhileDeaf, "timed", progress_under_cuts=True)
    ),
    scenario("leader_changes", stuck_log(general.WantsNewerAndLonger)),
    scenario(
        "new_leader", canary("leader_election", "followers_agree", general.FollowsFirstLeader)
    ),
    scenario("steady_state", canary("replicated_log", "no_duplicates", general.CommitsTwice)),
    scenario("stable_after_faults", unstable(general.Resigns, faults=Faults(partitions=1))),
    scenario("stable_after_crashes", unstable(general.ResignsWithoutAll)),
    scenario("dead_holder", lock("never_stuck", general.RenewsOnDenial, nodes=1)),
    scenario("lost_replies", store(general.ForgetsSessions, exactly_once=True)),
    scenario("long_run", store(general.DropsWritesWhenFull)),
    scenario("long_outages", log(general.SkipsOldEntries)),
]

ROWS = [*OPENINGS, *OTHER_RUNS, *SCENARIOS]
