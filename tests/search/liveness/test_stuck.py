"""The search for dead states: what it finds, what it must not report, and `eventual_synchrony`."""

from __future__ import annotations

import pytest

from happysim import (
    Faults,
    Node,
    PropertyError,
    Script,
    World,
    action,
    bfs,
    call,
    check,
    duplicating,
    durable,
    eventual_synchrony,
    eventually,
    eventually_always,
    every_call_is_answered,
    guided,
    leads_to,
    monitor,
    on,
    ordered,
    patient,
    portfolio,
    program,
    recovers,
    replay,
    shrink,
    sleep,
    strongly_fair,
    unfair,
    uniform,
    unordered,
)
from happysim.kernel.switch import VARIABLE
from happysim.sans_io import connect
from happysim.search.liveness import lasso_shrinkers
from happysim.search.liveness.prefix import Prefix
from happysim.search.liveness.product_space import ProductSpace
from happysim.search.liveness.stalls import Stalls
from happysim.search.liveness.walk import Walk
from happysim.spec.liveness import dead_states
from properties.support.sizes import sized
from tests.models import stalls as m
from tests.support.kernels import needs_native, one_kernel
from tests.support.tables import slow_case

pytestmark = one_kernel
TIMELY = eventual_synchrony()
# With so few states, the cycle search ends at once, and the timed runs get 10 times the work.
FEW = {"max_worlds": 500}


@pytest.fixture(autouse=True)
def _shorter_evidence(monkeypatch):
    monkeypatch.setattr(dead_states, "_LONG_WORK", sized(4000, dead_states._LONG_WORK))


def texts(verdict):
    return [str(each) for each in verdict.schedule]


def is_dead_at_first(prop):
    """Return whether the initial state of `prop` counts as dead, without any search."""
    world = prop.scenario.worlds[""]
    space = ProductSpace(prop, world.tables, None, history=True)
    return Stalls(space).replayed(Prefix(space, space.first(world))) is not None


class StillAsking:
    def __init__(self):
        self.waits = True

    def __call__(self, world, moved):
        self.waits = not world["client"].is_done
        return True

    def is_hot(self):
        return self.waits


KINDS = {
    "eventually": lambda **a: eventually(m.retries, fair=TIMELY, **a)(m.is_granted),
    "stays": lambda **a: eventually_always(m.retries, fair=TIMELY, **a)(m.is_granted),
    "leads_to": lambda **a: leads_to(
        m.retries, lambda world: world["server"].has_granted, fair=TIMELY, **a
    )(m.is_granted),
    "monitor": lambda **a: monitor(m.retries, fair=TIMELY, **a)(StillAsking),
}


@pytest.mark.slow
@pytest.mark.parametrize("kind", [*KINDS][: sized(1, None)])
def test_a_lost_grant_is_found_although_no_cycle_closes(kind):
    verdict = shrink(check(KINDS[kind](), **FEW))
    assert texts(verdict) == [
        "deliver client -> server Ask(attempt=1)",
        "drop server -> client Grant()",
    ]
    assert "evidence, not a cycle" in verdict.reason
    assert [(each.step.split("(")[0], each.effect) for each in verdict.stall.repeats] == [
        ("fire client retry", ""),
        ("deliver client -> server Ask", "changes nothing"),
    ]
    assert [(each.node, each.name, each.seconds) for each in verdict.stall.timers] == [
        ("client", "retry", (0.5, 0.5))
    ]
    assert not check(KINDS[kind](forgets=False), **FEW).broken


@pytest.mark.slow
@pytest.mark.parametrize("network", [unordered, ordered, duplicating])
def test_the_counterexample_obeys_patience_and_the_budget(network):
    prop = eventually(lambda: m.retries(network=network()), fair=patient())(m.is_granted)
    verdict = check(prop, by=guided(runs=20))
    world = prop.scenario.worlds[""]
    space = ProductSpace(prop, world.tables, None, history=False)
    assert all(map(Walk(space, space.first(world)).choose, verdict.schedule))
    assert sum(each.is_fault for each in verdict.schedule) == 1


def test_no_message_is_lost_without_a_budget():
    prop = eventually(lambda: m.retries(faults=Faults(duplicates=1)), fair=TIMELY)(m.is_granted)
    assert not check(prop, **FEW).broken


def test_a_run_that_leaves_the_constraint_is_not_evidence():
    verdict = check(
        KINDS["eventually"](), within=lambda world: world["client"].attempt < 4, by=guided(runs=20)
    )
    assert verdict.unknown


@pytest.mark.slow
@pytest.mark.parametrize(
    "by",
    [portfolio(), guided(runs=50), uniform(runs=200)],
    ids=lambda by: type(by).__name__,
)
def test_each_sampling_strategy_finds_it(by):
    assert check(KINDS["eventually"](), by=by, max_worlds=20_000).stall is not None


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["eventually", "leads_to"])
def test_the_replay_strategy_asks_whether_the_last_state_is_dead(kind):
    steps = ["deliver client -> server Ask(attempt=1)", "drop server -> client Grant()"]
    assert check(KINDS[kind](), by=replay(steps)).stall is not None
    assert check(KINDS[kind](), by=replay(steps[:1])).unknown
    assert check(KINDS[kind](forgets=False), by=replay(steps)).unknown


@pytest.mark.slow
def test_timed_runs_that_decide_little_give_a_doubt():
    bounded = check(KINDS["eventually"](), within=lambda world: world["client"].attempt < 3)
    assert any("remove within=" in each.answer for each in bounded.doubts)

    def world():
        server = m.Server("server", forgets_retries=True, has_granted=True)
        return World.of(m.Client("client"), server, m.LongLease("waiter"))

    verdict = check(eventually(world, fair=TIMELY)(m.is_done), max_worlds=2000)
    assert verdict.unknown
    assert any("too long to decide" in each for each in verdict.doubts)


def test_a_delay_that_doubles_for_ever_is_no_excuse():
    assert check(KINDS["eventually"](growth=2), **FEW).stall is not None


SLOW = [m.LongLease, m.BackOff, m.Lucky, m.CountsUp, m.CountsDown, m.CountsPeriods, m.CountsMinutes]


@pytest.mark.slow
@pytest.mark.parametrize("kind", SLOW[: sized(1, None)])
def test_slow_recovery_is_not_a_violation(kind):
    prop = eventually(m.waits, fair=TIMELY, kind=kind)(m.is_done)
    assert not is_dead_at_first(prop)
    assert is_dead_at_first(prop.over(m.waits, kind=kind, never=True))


@pytest.mark.slow
@pytest.mark.parametrize("kind", SLOW[:: sized(2, 1)])
def test_no_search_reports_slow_recovery(kind):
    prop = eventually(m.waits, fair=TIMELY, kind=kind)(m.is_done)
    assert not check(prop, max_worlds=4000).broken


@pytest.mark.parametrize(
    ("beat", "timeout", "is_dead"),
    [(None, None, False), (0.1, 0.3, False), slow_case(1.0, 0.3, True)],
)
def test_only_declared_delays_can_make_a_timeout_too_short(beat, timeout, is_dead):
    prop = eventually_always(m.detection, fair=TIMELY, beat=beat, timeout=timeout)(m.trusts)
    assert is_dead_at_first(prop) == is_dead


def test_a_lasso_with_an_early_timer_names_the_rule():
    prop = eventually_always(m.detection, fair=patient(), beat=0.1, timeout=0.3)(m.trusts)
    verdict = shrink(check(prop))
    assert verdict.cycle
    assert "fair=eventual_synchrony()" in verdict.notes[0]
    assert check(prop.over(m.detection, beat=1.0, timeout=0.3)).notes == ()


@pytest.mark.slow
@pytest.mark.parametrize("by", [portfolio(), bfs()], ids=lambda by: type(by).__name__)
def test_the_rule_dismisses_that_lasso_but_proves_nothing(by):
    rules = [TIMELY, patient()]
    prop = eventually_always(m.detection, fair=rules, beat=0.1, timeout=0.3)(m.trusts)
    assert "no dead state was found" in check(prop, by=by, **FEW).reason
    assert check(prop.over(m.detection, beat=1.0, timeout=0.3), by=by, **FEW).stall is not None


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(sized(1, 8)))
def test_a_stall_may_need_an_offset_between_timers(seed):
    verdict = check(
        eventually(m.rivals, fair=TIMELY)(m.both_win), by=portfolio(seed=seed), max_worlds=20_000
    )
    assert verdict.stall.depends_on_phase


class Replica(Node):
    is_ready: bool = False

    @action(when=lambda self: not self.is_ready)
    def load(self, host):
        self.is_ready = True


def replicas(restarts):
    return World.of(Replica("a"), Replica("b"), faults=Faults(crashes=2, restarts=restarts))


@pytest.mark.slow
def test_the_goal_must_be_reached_whichever_faults_end():
    needs_a = eventually(replicas, fair=TIMELY, restarts=2)(lambda world: world["a"].is_ready)
    assert check(needs_a).holds
    assert check(needs_a.assuming("weak")).broken
    assert shrink(check(needs_a.over(replicas, restarts=1))).cycle == 0


class Resigning(m.Client):
    @action(when=lambda self: not self.is_done)
    def give_up(self, host):
        self.is_done = True


@pytest.mark.slow
def test_an_unfair_action_is_no_way_out():
    def world():
        return World.of(
            Resigning("client"), m.Server("server", forgets_retries=True, has_granted=True)
        )

    assert not is_dead_at_first(eventually(world, fair=TIMELY)(m.is_granted))
    assert is_dead_at_first(eventually(world, fair=[TIMELY, unfair("give_up")])(m.is_granted))


@pytest.mark.slow
def test_a_run_that_starves_a_strongly_fair_timer_is_not_evidence():
    suspects = eventually(m.detection, beat=0.1, timeout=0.3)(lambda world: not m.trusts(world))
    assert is_dead_at_first(suspects)
    assert not is_dead_at_first(suspects.assuming(strongly_fair("silence")))


class Ignoring(Node):
    """Responds to every client but `ignored`."""

    ignored: str = ""

    @on(m.Ask)
    def serve(self, host, sender, ask):
        if sender != self.ignored:
            host.reply(ask.attempt)


def keeps_calling():
    for attempt in range(10**9):
        yield call("server", m.Ask(attempt))
        yield sleep(0.1)


def calls(ignored):
    clients = (Script(name, keeps_calling) for name in ("c1", "c2"))
    return World.of(Ignoring("server", ignored=ignored), *clients)


@pytest.mark.parametrize("ignored", ["", "c1", "c2"])
def test_one_client_may_starve_while_another_is_served(ignored):
    prop = every_call_is_answered(calls, fair=TIMELY, ignored=ignored)
    assert is_dead_at_first(prop) == bool(ignored)


@pytest.mark.slow
def test_a_goal_may_read_the_messages_in_flight():
    def is_quiet(world):
        return world["client"].is_done and not world.in_flight

    prop = eventually(m.retries, fair=TIMELY)(is_quiet)
    assert check(prop, **FEW).stall is not None
    assert not check(prop.over(m.retries, forgets=False), **FEW).broken


class Overflowing(m.Client):
    @on.timer("retry")
    def ask(self, host):
        assert self.attempt < 40, "too many attempts"
        super().ask(host)


def test_an_exception_in_a_timed_run_is_reported_with_its_steps():
    def world():
        server = m.Server("server", forgets_retries=True, has_granted=True)
        return World.of(Overflowing("client"), server)

    verdict = check(eventually(world, fair=TIMELY)(m.is_granted), max_worlds=50)
    assert "too many attempts" in verdict.reason
    assert texts(verdict).count("fire client retry") == 40


def test_recovers_reports_a_dead_state_and_no_other():
    prop = recovers(m.retries, calm_worlds=20)(m.is_granted)
    verdict = check(prop, **FEW)
    assert texts(verdict)[-1] == "drop server -> client Grant()"
    assert "evidence, not a cycle" in verdict.reason
    assert not check(prop.over(m.retries, forgets=False), **FEW).broken


def test_recovers_is_unknown_if_it_gives_up():
    prop = recovers(m.waits, calm_worlds=20, kind=m.CountsUp)(m.is_done)
    verdict = check(prop, max_depth=1)
    assert verdict.unknown
    assert "calm_worlds=20" in verdict.reason


@pytest.mark.slow
@needs_native
def test_a_checkpoint_survives_the_timed_runs_of_recovers(tmp_path):
    prop = recovers(m.waits, calm_worlds=20, kind=m.BackOff)(m.is_done)
    file = tmp_path / "saved"

    def interrupt(counts):
        if counts.worlds > 3:
            raise KeyboardInterrupt

    options = {"max_depth": 5, "progress": interrupt}
    assert check(prop, by=bfs(checkpoint=file, every=1e-9), **options).unknown
    assert check(prop, by=bfs(resume=file), max_depth=5).holds


@needs_native
@pytest.mark.parametrize("fair", [TIMELY, patient()], ids=str)
@pytest.mark.parametrize("network", [unordered, ordered, duplicating])
def test_both_kernels_make_the_same_runs(fair, network, monkeypatch):
    def scenario():
        return m.retries(False, network=network(), faults=Faults(drops=2, crashes=1, cuts=1))

    def result(kernel):
        monkeypatch.setenv(VARIABLE, kernel)
        rules = [fair, eventual_synchrony()]
        prop = eventually(scenario, fair=rules)(m.is_granted)
        return str(check(prop, max_worlds=sized(300, 2000)))

    assert "timed runs" in (native := result("native"))
    assert native == result("reference")


def test_programs_reject_the_rule():
    async def main(): ...

    prop = eventually(lambda: World.of(program("app", main)), fair=TIMELY)(lambda world: True)
    with pytest.raises(PropertyError, match="is for nodes"):
        check(prop)


class Coordinator(Node):
    """Announces its decision once, and ignores the votes that are sent again after that."""

    votes: frozenset[str] = frozenset()
    has_decided: bool = durable(False)

    @on(m.Ask)
    def vote(self, host, sender, ask):
        self.votes |= {sender}
        if len(self.votes) == 2 and not self.has_decided:
            self.has_decided = True
            host.sync()
            host.broadcast(m.Grant(), to=["a", "b"])


class Participant(Node):
    tries: int = 0
    knows: bool = False

    def on_start(self, host):
        self.vote(host)

    @on.timer("retry")
    def vote(self, host):
        self.tries += 1
        host.send("coordinator", m.Ask(0))
        host.set_timer("retry", seconds=1)

    @on(m.Grant)
    def learn(self, host, sender, grant):
        self.knows = True
        host.cancel_timer("retry")


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(sized(1, 8)))
def test_a_broadcast_that_a_crash_cuts_short_is_found(seed):
    nodes = Coordinator("coordinator"), Participant("a"), Participant("b")
    faults = Faults(crashes=1, partial_sends=1, crashable=("coordinator",))

    @eventually(World.of(*nodes, faults=faults), fair=eventual_synchrony())
    def all_know(world):
        return world["a"].knows and world["b"].knows

    verdict = check(all_know, by=portfolio(seed=seed, workers=1), max_worlds=3_000)
    assert any(choice.crashing for choice in verdict.schedule)


class Gambler(Node):
    """Is lost or saved by the outcome of one toss. Its idle steps make each state a new one."""

    wins: int = 0
    idled: int = 0
    fate: str = ""

    def on_start(self, host):
        host.set_timer("toss", 1.0)

    @action(when=lambda self: not self.fate and self.idled < 3)
    def idle(self, host):
        self.idled += 1

    @on.timer("toss")
    def toss(self, host):
        host.set_timer("toss", 1.0)
        self.fate = self.fate or ("saved" if host.choose(range(4)) == self.wins else "lost")


@pytest.mark.slow
@pytest.mark.parametrize("wins", range(4))
def test_states_that_seldom_recover_cost_the_shrinker_one_attempt(wins, monkeypatch):
    monkeypatch.setattr(lasso_shrinkers, "_ATTEMPTS", 2)
    fair = [TIMELY, unfair("idle")]
    prop = eventually(lambda: World.of(Gambler("g", wins=wins)), fair=fair)(
        lambda world: world["g"].fate == "saved"
    )
    loss = f"fire g toss choosing {(wins + 1) % 4}"
    verdict = check(prop, by=replay([*["act g idle"] * 3, loss]))
    assert len(verdict.schedule) == 4
    assert len(shrink(verdict).schedule) <= 1


class Idler:
    def __init__(self, name):
        self.check = lambda value: True
        self.pending = self.same_pending = []
        self.has_begun = False

    def tick(self):
        self.has_begun = True
        self.pending[:] = ["first"]


@pytest.mark.slow
def test_the_report_has_only_real_changes_of_an_adopted_object():
    server = connect(Idler, tick="tick")
    prop = eventually(lambda: World.of(server("n")), fair=TIMELY)(lambda world: False)
    stall = check(prop, by=replay([])).stall
    assert [each.field for each in stall.settled] == ["n.impl.pending", "n.impl.has_begun"]
