"""Which single runs are lassos, and the reason that each gets."""

from __future__ import annotations

from collections import Counter

import pytest

from happysim import (
    Faults,
    Node,
    World,
    action,
    by_rank,
    duplicating,
    eventual_synchrony,
    eventually,
    eventually_always,
    leads_to,
    monitor,
    on,
    patient,
    strongly_fair,
    unfair,
)
from happysim.search.liveness.hot_runs import only_suspected
from tests.models import stalls
from tests.support.kernels import one_kernel
from tests.support.liveness import Machine, Note, Sender, Sink, Ticker, never, texts, walk_of

pytestmark = one_kernel
NEVER = "liveness violated: the goal is never reached"
STOPS = "the run can stop here, because no message, timer or action is left that has to happen"
RING = ((0, 1), (1, 2), (2, 1))


def machine(edges=RING, **options):
    return World.of(Machine("m", edges), **options)


def moves(*states):
    return [f"act m go({state})" for state in states]


def is_lasso(edges, states, cycle, kind, is_strong):
    """Decide by the definitions whether the goal `at == 0` or `at == 3` fails on this run."""
    loop = states[len(states) - 1 - cycle :]
    enabled = [{end for start, end in edges if start == at} for at in loop]
    owed = set.union(*enabled) if is_strong else set.intersection(*enabled)
    if loop[0] != loop[-1] or not owed <= {*loop[1:]}:
        return False
    if kind == "stays":
        return any(at != 3 for at in loop)
    if kind == "eventually":
        return 3 not in states
    stem = states[: len(states) - cycle]
    return any(at == 2 and 3 not in states[index:] for index, at in enumerate(stem))


@pytest.mark.parametrize("fair", ["weak", "strong"])
@pytest.mark.parametrize("kind", ["eventually", "leads_to", "stays"])
def test_a_run_is_a_lasso_exactly_if_the_definitions_say_so(kind, fair):
    edges = ((0, 1), (0, 2), (1, 0), (1, 2), (2, 1), (2, 3), (2, 4), (3, 0), (3, 5), (5, 3))
    world = machine(edges)
    declare = {
        "eventually": eventually(world, fair=fair),
        "leads_to": leads_to(world, lambda world: world["m"].at == 2, fair=fair),
        "stays": eventually_always(world, fair=fair),
    }[kind]
    prop, results, paths = declare(lambda world: world["m"].at == 3), Counter(), [[0]]
    for states in paths:
        walk = walk_of(prop, *moves(*states[1:]))
        for cycle in range(len(states)):
            expected = is_lasso(edges, states, cycle, kind, fair == "strong")
            assert (walk.lasso(cycle) is not None) == expected, (states, cycle)
            results[expected] += 1
        if len(states) < 6:
            paths += [[*states, end] for start, end in edges if start == states[-1]]
    assert min(results[True], results[False]) > 3


def at(state, message=False):
    return lambda world: world["m"].at == state or message


class Hot:
    def __call__(self, world, name):
        return True

    def is_hot(self):
        return True


REASONS = {
    "cycle": (
        lambda: never(machine()),
        moves(1, 2, 1),
        2,
        f"{NEVER}; steps 2 to 3 can repeat for ever",
    ),
    "end": (lambda: never(machine(((0, 1),))), moves(1), 0, f"{NEVER}; {STOPS}"),
    "trigger": (
        lambda: leads_to(machine(), at(1))(at(0, "away")),
        moves(1, 2, 1),
        2,
        "away, from step 1 on; steps 2 to 3 can repeat for ever",
    ),
    "stays": (
        lambda: eventually_always(machine())(at(1)),
        moves(1, 2, 1),
        2,
        "it does not stay true: false after step 2, in every round; "
        "steps 2 to 3 can repeat for ever",
    ),
    "stays and ends": (
        lambda: eventually_always(machine(()))(at(1)),
        [],
        0,
        f"it does not stay true; {STOPS}",
    ),
    "monitor": (lambda: monitor(machine(()))(Hot), [], 0, f"hot; {STOPS}"),
    "asked again by a fault": (
        lambda: eventually(machine(faults=Faults(crashes=1)))(lambda world: world["m"].is_up),
        ["crash m"],
        0,
        f"{NEVER}, from step 1 on; {STOPS}; "
        "no restart has to happen, unless fair=weakly_fair('restart')",
    ),
    "view": (
        lambda: never(World.of(Ticker("a")), view=by_rank("ticks")),
        ["fire a tick"] * 3,
        1,
        f"{NEVER}; step 3 can repeat for ever, modulo the view (checked for 32 more rounds)",
    ),
    "reset": (
        lambda: never(stalls.detection()),
        ["fire pulse beat", "deliver pulse -> detector Beat(number=0)"],
        2,
        f"{NEVER}; steps 1 to 2 can repeat for ever; step 2 resets the timer `silence` of "
        "detector, so it need not fire, unless fair=strongly_fair('silence')",
    ),
}


@pytest.mark.parametrize("case", REASONS)
def test_a_lasso_says_what_is_missed_and_why_it_is_fair(case):
    make, steps, cycle, reason = REASONS[case]
    lasso = walk_of(make(), *steps).lasso(cycle)
    assert (texts(lasso.schedule), lasso.reason, lasso.cycle) == (steps, reason, cycle)


class Retrying(Node):
    def on_start(self, host):
        host.set_timer("retry")

    @on.timer("retry")
    def retry(self, host):
        host.send("sink", Note())
        host.set_timer("retry")


@pytest.mark.parametrize(
    ("declare", "ending"),
    [
        (never, "while messages pile up"),
        (lambda world: monitor(world)(Hot), "while messages pile up (checked for 32 more rounds)"),
        (lambda world: eventually(world)(lambda world: len(world.in_flight) > 99), None),
    ],
)
def test_a_pile_of_messages_closes_a_cycle_unless_the_goal_reads_it(declare, ending):
    world = World.of(Retrying("a"), Sink("sink"), faults=Faults(crashes=1, restarts=0))
    lasso = walk_of(declare(world), "crash sink", "fire a retry", "fire a retry").lasso(1)
    assert (lasso and lasso.reason.partition("can repeat for ever, ")[2]) == ending


def test_under_eventual_synchrony_a_cycle_may_have_no_timer():
    fair = eventual_synchrony()
    assert walk_of(never(machine(), fair=fair), *moves(1, 2, 1)).lasso(2)
    steps = "fire pulse beat", "deliver pulse -> detector Beat(number=0)"
    walk = walk_of(never(stalls.detection(), fair=fair), *steps)
    assert (walk.lasso(2), walk.needs_timing(2), walk.needs_timing(1)) == (None, True, False)


def test_a_step_without_effect_explains_why_a_cycle_is_not_fair():
    class Tosser(Node):
        is_done: bool = False

        @action
        def toss(self, host):
            self.is_done = host.choose([False, True])

    step = "act n toss choosing False"
    walk = walk_of(never(World.of(Tosser("n"))), step)
    assert (walk.lasso(1), str(walk.stuttering_step(1))) == (None, step)
    assert walk_of(never(machine()), *moves(1, 2, 1)).stuttering_step(2) is None


def test_following_a_schedule_skips_disabled_steps_and_ends_at_the_first_lasso():
    lasso = walk_of(never(machine())).along(moves(2, 1, 0, 2, 1, 2, 1))
    assert (texts(lasso.schedule), lasso.cycle) == (moves(1, 2, 1), 2)
    assert walk_of(never(machine())).along(moves(1, 2)) is None
    assert walk_of(never(machine(()))).along(moves(1)).cycle == 0


def test_a_step_that_must_wait_or_leaves_the_bound_is_not_taken():
    world = World.of(Ticker("t"), Sender("a", (1,)), Sink("sink"))
    walk = walk_of(never(world, fair=patient()), within=lambda world: world["t"].ticks < 2)
    steps = "fire t tick", "deliver a -> sink Note(number=1)", "fire t tick", "fire t tick"
    assert [*map(walk.choose, steps)] == [False, True, True, False]
    assert len(walk.taken) == 2


def ticking(declare, goal, **options):
    return walk_of(declare(World.of(Ticker("a")), **options)(goal), "fire a tick")


def test_a_run_that_stays_hot_is_returned_without_its_further_steps():
    walk = ticking(eventually, lambda world: world["a"].ticks == 7 or f"at {world['a'].ticks}")
    lasso = walk.continue_fairly(5)
    assert (texts(lasso.schedule), lasso.cycle, lasso.hot) == (["fire a tick"], 0, 5)
    assert lasso.reason == "at 1; still violated after 5 more fair steps, but no cycle proves it"
    assert len(walk.taken) == 6


@pytest.mark.parametrize("steps", [6, 7])
def test_a_run_that_reaches_its_goal_is_not_returned(steps):
    assert ticking(eventually, lambda world: world["a"].ticks == 7).continue_fairly(steps) is None


def test_under_eventual_synchrony_a_long_wait_is_no_evidence():
    walk = ticking(eventually, lambda world: False, fair=eventual_synchrony())
    assert walk.continue_fairly(5) is None


@pytest.mark.parametrize(("bad", "taken"), [(5, None), (6, 6), (9, 9), (11, 11), (12, None)])
def test_convergence_gets_as_many_steps_again_in_which_to_fail(bad, taken):
    walk = ticking(eventually_always, lambda world: world["a"].ticks != bad)
    assert (walk.continue_fairly(5) and len(walk.taken)) == taken


def test_a_run_that_keeps_returning_to_a_good_state_is_given_up():
    walk = walk_of(eventually_always(machine())(lambda world: world["m"].at != 0))
    assert walk.continue_fairly(100) is None
    # It is in the state 1 for the fifth time.
    assert len(walk.taken) == 9


def test_a_fair_continuation_closes_a_cycle_and_takes_no_unfair_step():
    world = machine((*RING, (1, 3), (2, 3)))
    lasso = walk_of(eventually(world, fair=unfair("go"))(at(3))).continue_fairly(9)
    assert (lasso.schedule, lasso.cycle, lasso.hot) == ((), 0, 0)
    lasso = walk_of(never(machine())).continue_fairly(9)
    assert (texts(lasso.schedule), lasso.cycle, lasso.hot) == (moves(1, 2, 1), 2, 0)


class Echo(Node):
    def on_start(self, host):
        host.send(self.name, Note())

    @on(Note)
    def echo(self, host, sender, note):
        host.send(self.name, Note(note.number + 1))


def test_a_fair_continuation_prefers_messages_but_starves_no_timer():
    walk = walk_of(never(World.of(Echo("e"), Ticker("t")), fair=strongly_fair("tick")))
    walk.continue_fairly(49)
    fired = [step for step, choice in enumerate(walk.schedule) if choice.kind == "fire"]
    assert {16, 32, 48} <= {*fired} <= {0, 16, 32, 48}


@pytest.mark.parametrize(("limit", "is_suspected"), [(100, True), (-1, False)])
def test_a_hot_run_that_approaches_a_limit_is_only_suspected(limit, is_suspected):
    class Limited(Ticker):
        def tick(self, host):
            super().tick(host)
            assert self.ticks != limit

    walk = walk_of(eventually(World.of(Limited("a")))(lambda world: "late"), "fire a tick")
    lasso = walk.continue_fairly(9)
    suspicion = only_suspected(walk, lasso)
    assert (suspicion is not None) == is_suspected
    if is_suspected:
        assert suspicion[1:] == ("late", 9, (), lasso.schedule)
        assert "towards the limit in test_walk.py, line" in suspicion.why
        assert only_suspected(walk, lasso._replace(hot=0)) is None
        assert only_suspected(walk, None) is None


class SelfSender(Node):
    @action
    def ask(self, host):
        host.send(self.name, Note(host.choose([1, 2])))

    @action
    def tell(self, host):
        host.send("sink", Note(3))

    @on(Note)
    def hear(self, host, sender, note):
        host.send(self.name, Note(host.choose([4, 5])))


def test_on_a_duplicating_network_a_delivery_is_owed_once_for_each_send():
    world = World.of(SelfSender("a"), Sink("sink"), network=duplicating())
    walk = walk_of(never(world))
    for step, owed in [
        ("act a ask choosing 2", [2]),
        ("act a tell", [2, 3]),
        ("deliver a -> sink Note(number=3)", [2]),
        ("deliver a -> a Note(number=2) choosing 5", [5]),
        ("act a ask choosing 1", [1, 5]),
        ("act a ask choosing 2", [1, 2, 5]),
        ("act a tell", [1, 2, 3, 5]),
    ]:
        assert walk.choose(step)
        fresh = [world.tables.envelopes.values[number].text for number in walk.states[-1].fresh]
        assert sorted(fresh) == [f"Note(number={number})" for number in owed], step
