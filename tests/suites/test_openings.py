"""Each opening catches a bug of its kind, within the user's faults, and leaves a usual trace."""

import sys
from collections import Counter
from dataclasses import replace
from functools import cache

import pytest

from benchmarks.bugs.canary_models import general_canaries as general
from benchmarks.bugs.canary_models import opening_canaries as servers
from benchmarks.bugs.canary_models.canary_styles import suite
from happysim import Faults, Timing, explore
from happysim.front.cli import main
from happysim.model.choice import Kind
from happysim.networks import ordered, tcp
from happysim.sandbox.intercept import patched
from happysim.sim.single_run import run_once
from happysim.suites.implementations.openings.table import FAILOVERS, OPENINGS
from tests.support.tables import slow_case

LOG = "replicated_log"
ELECTION = "leader_election"
STORE = "linearizable_store"
LOCK = "fenced_lock"
TWINS = {LOG: general.Log, ELECTION: general.Log, STORE: servers.LogStore, LOCK: general.Lock}
# By a part of the name of an opening.
CANARIES = {
    "read at the old leader": (STORE, servers.ReadsUnconfirmed),
    "its own entries": (LOG, servers.VotesForLonger),
    "older log": (LOG, servers.VotesForLonger),
    "before anyone hears": (ELECTION, servers.VotesWithoutTerm),
    "campaign at once": (ELECTION, general.VotesTwice),
    "all servers restart": (LOG, general.UnsyncedLog),
    "two requests": (STORE, servers.ReadsOlderOfTwo),
    "falls behind": (LOG, servers.VotesForShorter),
    "next election": (ELECTION, servers.CountsOldVotes),
    "voter restarts": (ELECTION, general.ForgetsVote),
    "cut off as it commits": (STORE, servers.ReadsBeforeCommit),
    "late replies": (STORE, servers.ConfirmsByOldAcks),
    "lease ends": (LOCK, servers.ReleasesAnyHolder),
    "comes back": (LOG, servers.CommitsAlone),
    "pauses": (STORE, servers.ReadsUnconfirmed),
    "leader restarts": (LOG, servers.LosesLastEntry),
    "dies as it": (LOG, servers.CommitsAlone),
    "missed two elections": (ELECTION, servers.DistrustsLaterTerms),
    "split the vote": (ELECTION, servers.CampaignsOnce),
}
OPTIONS = {"pauses": {"faults": Faults(pauses=1)}, "lease ends": {"lease": 1.2}}
# These canaries need a partition to lose a heartbeat. Between programs, it only delays packets.
NEED_LOSS = "before anyone hears", "missed two elections"
STYLES = ["nodes", *(slow_case(name) for name in ("tick", "asyncio"))]


def runs_of(made, words="", seeds=1):
    """Yield the schedule and the violations of each opening of `made` with `words` in its name."""
    for name in "openings", "failovers":
        members = [member for member in made if member.name.endswith(f"[{name}]")]
        for knobs in members[0].scenario.bounds.by.kinds if members else ():
            for seed in range(seeds if words in knobs.description else 0):
                with patched():  # Or each of the run's many waits would install the patches.
                    world = members[0].scenario.worlds[""]
                    run, broken = run_once(world, members, replace(knobs, seed=seed), trace=True)
                yield run.schedule, broken


@cache
def twin_of(name, style, **options):
    return suite(name, TWINS[name], style, **options)


def test_every_opening_has_one_canary():
    for opening in *OPENINGS, *FAILOVERS:
        assert sum(words in opening.name for words in CANARIES) == 1, opening.name


@pytest.mark.parametrize("style", STYLES)
@pytest.mark.parametrize("words", CANARIES)
def test_an_opening_catches_its_canary_and_passes_the_twin(words, style):
    name, kind = CANARIES[words]
    options = OPTIONS.get(words, {})
    if style != "asyncio" or words not in NEED_LOSS:
        assert any(broken for _, broken in runs_of(suite(name, kind, style, **options), words, 20))
    twin = twin_of(name, style, **options)
    assert not any(broken for _, broken in runs_of(twin, words))


@pytest.mark.parametrize("style", ["nodes", "tick", "timing", "timed", "asyncio"])
def test_the_openings_come_first(style):
    assert next(iter(suite(LOG, general.Log, style))).name.endswith("[openings]")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("options", "most"),
    [
        ({"faults": Faults()}, {}),
        ({"faults": Faults(partitions=1)}, {Kind.CUT: 1}),
        slow_case({"faults": Faults(partitions=1, heals=0)}, {}),
        ({"faults": Faults(crashes=1)}, {Kind.CRASH: 1, Kind.RESTART: 1}),
        slow_case({"faults": Faults(crashes=1, restarts=0)}, {Kind.CRASH: 1}),
        slow_case({"faults": Faults(pauses=1)}, {Kind.PAUSE: 1}),
    ],
)
def test_a_run_stays_within_the_budgets(options, most):
    counted = Kind.CUT, Kind.CRASH, Kind.RESTART, Kind.PAUSE
    seen = Counter()
    for schedule, _ in runs_of(suite(ELECTION, general.Log, "nodes", **options)):
        seen |= Counter(step.kind for step in schedule if step.kind in counted)
    assert seen == most


@pytest.mark.slow
def test_no_message_is_held_back_beyond_its_latency_and_no_server_pauses_unasked():
    made = suite(ELECTION, general.Log, "nodes", timing=Timing(latency=(0, 0.1)))
    kinds = {step.kind for schedule, _ in runs_of(made) for step in schedule}
    assert kinds & {Kind.CUT, Kind.CLOG, Kind.PAUSE} == {Kind.CUT}


@pytest.mark.slow
def test_only_a_crashable_server_crashes():
    made = suite(ELECTION, general.Log, "nodes", faults=Faults(crashes=3, crashable=["n2"]))
    steps = [step for schedule, _ in runs_of(made, "restart", 8) for step in schedule]
    assert {step.node for step in steps if step.kind is Kind.CRASH} == {"n2"}


@pytest.mark.slow
def test_the_seed_of_a_failure_repeats_its_opening():
    member = suite(ELECTION, general.ForgetsVote, "nodes")["single_leader_per_term[openings]"]
    found = explore(member.scenario, member)[member]
    seed = int(found.notes[0].partition("seed ")[2].partition(":")[0])
    alone = replace(member.scenario.bounds.by, seed=seed, runs=1)
    assert explore(member.scenario, member, by=alone)[member].schedule == found.schedule


@pytest.mark.slow
@pytest.mark.parametrize(
    "options",
    [{"nodes": 1}, {"nodes": 2}, {"nodes": 5}, {"network": tcp()}, {"network": ordered()}],
)
@pytest.mark.parametrize(("name", "kind"), [(LOG, general.Log), (LOCK, general.Lock)])
def test_other_sizes_and_networks_pass(name, kind, options):
    assert {bool(broken) for _, broken in runs_of(suite(name, kind, "nodes", **options))} == {False}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("words", "style", "member"),
    [
        ("read at the old leader", "nodes", "linearizable[openings]"),
        ("campaign at once", "asyncio", "single_leader_per_term[openings]"),
        ("split the vote", "nodes", "never_stuck[failovers]"),
    ],
)
def test_a_trace_fails_until_its_bug_is_fixed(words, style, member, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    path = tmp_path / f"{words.replace(' ', '_')}.py"

    def write(server):
        path.write_text(
            f"from {__name__} import CANARIES, TWINS, suite\n"
            f"name, kind = CANARIES[{words!r}]\n"
            f"mine = suite(name, {server}, {style!r})\n"
        )

    write("kind")
    assert main(["check", f"{path.name}::mine.{member}", "--save", "saved"]) == 1
    (trace,) = (tmp_path / "saved").rglob("*.trace")
    assert main(["replay", str(trace)]) == 1
    # In the file too, because new processes try other hash seeds.
    write("type(kind.__name__, (TWINS[name],), {})")
    exec(path.read_text(), vars(sys.modules[path.stem]))
    assert main(["replay", str(trace)]) == 0
