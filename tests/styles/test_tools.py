"""The tools that take a design, a verdict or a history give the same results in both styles."""

import asyncio
from fractions import Fraction

import pytest
from hypothesis import find, settings
from hypothesis.errors import NoSuchExample

from happysim import (
    Disk,
    Faults,
    Realised,
    Simulation,
    Timing,
    Unrealisable,
    bounded,
    check,
    consistency,
    explore,
    induction,
    linearize,
    margin,
    must_break,
    prove,
    realise,
    realise_schedule,
    replay,
    replay_in_time,
    runs,
    show,
    shrink,
    shrink_in_time,
    simulate,
    simulated,
    spawn,
    unfair,
    uniform,
)
from happysim.faults import Crash, Pause, Upgrade, at, unlimited
from happysim.invariants import converges
from happysim.logs import Event, assert_log, check_log, log_mapping
from happysim.objects import Read, Register, Write
from happysim.testing import verify
from tests.styles.designs import detector, election, lease, store, tickets
from tests.styles.rows import covers, in_both_styles, warnings_of

pytestmark = in_both_styles


def over(prop, style, **arguments):
    return prop.over(prop.scenario, style=style, **arguments)


def assert_is_proved(verdict):
    assert verdict.holds
    assert not warnings_of(verdict)


# -- checks ---------------------------------------------------------------------------------------


@covers("explore")
def test_one_search_checks_several_properties(style):
    def holding(bug):
        props = [
            over(prop, style, bug=bug) for prop in (store.is_linearizable, store.agrees_at_rest)
        ]
        report = explore(props[0].scenario, *props)
        return [report[prop].holds for prop in props]

    assert holding("") == [True, True]
    assert holding("acks early") == [False, True]


@covers("verify must_break")
def test_verify_raises_unless_the_verdict_is_the_expected_one(style):
    correct = over(store.is_linearizable, style)
    broken = over(store.is_linearizable, style, bug="acks early")
    verify(correct)
    verify(must_break(broken))
    with pytest.raises(AssertionError, match="not linearizable"):
        verify(broken)
    with pytest.raises(AssertionError):
        verify(must_break(correct))


@covers("bounded")
def test_a_violation_beyond_a_bound_is_found(style):
    @bounded(within=lambda world: world["primary"].value < 2)
    def one_write(bug):
        return store.store(style, bug)

    verdict = check(store.is_linearizable.over(one_write, bug="acks early"))
    assert verdict.broken
    assert any("goes beyond `within`" in note for note in verdict.notes)
    assert_is_proved(check(store.is_linearizable.over(one_write, bug="")))


@covers("unfair")
def test_a_rule_of_fairness_names_a_timer_or_the_method_that_waits(style):
    is_freed = over(lease.is_freed, style, timing=None)
    assert_is_proved(check(is_freed))
    assert check(is_freed.assuming(unfair("expire"))).broken
    assert_is_proved(check(is_freed.assuming(unfair("let_go"))))


def test_converges_takes_the_class_of_a_request_or_its_remote_method_as_the_update(style):
    updates = Write if style == "plain" else store.CallingReplica.write
    agrees = converges(store.store, value="value", updates=updates)
    assert_is_proved(check(over(agrees, style)))
    assert "backup with 1" in check(over(agrees, style, bug="skips a copy")).reason


@covers("prove")
def test_the_solver_proves_a_property_or_finds_a_run(style):
    assert prove(over(election.one_winner, style, voters="a", quorum=1)).holds
    assert prove(over(election.one_winner, style, voters="ab", quorum=1)).broken


@covers("induction")
def test_induction_proves_only_the_correct_design(style):
    def verdict_on(bug):
        prop = over(election.winners_have_a_vote, style, bug=bug, voters="a", quorum=1)
        return check(prop, by=induction())

    assert_is_proved(verdict_on(""))
    assert verdict_on("votes twice").unknown


# -- counterexamples ------------------------------------------------------------------------------


@covers("replay shrink show")
def test_a_random_run_shrinks_to_a_shortest_one_and_replays(style):
    faults = Faults(crashes=3, crashable=["server"])
    broken = over(tickets.tokens_rise, style, bug="forgets", count=4, faults=faults)
    shrunk = shrink(check(broken, by=uniform(runs=500)))
    assert len(shrunk.schedule) == 8  # two calls of three steps each, a crash and a restart
    assert "crash server" in show(shrunk)
    assert check(broken, by=replay(shrunk.schedule)).reason == "client got token 1 twice"


@covers("shrink_in_time replay_in_time")
def test_a_simulated_run_shrinks_to_the_fault_that_it_needs(style):
    faults = [at(0.5, Pause("x"), lasting=1), at(1.5, Pause("worker"), lasting=3)]
    broken = over(detector.no_false_alarm, style, patience=1)
    shrunk = shrink_in_time(check(broken, by=simulated(until=8, faults=faults)))
    assert [str(step) for step in shrunk.schedule if "pause" in str(step)] == ["pause worker"]
    assert replay_in_time(broken.scenario, shrunk.schedule).world["detector"].has_alarmed


@covers("realise")
def test_a_counterexample_has_times_only_if_the_trust_outlasts_the_lease(style):
    def found(trust):
        return check(over(lease.one_holder, style, trust=trust, timing=None))

    timing = Timing(latency=(0, 20))
    assert isinstance(realise(found(11), timing, reorder=True), Realised)
    assert isinstance(realise(found(9), timing, reorder=True), Unrealisable)


@covers("realise_schedule")
def test_a_timed_counterexample_needs_its_drift(style):
    drifting = Timing(latency=(0, 2), drift=0.2)
    found = check(over(lease.one_holder, style, timing=drifting))
    world = lease.lease(style, timing=drifting)
    assert isinstance(realise_schedule(world, found.schedule), Realised)
    assert isinstance(realise_schedule(world, found.schedule, lease.TIMING), Unrealisable)


@covers("margin")
@pytest.mark.slow
@pytest.mark.parametrize(
    ("parameter", "safe", "value"),
    [
        ("drift", "below", Fraction(1, 19)),  # 10 * (1 - drift) = 9 * (1 + drift)
        ("timer let_go", "below", 10),
        ("timer expire", "above", 9),
    ],
)
def test_the_margins_of_a_lease(style, parameter, safe, value):
    assert margin(over(lease.one_holder, style), parameter, safe=safe).value == value


# -- simulations ----------------------------------------------------------------------------------


@covers("simulate linearize consistency")
def test_the_history_of_a_simulation_can_be_checked(style):
    def history(bug):
        return simulate(store.store(style, bug), until=5).world.history

    assert linearize(history(""), Register(0)).holds
    assert linearize(history("skips a copy"), Register(0)).broken
    assert consistency(history(""), Register(0), "sequential").holds
    assert consistency(history("skips a copy"), Register(0), "sequential").broken


@covers("spawn")
@pytest.mark.slow
def test_a_design_runs_on_sockets(style):
    kind = store.PlainReplica if style == "plain" else store.CallingReplica
    write = Write if style == "plain" else store.CallingReplica.write
    read = Read if style == "plain" else store.CallingReplica.read

    async def value_read(bug):
        async with spawn(kind("primary", bug), kind("backup", bug)) as nodes:
            await nodes.call("primary", write(1), timeout=30)
            await nodes.call("primary", write(2), timeout=30)
            return await nodes.call("backup", read(), timeout=30)

    assert asyncio.run(value_read("")) == 2
    assert asyncio.run(value_read("skips a copy")) == 1


@covers("Simulation Disk")
def test_a_disk_of_a_simulation_loses_only_what_is_not_synced(style):
    def kept(bug, seed):
        world = tickets.tickets(style, bug)
        simulation = Simulation(world, seed=seed, disks=Disk(loses_unsynced=True))
        simulation.run(5)
        restart = Crash("server").begin(simulation)
        restart()
        return len(simulation.world["server"].issued)

    assert {kept("", seed) for seed in range(30)} == {2}
    assert {kept("never syncs", seed) for seed in range(30)} == {0, 1, 2}


@covers("Upgrade")
def test_a_simulated_upgrade_needs_its_migration(style):
    def verdict_on(migrates):
        upgrade = Upgrade("server", tickets.next_version(style, migrates))
        arguments = {"migrates": migrates, "count": 5, "timeout": 0.5}
        prop = over(tickets.tokens_rise_across_versions, style, **arguments)
        return check(prop, by=simulated(until=8, faults=[at(2.5, upgrade, lasting=0.2)]))

    assert verdict_on(migrates=False).reason == "client got token 1 twice"
    verdict = verdict_on(migrates=True)
    assert not verdict.broken
    assert not warnings_of(verdict)


# -- Hypothesis and logs --------------------------------------------------------------------------


@covers("runs")
@pytest.mark.slow
def test_hypothesis_draws_a_run_with_two_winners_only_from_the_broken_design(style):
    def run_with_two_winners(bug):
        drawn = runs(election.election, style=style, bug=bug, voters="a", quorum=1)
        return find(
            drawn,
            lambda run: len(election.winners(run.world)) == 2,
            settings=settings(max_examples=100, database=None),
        )

    assert len(run_with_two_winners("votes twice").schedule) == 4
    with pytest.raises(NoSuchExample):
        run_with_two_winners("")


@covers("check_log assert_log log_mapping")
def test_a_log_of_tokens_fits_only_the_design_that_can_have_written_it(style):
    request = ("invoke", "Take") if style == "plain" else ("take",)
    answer = "answer" if style == "plain" else "take.returns"
    faults = Faults(crashes=unlimited, crashable=["server"])

    def mapping(bug):
        unlogged = (*request, "crash", "restart")

        @log_mapping(tickets.tickets, unlogged, properties=(), style=style, bug=bug, faults=faults)
        def tokens(line):
            return Event("client", answer, arguments={"result": line["token"]})

        return tokens

    rising = [{"token": 1}, {"token": 2}]
    repeated = [{"token": 1}, {"token": 1}]
    assert_log(mapping(""), rising)
    assert check_log(mapping(""), repeated).broken
    assert check_log(mapping("forgets"), repeated).holds
