"""Each scenario of the general suites catches a server whose bug needs it, and passes its twin."""

from collections import defaultdict
from typing import NamedTuple

import pytest

from benchmarks.bugs.canary_models import general_canaries as servers
from benchmarks.bugs.canary_models.canary_styles import STYLES, suite
from benchmarks.bugs.canary_models.opening_canaries import CampaignsOnce, CommitsAlone
from happysim import Faults, explore
from happysim.model.note import NoteKind
from happysim.networks import tcp
from happysim.spec.policy import capabilities
from happysim.suites.implementations.scenarios import ROWS
from tests.support.suites import less_work

LOG, ELECTION, CONSENSUS = "replicated_log", "leader_election", "consensus"
STORE, LOCK = "linearizable_store", "fenced_lock"
TWINS = {
    LOG: servers.Log,
    ELECTION: servers.Log,
    CONSENSUS: servers.Paxos,
    STORE: servers.Store,
    LOCK: servers.Lock,
}
UNTIMED = "nodes", "timeouts", "tick"
BY_NAME = {row.name.format(size=3): row for row in ROWS}
# The options without which a suite lacks a scenario.
OPTIONS = {
    "3_nodes_given_faults": {"faults": Faults(crashes=1, unsynced_loss=True)},
    "given_faults": {"faults": Faults(crashes=1)},
    "lost_replies": {"exactly_once": True},
    "permanent_cuts": {"progress_under_cuts": True},
    "reconnections": {"network": tcp()},
    "stable_after_faults": {"stable": True},
    "stable_after_crashes": {"stable": True},
}
# The scenarios whose twin is another.
OWN_TWINS = {"new_leader": servers.Follows}
# No leader lasts in the style "timeouts", so these scenarios are left out there.
NEED_LEADERS = "failovers", "new_leader", "stable_after_faults", "stable_after_crashes"


def styles_of(scenario):
    names = [name for name, (style, _, _) in STYLES.items() if style in BY_NAME[scenario].builds]
    return [name for name in names if name != "timeouts" or scenario not in NEED_LEADERS]


class Canary(NamedTuple):
    """The servers `kind` break `invariant[scenario]`: in every style, or `only` in some."""

    scenario: str
    suite: str
    invariant: str
    kind: type
    only: tuple[str, ...] = ()

    @property
    def styles(self):
        return self.only or styles_of(self.scenario)

    def member(self, kind, style, **options):
        if style == "threads" and self.scenario.startswith("long_"):
            options["effort"] = "thorough"  # The quick one leaves them out.
        if self.invariant == "leader_completeness":
            options["has_log"] = True
        made = suite(self.suite, kind, style, **OPTIONS.get(self.scenario, {}), **options)
        return made[f"{self.invariant}[{self.scenario}]"]


CANARIES = [
    Canary("openings", LOG, "logs_agree", CommitsAlone),
    Canary("failovers", ELECTION, "never_stuck", CampaignsOnce),
    Canary("3_nodes_elections", LOG, "single_leader_per_term", servers.ForgetsVote, UNTIMED),
    Canary("3_nodes_elections", LOG, "single_leader_per_term", servers.LeadsAfterRestart),
    Canary("3_nodes", CONSENSUS, "agreement", servers.CountsOldPromises, ("nodes",)),
    Canary("3_nodes", STORE, "linearizable", servers.ReadsItsCache),
    Canary("3_nodes_crashes", LOCK, "fencing_monotonic", servers.ForgetsToken),
    Canary("3_nodes_given_faults", STORE, "linearizable", servers.UnsyncedStore),
    Canary("3_nodes_first_elections", ELECTION, "single_leader_per_term", servers.VotesTwice),
    Canary("3_nodes_interrupted", CONSENSUS, "agreement", servers.ReusesBallot),
    Canary("3_nodes_roaming", STORE, "linearizable", servers.NumbersAtEachServer),
    Canary("5_nodes_elections", LOG, "single_leader_per_term", servers.ElectedByTwo),
    Canary("5_nodes_crashes", CONSENSUS, "agreement", servers.DecidedByTwo),
    Canary("random_faults", STORE, "linearizable", servers.FailsOpen),
    Canary("power_losses", LOG, "logs_agree", servers.UnsyncedLog),
    Canary("transient_faults", LOG, "replicas_catch_up", servers.NeverRecovers),
    Canary("given_faults", LOG, "replicas_catch_up", servers.NeverRecovers),
    Canary("permanent_crashes", LOG, "never_stuck", servers.WaitsForAll),
    Canary("permanent_cuts", LOG, "never_stuck", servers.LeadsWhileDeaf),
    Canary("leader_changes", LOG, "never_stuck", servers.NeverLeadsAgain),
    Canary("leader_changes", LOG, "never_stuck", servers.WantsNewerAndLonger, ("nodes",)),
    Canary("dead_holder", LOCK, "never_stuck", servers.RenewsOnDenial),
    Canary("lost_replies", STORE, "linearizable", servers.ForgetsSessions),
    Canary("long_run", STORE, "linearizable", servers.DropsWritesWhenFull, ("nodes", "slow")),
    Canary("long_run", LOG, "logs_agree", servers.WrapsAround),
    Canary("long_outages", LOG, "logs_agree", servers.SkipsOldEntries),
    Canary("3_nodes", CONSENSUS, "validity", servers.DecidesConstant),
    Canary("random_faults", LOG, "validity", servers.CommitsAhead),
    Canary("power_losses", LOG, "leader_completeness", servers.UnsyncedLog),
    Canary("steady_state", LOG, "no_duplicates", servers.CommitsTwice),
    Canary("new_leader", ELECTION, "followers_agree", servers.FollowsFirstLeader),
    Canary("stable_after_faults", ELECTION, "leader_lasts", servers.Resigns),
    Canary("stable_after_crashes", LOG, "leader_lasts", servers.ResignsWithoutAll),
    Canary("reconnections", STORE, "linearizable", servers.TrustsOrder, ("nodes",)),
    Canary("reconnections", LOG, "logs_agree", servers.TrustsDelivery),
    # Under a timing, guided runs find this with few seeds.
    Canary("openings", LOG, "single_leader_per_term", servers.ForgetsVote, ("timing",)),
    Canary("permanent_crashes", LOG, "never_stuck", servers.AwaitsCommit, ("nodes",)),
]
# A quick scenario has only 3 to 11 runs of threads, which are too few for the first four. The
# others take long to confirm.
SLOW_IN_THREADS = {
    servers.LeadsAfterRestart,
    servers.ForgetsToken,
    servers.DecidedByTwo,
    servers.NeverRecovers,
    servers.LeadsWhileDeaf,
    servers.SkipsOldEntries,
}
SAMPLE = {("3_nodes_elections", "nodes"), ("random_faults", "timed")}


def cases(name_of, is_quick):
    """Return each canary in each `Style` as parameters, but only one for each name.

    If several of its `STYLES` have the same `Style`, the canaries take turns with them.
    """
    found = {}
    for number, canary in enumerate(CANARIES):
        alike = defaultdict(list)
        for style in canary.styles:
            if style != "threads" or canary.kind not in SLOW_IN_THREADS:
                alike[STYLES[style][0]].append(style)
        turns = [each[number % len(each)] for each in alike.values()]
        for style in (e for e in canary.styles if e in turns or (canary.scenario, e) in SAMPLE):
            name = f"{canary.scenario}-{name_of(canary)}-{style}"
            marks = (
                () if (canary.scenario, style) in SAMPLE and is_quick(canary) else pytest.mark.slow
            )
            found.setdefault(name, pytest.param(canary, style, id=name, marks=marks))
    return pytest.mark.parametrize(("canary", "style"), found.values())


@pytest.mark.parametrize("scenario", BY_NAME)
def test_every_scenario_has_a_canary_in_each_style(scenario):
    covered = {style for each in CANARIES if each.scenario == scenario for style in each.styles}
    assert covered == {*styles_of(scenario)} != set()


@cases(
    lambda canary: f"{canary.kind.__name__}-{canary.invariant}",
    is_quick=lambda canary: canary.kind is servers.LeadsAfterRestart,
)
def test_a_canary_is_caught(canary, style):
    # A slow start leaves the quick effort about a dozen runs, which find this for 4 seeds in 5.
    needs_more_runs = style == "slow" and canary.kind is servers.LeadsAfterRestart
    options = {"effort": "thorough"} if needs_more_runs else {}
    member = canary.member(canary.kind, style, **options)
    assert explore(member.scenario, member).verdicts[member].broken


@cases(lambda canary: canary.suite, is_quick=lambda canary: canary.scenario == "random_faults")
def test_its_twin_passes_without_a_warning(canary, style):
    member = canary.member(OWN_TWINS.get(canary.scenario, TWINS[canary.suite]), style)
    limits = {} if style == "nodes" else less_work(member.scenario, 12)
    report = explore(member.scenario, member, **limits)
    assert not any(each.broken for each in report.verdicts.values())
    warnings = NoteKind.VACUOUS, NoteKind.WARNING, NoteKind.UNHANDLED
    assert not [note for note in report.verdicts[member].notes if note.kind in warnings]


@pytest.mark.slow
def test_under_a_timing_a_scenario_for_progress_keeps_its_search_and_its_budget():
    timed, plain = (
        suite(LOG, servers.Log, style)["never_stuck[transient_faults]"].scenario.bounds
        for style in ("timing", "nodes")
    )
    assert capabilities(timed.by).liveness_search.is_exhaustive
    assert timed.max_worlds == plain.max_worlds
