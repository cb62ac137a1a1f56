"""Vacuous passes: goals that need no step, absent classes, idle handlers and unused methods."""

from __future__ import annotations

import pytest

from happysim import (
    Crash,
    Faults,
    Node,
    Script,
    World,
    action,
    always,
    at,
    bfs,
    call,
    dfs,
    eventually,
    explore,
    guided,
    leads_to,
    linearizable,
    message,
    monitor,
    on,
    reachable,
    recovers,
    simulated,
    uniform,
)
from happysim.objects import Read, Register
from tests.support.tables import slow_case

SAMPLE, SIMULATION = uniform(1, runs=5), simulated(runs=2, until=5, workers=1)
STRATEGIES = [None, bfs(), dfs(), SAMPLE, guided(runs=5, workers=1), SIMULATION]


class Counter(Node):
    limit: int = 2
    n: int = 0

    @action(when=lambda self: self.n < self.limit)
    def count(self, host):
        self.n += 1


class Other(Node):
    n: int = 0


def counter(kind=Counter, **faults):
    return World.of(kind("a"), faults=Faults(**faults))


@always(counter)
def _small(world):
    return world["a"].n <= 2


def briefs(prop, **options):
    return [note.brief for note in explore(prop.scenario, prop, **options).warnings]


@pytest.mark.parametrize("by", STRATEGIES)
def test_an_ordinary_model_has_no_warning(by):
    assert briefs(_small, by=by) == []
    assert briefs(reachable(counter)(lambda world: world["a"].n == 2), by=by) == []
    assert briefs(eventually(counter)(lambda world: world["a"].n == 2), by=by) == []


# -- goals and triggers --------------------------------------------------------------------------


@pytest.mark.parametrize("by", STRATEGIES)
def test_a_goal_that_is_true_from_the_start(by):
    def goal(world):
        return world["a"].n >= 0

    assert briefs(reachable(counter)(goal), by=by) == ["true from the start"]
    lack = "its goal was never false" if by is SIMULATION else "true from the start"
    assert briefs(eventually(counter)(goal), by=by) == [lack]


def test_a_simulation_checks_a_goal_that_is_true_at_first_and_again_at_the_end():
    assert briefs(eventually(counter)(lambda world: world["a"].n != 1), by=SIMULATION) == []


def test_a_goal_of_a_simulation_need_not_make_sense_at_the_start():
    assert briefs(eventually(counter)(lambda world: 2 / world["a"].n == 1), by=SIMULATION) == []


def test_a_goal_that_only_some_initial_states_satisfy_is_not_vacuous():
    def two():
        return {"low": World.of(Counter("a")), "high": World.of(Counter("a", n=2))}

    assert briefs(reachable(two)(lambda world: world["a"].n == 2)) == []


def test_recovering_to_a_goal_that_is_never_left():
    assert briefs(recovers(counter)(lambda world: world["a"].n >= 0)) == [
        "its goal was never false"
    ]
    assert briefs(recovers(counter)(lambda world: world["a"].n != 1)) == []


@pytest.mark.parametrize(("by", "scope"), [(None, ""), (SAMPLE, " in 5 runs")])
@pytest.mark.parametrize(
    ("trigger", "goal", "lack"),
    [(7, 2, "it never had anything to wait for"), (1, 0, "its goal was never false"), (1, 2, "")],
)
def test_leads_to_needs_a_trigger_and_something_to_wait_for(by, scope, trigger, goal, lack):
    @leads_to(counter, when=lambda world: world["a"].n == trigger)
    def ends(world):
        return world["a"].n >= goal

    wanted = (f"ends is vacuous: {lack}{scope}",) if lack else ()
    assert explore(counter, ends, by=by).warnings == wanted


# -- what a property reads -----------------------------------------------------------------------


def _total(world):
    return sum(each.n for each in world.nodes(Other))


@pytest.mark.parametrize("by", STRATEGIES)
def test_a_class_that_no_node_has(by):
    prop = always(counter)(lambda world: _total(world) <= world["a"].n)
    assert briefs(prop, by=by) == ["world.nodes(Other) is always empty"]


def test_a_class_may_be_absent_beside_an_alternative():
    def either(world):
        return all(each.n <= 2 for each in (*world.nodes(Other), *world.nodes(Counter)))

    def if_present(world):
        if others := world.nodes(Other):
            return others[0].n == 0
        return world["a"].n <= 2

    assert briefs(always(counter)(either)) == briefs(always(counter)(if_present)) == []


def test_a_class_is_present_if_a_node_can_be_upgraded_to_it():
    def upgrading():
        return World.of(Counter("a"), faults=Faults(crashes=1, upgrades=(("a", Other),)))

    assert briefs(always(upgrading)(lambda world: _total(world) == 0)) == []


def test_a_property_that_reads_no_field():
    def of_others(world):
        return all(each.n == 0 for each in world.nodes() if isinstance(each, Other))

    (brief,) = briefs(always(counter)(of_others))
    assert brief.startswith("it reads no field")
    assert briefs(always(counter)(lambda world: world["a"].name == "a")) == []


def test_a_scenario_that_ignores_its_argument():
    def sized(size):
        return counter()

    assert briefs(_small.over(sized, size=3)) == ["sized never uses its argument size"]


# -- handlers ------------------------------------------------------------------------------------


class Resetting(Counter):
    @action(when=lambda self: self.n == 3)
    def reset(self, host):
        self.limit = 0


@pytest.mark.parametrize("by", STRATEGIES)
def test_an_action_that_is_never_enabled(by):
    is_sample = by in STRATEGIES[3:]
    wanted = [] if is_sample else ["the action Resetting.reset was never enabled"]
    assert briefs(_small.over(counter, kind=Resetting), by=by) == wanted


@pytest.mark.parametrize("by", STRATEGIES)
def test_an_action_may_be_enabled_on_one_node_only(by):
    def mixed():
        return World.of(Resetting("a"), Resetting("b", limit=3))

    assert briefs(_small.over(mixed), by=by) == []


def test_a_search_that_ends_early_does_not_call_an_action_dead():
    def late():
        return World.of(Counter("a"), Resetting("b", limit=3))

    assert briefs(_small.over(late), max_depth=2) == briefs(_small.over(late), max_worlds=2) == []
    assert briefs(eventually(late)(lambda world: world["a"].n + world["b"].n > 0)) == []
    assert briefs(reachable(late)(lambda world: world["b"].n == 1)) == []


@pytest.mark.slow
def test_a_resumed_search_knows_which_actions_ran_before(tmp_path, kernel):
    if kernel != "native":
        pytest.skip("only the native kernel has checkpoints")

    def interrupt(counts):
        if counts.worlds > 3:
            raise KeyboardInterrupt

    class Early(Counter):
        limit: int = 3000

        @action(when=lambda self: self.n == 0)
        def begin(self, host):
            self.n = 1

    prop = always(counter, kind=Early)(lambda world: world["a"].n >= 0)
    saved = str(tmp_path / "search")
    assert not explore(prop.scenario, prop, by=bfs(checkpoint=saved), progress=interrupt).complete
    assert briefs(prop, by=bfs(resume=saved)) == []


def test_an_action_may_be_switched_off():
    class Steady(Resetting):
        @action(when=lambda self: False)
        def reset(self, host): ...

    class Stub(Counter):
        @action(when=lambda self: False)
        def later(self, host): ...

    assert briefs(_small.over(counter, kind=Steady)) == []
    assert briefs(_small.over(counter, kind=Stub)) == []


@message
class Ping: ...


def test_a_timer_that_is_never_set_and_a_node_that_hears_nothing():
    class Timed(Counter):
        @on.timer("retry")
        def retry(self, host): ...

        @on.timer("late")
        def late(self, host):
            host.set_timer("late")

        @on(Ping)
        def pong(self, host, sender, ping): ...

    class Listener(Node):
        @on(Ping)
        def listen(self, host, sender, ping): ...

    assert briefs(_small.over(World.of(Timed("a"), Listener("b")))) == [
        "the timer 'retry' of Timed.retry is never set",
        "no Listener ever received a message",
    ]


class Sloppy(Counter):
    def on_strat(self, host): ...

    def on_restart(self, host): ...

    def undecorated(self, host): ...

    def coumt_up(self): ...

    def helper(self, host): ...

    def _private(self, host): ...

    def of_subclass(self, host): ...

    def on_event(self, host): ...

    def increment(self):
        self.helper(None)


class Sloppier(Sloppy):
    def incremnet(self):
        self.of_subclass(None)
        dispatch(self)


def dispatch(node):
    node.on_event(None)


@pytest.mark.parametrize("by", [None, slow_case(SAMPLE), slow_case(SIMULATION)])
def test_methods_that_nothing_calls(by):
    notes = explore(counter(Sloppier), _small, by=by).warnings
    assert [note.removesuffix(" is never called") for note in notes] == [
        "Sloppier.incremnet", "Sloppy.on_strat", "Sloppy.on_restart", "Sloppy.undecorated",
    ]  # fmt: skip
    assert notes[0].answer.startswith("rename it to increment;")
    assert notes[1].answer.startswith("rename it to on_start;")


def test_an_unrelated_node_class_does_not_call_a_method():
    class Eager(Counter):
        def on_boot(self, host): ...

    other = {"Node": Node}
    exec("class Other(Node):\n def on_start(self, host): self.on_boot(host)", other)
    assert briefs(_small.over(counter, kind=Eager)) == ["Eager.on_boot is never called"]


def test_a_method_may_be_called_by_a_computed_name():
    class Dispatching(Counter):
        def on_start(self, host):
            getattr(self, f"on_{self.name}")(host)

        def on_a(self, host): ...

    assert briefs(_small.over(counter, kind=Dispatching)) == []


def test_a_monitor_whose_is_hot_is_misspelt_or_no_method():
    class Misspelt:
        def __call__(self, world, name):
            return True

        def ishot(self):
            return True

    class AsProperty:
        is_hot = property(lambda self: True)
        __call__ = Misspelt.__call__

    assert briefs(monitor(counter)(Misspelt)) == ["Misspelt.ishot is never called"]
    assert briefs(monitor(counter)(AsProperty)) == ["AsProperty.is_hot is never called"]


# -- faults and clients of samples ---------------------------------------------------------------


def test_a_simulation_that_injects_no_declared_crash():
    prop = _small.over(counter, crashes=1)
    assert briefs(prop, by=SIMULATION) == ["Faults(crashes=1) was never injected"]
    assert briefs(prop, by=simulated(until=5, faults=[at(1, Crash("a"))])) == []


@pytest.mark.parametrize("by", [SAMPLE, SIMULATION])
@pytest.mark.parametrize("answers", [False, True])
def test_a_sample_in_which_no_client_is_answered(by, answers):
    class Store(Node):
        @on(Read)
        def read(self, host, sender, request):
            if answers:
                host.respond(None)

    def reader():
        yield call("s", Read())

    prop = linearizable(World.of(Store("s"), Script("c", reader)), Register())
    assert briefs(prop, by=by) == ["no client was ever answered"] * (not answers)
