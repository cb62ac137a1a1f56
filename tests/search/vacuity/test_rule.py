"""Each kind of property gets a note or a doubt from each kind of check, if it cannot fail."""

from __future__ import annotations

import pytest

from happysim import (
    Node,
    Script,
    Timing,
    World,
    always,
    bounded,
    call,
    check,
    leads_to,
    linearizable,
    no_deadlock,
    on,
    quiescent,
    step_always,
    uniform,
)
from happysim.front.verification import verify_alone
from happysim.model.note import NoteKind
from happysim.objects import Register, Write

ENDLESS = 10**9
BUDGET = 0.03


class Deaf(Node):
    period: int = 2
    beats: int = 0
    leads: bool = False

    def on_start(self, host):
        host.set_timer("beat", 1)

    @on.timer("beat")
    def beat(self, host):
        host.set_timer("beat", 1)
        self.beats = (self.beats + 1) % self.period

    @on(Write)
    def write(self, host, sender, request):
        pass


def client():
    yield call("a", Write(1))


def service(period=2, is_timed=False):
    timing = Timing() if is_timed else None
    return World.of(Deaf("a", period=period), Script("c", client), timing=timing)


def leads(world):
    return world["a"].leads


def within_budget(prop, budget=BUDGET):
    """Return the verdict of `verify`, without adding its warnings to this session's summary."""
    (verdict,), failure = verify_alone([prop], {"budget": budget})
    assert bool(failure) == any(note.is_doubt for note in verdict.notes)
    return verdict


def lacks_in(verdict):
    lacks = [note for note in verdict.notes if note.kind is NoteKind.VACUOUS]
    return [note.brief.partition(";")[0] for note in lacks]


@pytest.mark.parametrize("is_timed", [False, True])
@pytest.mark.parametrize("period", [2, ENDLESS])
def test_a_trigger_that_is_never_true_and_a_run_that_never_stops(period, is_timed):
    sizes = {"period": period, "is_timed": is_timed}
    waits = leads_to(service, when=leads, **sizes)(leads)
    assert lacks_in(within_budget(waits)) == ["it never had anything to wait for"]
    assert check(no_deadlock(service, **sizes), max_worlds=100).broken


@pytest.mark.slow
@pytest.mark.parametrize("is_timed", [False, True])
def test_a_sample_that_waits_for_its_goal_has_no_warning(is_timed):
    sizes = {"period": ENDLESS, "is_timed": is_timed}

    @leads_to(service, when=lambda world: world["a"].beats == 3, **sizes)
    def beats_again(world):
        return world["a"].beats > 3

    assert not lacks_in(within_budget(beats_again))


def test_random_runs_without_a_quiescent_state():
    verdict = check(quiescent(service)(leads), by=uniform(runs=2))
    assert lacks_in(verdict) == ["no state was quiescent"]


def test_a_timed_sample_without_a_response():
    prop = linearizable(service, Register(), period=ENDLESS, is_timed=True)
    assert lacks_in(within_budget(prop)) == ["no client was ever answered"]


def test_a_limit_on_states_that_the_user_accepts_as_a_sample():
    @bounded(max_worlds=20, unknown_passes=True)
    def limited():
        return service(ENDLESS)

    @always(limited)
    def leaders_beat(world):
        return not world["a"].leads or world["a"].beats > 0

    assert lacks_in(check(leaders_beat))
    assert lacks_in(check(leads_to(limited, when=leads)(leads)))


def test_a_step_property_whose_condition_is_never_true():
    @step_always(service)
    def leaders_stay(before, after):
        if before["a"].leads:
            assert after["a"].leads

    assert lacks_in(check(leaders_stay)) == ["`before['a'].leads` was never true"]


def test_a_step_property_may_get_its_nodes_by_class_and_name():
    @step_always(service)
    def leaders_stay(before, after):
        node = before.node(Node, "a")
        if node.leads:
            assert after.node(Node, "a").leads

    assert lacks_in(check(leaders_stay)) == ["`node.leads` was never true"]


def test_a_condition_on_what_a_step_has_changed_is_not_sought_in_one_state():
    @step_always(service)
    def beats_are_small(before, after):
        changed = [node for node in after.nodes() if node.beats != before[node.name].beats]
        for node in changed:
            if node.is_up:
                assert node.beats < 2

    assert not lacks_in(check(beats_are_small))
