"""Which runs are fair. In most of these cases a simpler search would report `Holds`."""

from __future__ import annotations

from typing import Any

import pytest

from happysim import (
    Faults,
    Host,
    Network,
    Node,
    Property,
    PropertyError,
    Script,
    Verdict,
    World,
    action,
    always,
    bfs,
    by_rank,
    call,
    check,
    dfs,
    duplicating,
    eventually,
    every_call_is_answered,
    explore,
    leads_to,
    lossy_network,
    message,
    on,
    ordered,
    patient,
    pct,
    recovers,
    shrink,
    simulate,
    simulated,
    strongly_fair,
    unfair,
    uniform,
    unordered,
    weakly_fair,
)
from happysim.errors import ScenarioError
from properties.support.sizes import sized
from tests.models import livelocks
from tests.models.broken import livelocks as broken


@message
class Ping:
    number: int = 0


class Pinger(Node):
    repeats: bool = False

    def on_start(self, host: Host) -> None:
        self.ping(host)

    @on.timer("again")
    def ping(self, host: Host) -> None:
        host.send("b", Ping())
        if self.repeats:
            host.set_timer("again")


class Hearer(Node):
    wants: int = 1
    is_ready: bool = True

    @action(when=lambda self: not self.is_ready)
    def wake(self, host: Host) -> None:
        self.is_ready = True

    @on(Ping)
    def hear(self, host: Host, sender: str, _: Ping) -> None:
        if self.is_ready and self.wants:
            self.wants -= 1
            if host.operation is not None:
                host.respond("heard")


AWAKE = ["unused:Hearer.wake"]


def heard(repeats: bool = False, wants: int = 1, is_ready: bool = True, **world: Any) -> Property:
    made = World.of(Pinger("a", repeats), Hearer("b", wants, is_ready), allows=AWAKE, **world)
    return eventually(made)(lambda world: not world["b"].wants)


class Blinker(Node):
    """May finish while its light is on."""

    is_on: bool = False
    is_done: bool = False

    @action()
    def blink(self, host: Host) -> None:
        self.is_on = not self.is_on

    @action(when=lambda self: self.is_on)
    def finish(self, host: Host) -> None:
        self.is_done = True


def done(*nodes: Node, **how: Any) -> Property:
    return eventually(World.of(*nodes), **how)(lambda world: world["n"].is_done)


@pytest.mark.parametrize(
    ("fair", "holds"),
    [
        ("weak", False),
        ("strong", True),
        (strongly_fair("finish"), True),
        (strongly_fair("n finish"), True),
        (strongly_fair("n"), True),
        (strongly_fair("act"), True),
        (strongly_fair("other", "blink", "other finish"), False),
        (["strong", weakly_fair("finish")], False),
        (["strong", unfair("n blink")], False),
    ],
)
def test_an_intermittently_enabled_step_needs_strong_fairness(fair: Any, holds: bool) -> None:
    verdict = check(done(Blinker("n"), Blinker("other"), fair=fair))
    assert (verdict.holds, verdict.broken) == (holds, not holds)


@pytest.mark.parametrize("counts", [False, True])
def test_fairness_forces_no_draw_but_an_outcome_without_effect_does_not_take_the_action(
    counts: bool,
) -> None:
    class Tosser(Node):
        is_done: bool = False
        is_odd: bool = False

        @action()
        def toss(self, host: Host) -> None:
            self.is_done = host.choose([False, True])
            self.is_odd ^= counts

    verdict = check(done(Tosser("n"), fair="strong"))
    assert (verdict.broken, verdict.holds) == (counts, not counts)


@pytest.mark.parametrize("network", [unordered(), ordered(), duplicating()])
def test_a_message_that_came_too_early_is_gone(network: Any) -> None:
    assert check(heard(network=network)).holds
    verdict = shrink(check(heard(is_ready=False, network=network)))
    assert [*map(str, verdict.schedule)] == ["deliver a -> b Ping(number=0)", "act b wake"]
    assert verdict.cycle == 0


def test_a_duplicating_network_must_deliver_each_send_once_but_no_copy() -> None:
    assert check(heard(wants=2, network=duplicating())).broken
    assert check(heard(wants=2, network=duplicating(), repeats=True)).holds

    class Talker(Hearer, Pinger): ...

    alone = World.of(Talker("b", repeats=True, wants=2), network=duplicating())
    assert check(heard().over(alone)).holds


def test_a_link_may_lose_every_copy_unless_it_is_strongly_fair() -> None:
    assert check(livelocks.all_is_acknowledged).holds
    assert check(livelocks.all_is_acknowledged.assuming("weak")).broken


def test_loss_that_only_links_declare_is_named() -> None:
    verdict = check(heard(network=Network("lossy", default=lossy_network(0.1))))
    assert "assuming that no link loses a message" in verdict.notes


def test_a_partition_must_heal_only_if_that_is_declared() -> None:
    prop = heard(faults=Faults(partitions=1), network=unordered(loses=False))
    assert "unless fair=weakly_fair('heal')" in check(prop.assuming("strong")).reason
    assert check(prop.assuming(weakly_fair("heal"))).holds


def test_progress_that_a_fault_undoes_must_be_made_again() -> None:
    how: Any = {"faults": Faults(crashes=1, crashable=("b",))}
    fair = weakly_fair("restart"), patient()
    verdict = check(heard(**how).assuming(*fair))
    assert [each.kind for each in verdict.schedule] == ["deliver", "crash", "restart"]
    assert check(heard(repeats=True, **how).assuming(*fair), within=livelocks.two_a_link).holds


@pytest.mark.slow
@pytest.mark.parametrize(
    "by",
    [None, bfs(), bfs(reduce=True), bfs("fingerprint without traces"), dfs(), uniform(1), pct(1)],
)
def test_neither_symmetry_nor_a_policy_hides_starvation(by: Any) -> None:
    def workers() -> World:
        nodes = livelocks.Lock("lock", False), livelocks.Worker("w1"), livelocks.Worker("w2")
        return World.of(*nodes, network=ordered(), symmetric=("w1", "w2"))

    assert check(broken.overtaken.over(workers), by=by).cycle


class Waiter(Node):
    """Is done when its timer fires; each message may be sent back."""

    echoes: bool = False
    is_done: bool = False

    def on_start(self, host: Host) -> None:
        host.set_timer("quiet")

    @on(Ping)
    def hear(self, host: Host, sender: str, ping: Ping) -> None:
        if self.echoes:
            host.send(self.name, ping)

    @on.timer("quiet")
    def finish(self, host: Host) -> None:
        self.is_done = True


def waited(repeats: bool, echoes: bool, *fair: Any) -> Verdict:
    world = World.of(Pinger("a", repeats), Waiter("b", echoes))
    return check(eventually(world, fair=fair)(lambda world: world["b"].is_done))


def test_a_patient_timer_fires_between_messages_but_not_if_they_never_cease() -> None:
    assert waited(True, False, patient()).holds
    assert "`fire b quiet` is patient, and messages never" in waited(False, True, patient()).reason


def test_timers_that_await_their_own_answers_can_still_expire_together() -> None:
    assert check(broken.split_vote).broken
    assert check(broken.split_vote.assuming(patient("stand"))).holds


class Climber(Node):
    """Counts forever. It may finish while below `may_below`, and must finish at `must_at`."""

    may_below: int = 0
    must_at: int = -1
    count: int = 0
    is_done: bool = False

    @action()
    def climb(self, host: Host) -> None:
        self.count += 1
        self.is_done |= self.count == self.must_at

    @action(when=lambda self: self.count < self.may_below)
    def finish(self, host: Host) -> None:
        self.is_done = True


@pytest.mark.parametrize("bound", [{"max_depth": 4}, {"within": lambda w: w["n"].count < 4}])
def test_the_edge_of_a_bound_is_not_terminal_and_the_verdict_names_the_step_that_leaves_it(
    bound: Any,
) -> None:
    verdict = check(done(Climber("n", may_below=2)), **bound)
    assert not verdict.exhaustive
    assert "no fair cycle lies inside the bound; runs that leave it were not" in str(verdict)
    assert "Unknown (every run leaves" in str(check(done(Climber("n")), **bound))


@pytest.mark.parametrize("budget", [{"max_worlds": 50}, {"seconds": 0.01}, {"memory_mib": 1}])
def test_a_budget_ends_in_unknown(budget: Any) -> None:
    assert "ran out" in check(done(Climber("n", may_below=2)), **budget).reason


def test_ctrl_c_never_gives_a_pass() -> None:
    def interrupt(_: object) -> None:
        raise KeyboardInterrupt

    both = heard(), heard()
    report = explore(both[0].scenario, *both, progress=interrupt)
    assert report.stopped == "interrupt"
    assert all(report[each].unknown for each in both)


def test_a_cycle_is_found_in_an_infinite_state_space() -> None:
    assert check(done(Blinker("n"), Climber("c"), fair=unfair("climb")), by=bfs()).cycle == 2


def test_the_default_finds_cycles_beyond_the_graph_by_random_runs() -> None:
    class Tiring(Node):
        draws: tuple[int, ...] = ()
        is_done: bool = False

        @action(when=lambda self: len(self.draws) < 6)
        def draw(self, host: Host) -> None:
            self.draws += (host.choose([0, 1]),)

    prop = done(Tiring("n"), Tiring("m"), Tiring("o"))
    assert check(prop, by=bfs(), max_worlds=5000).unknown
    assert len(check(prop, max_worlds=5000).schedule) == 3 * 6


def test_a_view_closes_a_cycle_of_growing_counters() -> None:
    assert "modulo the view" in check(done(Climber("n"), view=by_rank("count"))).reason


@pytest.mark.parametrize("node", [Climber("n", must_at=9), Climber("n", may_below=99)])
def test_a_view_that_hides_relevant_state_gives_no_verdict(node: Node) -> None:
    verdict = check(done(node, view=lambda world: []))
    assert verdict.unknown
    assert "not a sound abstraction" in verdict.reason


@pytest.mark.slow
def test_known_limit_a_view_is_validated_on_some_states_only() -> None:
    verdict = check(done(Climber("n", may_below=10**6), view=by_rank("count")))
    assert "assuming the view is a sound abstraction" in str(verdict)


@pytest.mark.slow
def test_under_a_view_newer_messages_do_not_pay_for_an_old_one() -> None:
    class Juggler(Node):
        is_done: bool = False

        def on_start(self, host: Host) -> None:
            host.send("n", Ping(0))
            host.send("n", Ping(1))

        @on(Ping)
        def catch(self, host: Host, sender: str, ping: Ping) -> None:
            self.is_done = not ping.number
            host.send("n", Ping(ping.number + 1))

    prop = done(Juggler("n"), view=by_rank("number"))
    assert check(prop).holds
    assert not check(prop.assuming("strong")).broken


def test_a_run_that_stays_hot_is_reported_by_random_runs_and_said_to_be_unproved() -> None:
    verdict = shrink(check(done(Climber("n")), by=uniform(1, runs=1, steps=5)))
    assert (verdict.schedule, verdict.hot) == ((), 1000)
    assert "no cycle proves" in verdict.reason
    assert check(done(Climber("n", must_at=50)), by=uniform(1, runs=sized(2, 8), steps=5)).unknown


@pytest.mark.slow
def test_a_property_that_never_has_to_wait_is_vacuous() -> None:
    assert "true from the start" in check(heard(wants=0)).notes[0]
    never = leads_to(livelocks.workers, when=lambda world: False)(lambda world: False)
    assert "never had anything to wait for" in check(never).notes[0]


def calls(wants: int, timeout: float | None = None) -> World:
    def client() -> Any:
        yield call("b", Ping(1), timeout=timeout)
        yield call("b", Ping(2), timeout=timeout)

    return World.of(Hearer("b", wants), Script("c", client), allows=AWAKE)


def test_every_call_is_answered_and_giving_up_does_not_count() -> None:
    assert check(every_call_is_answered(calls, wants=2)).holds
    forgotten = every_call_is_answered(calls, wants=1)
    for verdict in shrink(check(forgotten)), check(forgotten, by=simulated(until=1.0)):
        assert "c waits for an answer to Ping(number=2)" in verdict.reason
    hasty = every_call_is_answered(calls, wants=2, timeout=1)
    assert "c gave up" in check(hasty).reason
    assert check(hasty.assuming(patient("timeout"))).holds
    assert check(every_call_is_answered(calls, may_give_up=True, wants=1, timeout=1)).holds


@pytest.mark.slow
def test_recovers_tolerates_bad_luck_but_not_permanent_loss() -> None:
    for prop, holds in ((broken.backing_off_in_step, True), (broken.answer_lost, False)):
        verdict = check(recovers(prop.scenario, calm_worlds=50)(prop.function))
        assert (verdict.holds, verdict.broken) == (holds, not holds)
    cut = heard(faults=Faults(partitions=1), network=unordered(loses=False))
    assert check(recovers(cut.scenario)(cut.function)).holds
    answered = every_call_is_answered(calls).function
    assert [check(recovers(calls, wants=n)(answered)).holds for n in (1, 2)] == [False, True]


@pytest.mark.parametrize("by", [bfs(), uniform(1)])
def test_a_handler_that_raises_is_the_verdict(by: Any) -> None:
    class Clumsy(Blinker):
        def finish(self, host: Host) -> None:
            raise ValueError("dropped it")

    assert "dropped it" in check(done(Clumsy("n"), fair="strong"), by=by).reason


def test_other_properties_keep_their_counts() -> None:
    safe = always(livelocks.transactions)(lambda world: True)
    alone, both = explore(safe.scenario, safe), explore(safe.scenario, livelocks.one_commits, safe)
    assert (both.worlds, both.steps) == (alone.worlds, alone.steps)
    assert [each.holds for each in both.verdicts.values()] == [True] * 3


def test_a_scenario_keeps_its_own_parameters_fair_and_view() -> None:
    prop = eventually(lambda fair, view: World.of(Blinker("n")), fair=True, view=3)(bool)
    assert prop.scenario.arguments == (("fair", True), ("view", 3))


@pytest.mark.parametrize(
    ("how", "said"),
    [
        ({"fair": "very"}, "write 'weak', 'strong', or a list"),
        ({"fair": unfair("blnk")}, "no timer, action, .* 'blnk'; the nearest is 'blink'"),
        ({"fair": patient("blink")}, "has no timer 'blink'"),
        ({"view": "count"}, "give a function of a world"),
        ({"view": lambda world: 1 / 0}, "view of .* raised ZeroDivisionError"),
    ],
)
def test_bad_input_gets_an_error_with_the_remedy(how: Any, said: str) -> None:
    with pytest.raises((PropertyError, ScenarioError), match=said):
        check(done(Blinker("n"), **how))


@pytest.mark.parametrize("prop", [broken.overtaken, broken.token_lost_for_good])
def test_search_only_properties_are_rejected_in_a_simulation(prop: Property) -> None:
    with pytest.raises(PropertyError, match="a search"):
        check(prop, by=simulated(until=1.0))
    with pytest.raises(PropertyError, match="a search"):
        simulate(prop.scenario.worlds[""], prop, until=0.01)


class Stumbler(Node):
    count: int = 0

    @action()
    def climb(self, host: Host) -> None:
        self.count += 1
        assert self.count < 3


def test_a_handler_that_raises_while_a_run_goes_on_fairly_is_reported() -> None:
    prop = eventually(World.of(Stumbler("a")))(lambda world: False)
    report = explore(prop.scenario, prop, by=uniform(1, runs=1, steps=1))
    assert [len(each.schedule) for each in report.verdicts.values() if each.broken] == [3]
