"""Each rule of the general suites means what its name says, and accuses no correct server."""

import asyncio
import sys
import time
from dataclasses import replace

import pytest

from benchmarks.bugs.canary_models import general_canaries as servers
from benchmarks.bugs.canary_models.canary_styles import suite
from happysim import (
    Faults,
    HappysimError,
    HttpRequest,
    Node,
    check,
    durable,
    explore,
    on,
    program,
    suites,
)
from happysim.errors import ScenarioError
from happysim.model.network import causal
from happysim.notes import NoteKind
from happysim.sans_io import connect
from happysim.search.programs import exact_sleeps
from happysim.spec.suite import may_oversleep
from properties.support.sizes import sized
from tests.support.tables import slow_case

LOG, ELECTION, LOCK = "replicated_log", "leader_election", "fenced_lock"
STYLES = "nodes", "tick", "timing", "timed", "asyncio", "threads"


def texts(verdict, *kinds):
    return " ".join(note for note in verdict.notes if note.kind in kinds)


def caveats(verdict):
    return [note for note in verdict.notes if note.is_caveat]


def with_runs(member, runs):
    return check(member, by=replace(member.scenario.bounds.by, runs=runs))


# -- what clients have sent ----------------------------------------------------------------------


def test_a_search_knows_whether_a_client_has_sent_its_call():
    world = suite("consensus", servers.Paxos, "nodes")["validity[3_nodes]"].scenario.worlds[""]
    sent = world.after(next(e for e in world.choices() if str(e).startswith("invoke c1")))
    assert not world.has_called("c1", 1)
    assert sent.has_called("c1", 1)
    assert not any(sent.has_called(*each) for each in [("c1", 2), ("c2", 1), ("c9", 1), ("n1", 1)])


def test_a_value_that_is_decided_before_its_client_has_sent_it_is_invalid():
    verdict = check(suite("consensus", servers.DecidesConstant, "nodes")["validity[3_nodes]"])
    assert "which no client has proposed" in verdict.reason


@pytest.mark.slow
def test_a_log_that_says_exactly_once_must_survive_a_duplicated_request():
    def verdict(kind):
        made = suite(LOG, kind, "nodes", exactly_once=True, faults=Faults(duplicates=1))
        return with_runs(made["no_duplicates[random_faults]"], 4)

    assert verdict(servers.CommitsTwice).broken
    assert not verdict(servers.SkipsDuplicates).broken


class RepeatsOne(servers.Log):
    def submit(self, io, command):
        for _ in range(1 if self.log else 2):
            servers.Log.submit(self, io, command)


def test_a_log_that_repeats_only_some_commands_gets_a_hint():
    verdict = check(suite(LOG, RepeatsOne, "nodes").no_duplicates)
    assert not verdict.broken
    assert not caveats(verdict)
    assert "exactly_once=True" in texts(verdict, NoteKind.HINT)
    assert "no_duplicates" not in suite(LOG, RepeatsOne, "nodes", exactly_once=False).invariants


# -- leaders -------------------------------------------------------------------------------------


@pytest.mark.parametrize("style", sized(["nodes"], STYLES))
def test_a_founder_is_not_an_election(style):
    made = suite(ELECTION, servers.OnlyFounded, style, faults=Faults(partitions=1))
    member = made["single_leader_per_term[random_faults]"]
    report = explore(member.scenario, member, by=replace(member.scenario.bounds.by, runs=2))
    assert (report.evidence.counts["elections"], report.evidence.counts["founders"]) == (0, 2)
    assert [note.kind for note in report.notes if "founder" in note] == [NoteKind.HINT]


@pytest.mark.slow
@pytest.mark.parametrize("kind", [servers.OnlyFounded, servers.Founded])
def test_a_suite_is_inconclusive_if_only_its_founder_ever_leads(kind):
    verdict = check(suite(ELECTION, kind, "nodes", nodes=3).single_leader_per_term)
    assert ("only the founder led" in " ".join(verdict.doubts)) == (kind is servers.OnlyFounded)


@pytest.mark.slow
@pytest.mark.parametrize("style", sized(["nodes"], STYLES))
@pytest.mark.parametrize("kind", [servers.Resigns, servers.Log])
def test_a_hint_names_the_keyword_if_leaders_keep_changing(kind, style):
    verdict = check(suite(ELECTION, kind, style)["never_stuck[steady_state]"])
    assert not verdict.broken
    assert not caveats(verdict)
    assert ("stable=True" in texts(verdict, NoteKind.HINT)) == (kind is servers.Resigns)


def test_bad_keywords_are_errors():
    with pytest.raises(ScenarioError, match="stable='yes'; give True or False"):
        suite(ELECTION, servers.Log, "nodes", stable="yes")
    with pytest.raises(ScenarioError, match="stable=True needs leads="):
        suites.replicated_log(
            lambda name: program(name, Store()), submit="submit", committed="app.log", stable=True
        )


# -- nothing is left out in silence --------------------------------------------------------------


def test_a_quick_suite_of_threads_keeps_the_long_runs_that_a_keyword_needs():
    assert "mutual_exclusion" in suite(LOCK, servers.Lock, "threads", lease=1).invariants
    store = suite("linearizable_store", servers.Store, "threads", keys=3)
    assert "long runs" not in store.left_out


def test_an_invariant_or_a_keyword_without_a_scenario_is_named():
    def left_out(name, kind, **options):
        return suite(name, kind, "nodes", network=causal(), **options).left_out

    assert "mutual_exclusion" in left_out(LOCK, servers.Lock, lease=1)
    assert "keys=3" in left_out("linearizable_store", servers.Store, keys=3)
    assert {"leader_lasts", "no_duplicates"} <= left_out(LOG, servers.Log, stable=True).keys()
    assert "leader_lasts" in suite(ELECTION, servers.Log, "timeouts", stable=True).left_out


# -- exceptions in submit, and missing packages --------------------------------------------------


class Busy(Exception): ...


class Store:
    """n1 has the data. The others raise `error`, and so does n1 for its first `start` seconds."""

    def __init__(self, error=Busy, start=0):
        self.error, self.start, self.value, self.is_owner = error, start, None, False

    async def run(self, name="n1"):
        await asyncio.sleep(self.start)
        self.is_owner = name == "n1"
        await asyncio.Event().wait()

    def submit(self, operation):
        if not self.is_owner:
            raise self.error("not here")
        if operation.kind == "write":
            self.value = operation.value
        return self.value


def store_verdict(error, start=0, **options):
    made = suites.linearizable_store(
        lambda name, peers: program(name, Store(error, start), name),
        submit="submit",
        faults=Faults(),
        **options,
    )
    return with_runs(made["linearizable[random_faults]"], 8)


@pytest.mark.slow
def test_a_bug_in_submit_is_a_violation_once_its_server_has_answered():
    def verdict(**options):
        made = suites.linearizable_store(
            lambda name, peers: program(name, Store(None, 0), name),
            submit=lambda store, op: store.submit(op) if store.value is None else {}["lost"],
            faults=Faults(),
            nodes=1,
            **options,
        )
        return with_runs(made["linearizable[random_faults]"], 8)

    assert 'allows=["raises:KeyError"]' in verdict().reason
    accepted = verdict(allows=["raises:KeyError"])
    assert not accepted.broken
    assert not accepted.doubts


@pytest.mark.parametrize(
    ("error", "options"), [slow_case(Busy, {}), (AttributeError, {"start": 2, "nodes": 1})]
)
def test_an_exception_that_may_be_a_refusal_is_a_hint(error, options):
    verdict = store_verdict(error, **options)
    assert not caveats(verdict)
    assert f"submit= raised {error.__name__}" in texts(verdict, NoteKind.HINT)


@pytest.mark.slow
@pytest.mark.parametrize("keyword", ["unknown", "no_effect"])
def test_an_exception_that_the_user_has_named_is_not_mentioned(keyword):
    assert "KeyError" not in " ".join(store_verdict(KeyError, **{keyword: KeyError}).notes)


def test_a_missing_package_in_submit_is_an_error():
    with pytest.raises(ScenarioError, match="submit= raised ModuleNotFoundError"):
        store_verdict(ModuleNotFoundError)


async def swallows_errors():
    async def handle(reader, writer):
        try:
            writer.write(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
        except Exception:
            writer.close()

    await (await asyncio.start_server(handle, port=80)).serve_forever()


def test_an_http_request_without_h11_is_an_error(monkeypatch):
    monkeypatch.setitem(sys.modules, "h11", None)
    made = suites.linearizable_store(
        lambda name, peers: program(name, swallows_errors),
        request=lambda operation: HttpRequest("GET", "/"),
        nodes=1,
    )
    with pytest.raises(HappysimError, match=r"the package h11: .* h11"):
        check(made["linearizable[1_nodes]"])


# -- faults that the suite has chosen ------------------------------------------------------------


class Impatient:
    """Twenty short sleeps take a fifth of its deadline. It does as `late` says if they miss it."""

    leads = False

    def __init__(self, late):
        self.late = late

    async def run(self):
        deadline = time.monotonic() + 0.5
        for _ in range(20):
            await asyncio.sleep(0.005)
        is_late = time.monotonic() > deadline
        if is_late and self.late == "raises":
            raise TimeoutError
        if is_late and self.late == "ends":
            return
        self.leads = is_late or self.late == "always"
        await asyncio.Event().wait()


@pytest.mark.parametrize("late", [slow_case("raises"), "leads", slow_case("always")])
@pytest.mark.parametrize("scenario", ["3_nodes", slow_case("random_faults")])
def test_a_violation_counts_only_if_it_also_happens_with_exact_sleeps(scenario, late, monkeypatch):
    # These servers do the same in each run, so a few runs confirm or refute.
    monkeypatch.setattr(exact_sleeps, "_RUNS", 2)
    monkeypatch.setattr(exact_sleeps, "_RUNS_MIN", 2)

    def server(name, peers):
        made = Impatient("always" if name == "n1" else late)
        return program(name, made)

    made = suites.leader_election(server, leads="app.leads", term=lambda _: 1, faults=Faults())
    member = made[f"single_leader_per_term[{scenario}]"]
    assert may_oversleep(member.scenario)
    verdict = with_runs(member, 2)
    assert verdict.broken == (late == "always")
    assert "polls oversleep" not in [note.brief for note in verdict.notes]
    assert ("overslept" in texts(verdict, NoteKind.HINT)) == (late != "always")


@pytest.mark.slow
def test_a_server_that_ends_only_after_oversleeping_passes_the_first_run():
    made = suites.leader_election(
        lambda name, peers: program(name, Impatient("ends")), leads="app.leads", nodes=1
    )
    assert check(made["never_stuck[steady_state]"]).broken


@pytest.mark.slow
def test_a_suite_without_a_place_for_its_faults_has_no_caveat():
    assert not caveats(store_verdict(Busy, nodes=1))


class Decider:
    def __init__(self, name, send):
        self.decided = None
        send(name, "hello")

    def receive(self, sender, message):
        pass

    def submit(self, value):
        self.decided = self.decided or value


def test_it_is_no_caveat_that_a_suite_crashes_a_constructor():
    server = connect(Decider, receive="receive", durable=["decided"])
    made = suites.consensus(server, submit="submit", decided="impl.decided", nodes=1)
    verdict = check(made["never_stuck[transient_faults]"], max_worlds=50)
    assert not caveats(verdict)
    assert "first on_start" not in texts(verdict, NoteKind.ASSUMPTION)


@pytest.mark.slow
def test_a_founder_that_leads_from_the_start_is_no_caveat():
    member = suite(ELECTION, servers.Founded, "nodes")["never_stuck[transient_faults]"]
    assert not caveats(check(member, max_worlds=200))


class Lone(Node):
    leads: bool = False

    def on_start(self, host):
        host.set_timer("lead", 1)

    @on.timer("lead")
    def lead(self, host):
        self.leads = True


@pytest.mark.slow
def test_it_is_no_caveat_that_one_server_has_no_links_for_the_suite_to_cut():
    made = suites.leader_election(Lone, leads="leads", nodes=1)
    verdict = check(made["never_stuck[transient_faults]"])
    assert not caveats(verdict)
    assert "Faults(cuts=2) was never injected" in texts(verdict, NoteKind.INFO)


# -- every check ends ----------------------------------------------------------------------------


class Flaps(Node):
    """It steps down and is elected again forever, and never syncs."""

    term: int = durable(0)
    leads: bool = False

    def on_start(self, host):
        host.set_timer("election", seconds=(1, 2))

    @on.timer("election")
    def flap(self, host):
        self.leads = not self.leads
        self.term += self.leads
        self.on_start(host)


@pytest.mark.slow
def test_the_suite_of_a_single_server_that_flaps_ends():
    made = suites.leader_election(Flaps, leads="leads", term="term", nodes=1, stable=True)
    first = check(made["single_leader_per_term[1_nodes_first_elections]"], seconds=120)
    assert "within depth" in str(first)
    assert check(made["leader_lasts[stable_after_faults]"], seconds=120).broken
