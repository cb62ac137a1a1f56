"""Which steps a violation depends on, and what a diagram says about times, in hand-made runs."""

from __future__ import annotations

import pytest

from happysim import (
    Choice,
    Faults,
    Node,
    Timing,
    World,
    action,
    always,
    eventually,
    message,
    monitor,
    on,
    remote,
)
from happysim.sandbox.virtual_system import UPTIME_NS, WALL_START
from happysim.search.schedule import follow
from happysim.trace.render.dependencies import _Graph, dependencies_of, fields_read, last_inputs
from happysim.trace.render.diagram import diagram
from happysim.trace.render.outline import outline_of
from happysim.trace.render.timed_facts import facts_of, readable, seconds
from tests.support.golden import assert_golden


@message
class Beat:
    number: int


class Heart(Node):
    beats: int = 0

    def on_start(self, host):
        host.set_timer("beat", seconds=1)

    @on.timer("beat")
    def beat(self, host):
        self.beats += 1
        host.send("watcher", Beat(self.beats))
        self.on_start(host)


class Watcher(Node):
    """Suspects the heart after 2.5 seconds of silence, if it is armed."""

    is_armed: bool = False
    last: int = 0
    idle: int = 0
    suspects: bool = False

    @action
    def arm(self, host):
        self.is_armed = True

    @action
    def fidget(self, host):
        self.idle += 1

    @on(Beat)
    def hear(self, host, sender, beat):
        self.last = beat.number
        host.set_timer("silence", seconds=2.5)

    @on.timer("silence")
    def suspect(self, host):
        self.suspects = self.is_armed


def watched(timing=None):
    faults = Faults(crashes=1, drops=2, duplicates=1, pauses=1, pause_max=3)
    return World.of(Heart("heart"), Watcher("watcher"), faults=faults, timing=timing)


def trusts(world):
    return not world["watcher"].suspects


def run_of(steps, timing=None):
    """Follow `steps`, which are texts, or pairs of seconds and a text."""
    choices = [
        step if isinstance(step, str) else Choice.parse(step[1], round(step[0] * 1e9))
        for step in steps
    ]
    return follow(watched(timing), choices, always(lambda: watched(timing))(trusts))


def beat(number, fate="deliver"):
    return f"{fate} heart -> watcher Beat(number={number})"


def silence_after(count):
    """Return a timed run in which `count` beats arrive, one is dropped and one never comes."""
    steps = [(0.5, "act watcher arm")]
    for number in range(1, count + 1):
        latency = 0.2 if number == 3 else 0.1
        steps += [(number, "fire heart beat"), (number + latency, beat(number))]
    steps += [(count + 1, "fire heart beat"), (count + 1, beat(count + 1, "drop"))]
    return [*steps, (count + 2, "fire heart beat"), (count + 2.6, "fire watcher silence")]


UNTIMED = [
    "act watcher arm",
    "fire heart beat",
    "act watcher fidget",
    beat(1),
    "fire heart beat",
    beat(2, "drop"),
    "crash heart",
    "fire watcher silence",
]
TIMING = Timing(latency=(0, 0.25))


def test_steps_are_ranked_by_their_distance_from_the_violation():
    run = run_of(UNTIMED)
    ranked, routine, fields, changing = dependencies_of(run, run.judged, False, 8, kept=[6])
    # The last step; the step that set its timer; the loss, which is kept; the sender of step 4;
    # the write that the last handler read; the sender of the lost message.
    assert ranked == [8, 4, 6, 2, 1, 5]
    assert (routine, fields, changing) == (set(), {"suspects"}, [8])


def test_the_last_actions_come_right_after_the_faults():
    run = run_of(UNTIMED)
    assert outline_of(run, run.judged).ranked == [8, 6, 7, 3, 1, 4, 2, 5]
    assert outline_of(run_of([]), run.judged) == ([], (), (), 0)


def test_the_values_that_the_property_and_the_last_handler_read_are_listed():
    run = run_of(UNTIMED)
    assert list(fields_read(run, run.judged)) == ["watcher.suspects = True"]
    assert list(last_inputs(run)) == ["is_armed = True"]


@pytest.mark.parametrize("timing", [None, TIMING], ids=["simulated", "timing"])
def test_a_long_timed_run_is_abridged_to_its_ends_and_its_faults(timing):
    run = run_of(silence_after(8), timing)
    ranked, routine, fields, _ = outline_of(run, run.judged)
    text = diagram(run, width=80, shown=set(ranked), brief=fields)
    name = "silence" if timing is None else "silence-timing"
    assert_golden(name, f"ranked: {ranked}\nroutine: {sorted(routine)}\n{text}")


def test_a_whole_run_under_a_timing_shows_its_timers_and_losses():
    assert_golden("silence-whole", diagram(run_of(silence_after(2), TIMING), width=100))


def test_a_stuck_run_ranks_the_last_change_of_the_goal_and_the_fate_of_each_message():
    goal = eventually(watched)(lambda world: world["watcher"].last == 9)
    untimed, timed = run_of(UNTIMED[:-1]), run_of(silence_after(6)[:-1])
    lines = [
        f"{len(run.schedule)} steps, stuck after {dead}: {outline_of(run, goal, dead).ranked}"
        for run, dead in [(untimed, 7), (untimed, 2), (timed, 16), (timed, 3)]
    ]
    assert_golden("stuck-ranks", "\n".join(lines))


def test_the_facts_of_a_run_have_its_senders_setters_latencies_and_missing_messages():
    facts = facts_of(run_of(silence_after(2), TIMING))
    assert facts.senders == [None, None, 2, None, 4, None, 6, None, None]
    assert facts.setters == {2: 0, 4: 2, 6: 4, 8: 6, 9: 5}
    assert facts.ages == {3: 10**8, 5: 10**8}
    assert list(facts.losses(8)) == ["Beat never reaches watcher"]
    assert list(facts.losses(6)) == []
    assert [number for number in range(1, 10) if facts.expires(number)] == [9]
    assert [number for number in range(1, 10) if facts.repeats(number, "beat")] == [2, 4, 6, 8]


def test_a_run_without_times_or_with_impossible_ones_has_no_facts():
    assert facts_of(run_of(UNTIMED)) is None
    assert facts_of(run_of(silence_after(2))) is None
    assert facts_of(run_of(silence_after(2), Timing(latency=(0, 0.05)))) is None


@pytest.mark.parametrize(
    ("delays", "text"), [((1, 1), "1 s"), ((1, 2), "1 to 2 s"), ((1, None), "at least 1 s")]
)
def test_a_timer_s_delay_is_a_number_or_a_range(delays, text):
    run = run_of([(1, "fire heart beat")], Timing(timers={"beat": delays}))
    assert facts_of(run).delay(1, "beat") == text


SENT = 1, "fire heart beat"
SLOWEST = "the slowest message, Beat from heart to watcher,"


@pytest.mark.parametrize(
    ("steps", "timing", "sentence"),
    [
        ([SENT], Timing(), ""),
        ([SENT, (1.25, beat(1))], TIMING, f"{SLOWEST} takes 0.25 s (step 2, the bound is 0.25 s)"),
        ([SENT, (1.5, beat(1))], Timing(), f"{SLOWEST} takes 0.5 s (step 2, no bound on latency)"),
        (
            [SENT, (1.5, "act watcher arm")],
            Timing(latency=(0, 1), loses=False),
            f"{SLOWEST} is still in flight after 0.5 s (the bound is 1 s)",
        ),
        (
            [
                (0.25, "pause watcher"),
                (0.5, "crash heart"),
                (0.75, "resume watcher"),
                (1, "act watcher arm"),
            ],
            Timing(),
            "watcher pauses for 0.5 s (the bound is 3 s)",
        ),
        (
            [
                (0, "clock heart starts by 0 s drifting 1/4"),
                (0, "clock watcher starts by 0 s drifting -1/5"),
            ],
            Timing(drift=0.25),
            "the clock of heart runs fast (its second lasts 0.8 s); "
            "the clock of watcher runs slow (its second lasts 1.25 s)",
        ),
        ([SENT, (1.005, "act watcher arm")], TIMING, ""),
        ([SENT, (1.02, "act watcher arm")], TIMING, "1 message is lost (1 from heart to watcher)"),
        (
            [(0, "clock heart starts by 2 s"), (0, "clock watcher starts by -0.5 s")],
            Timing(offset=(-2, 2)),
            "the clock of heart starts 2 s ahead; the clock of watcher starts 0.5 s behind",
        ),
    ],
)
def test_the_note_names_the_freedoms_of_the_timing_that_a_run_uses(steps, timing, sentence):
    assert facts_of(run_of(steps, timing)).assumptions == (sentence and f"in this run, {sentence}")


def test_times_are_rounded_to_microseconds_unless_they_are_shorter():
    texts = [seconds(ns) for ns in (0, 999, 1000, 1001, -1600, 10**10)]
    assert texts == ["0 s", "0.000000999 s", "0.000001 s", "0.000001 s", "-0.000002 s", "10 s"]
    assert readable("x=0.12345678, y=0.00012345678, v1.23456789") == (
        "x=0.123457, y=0.00012345678, v1.23456789"
    )


def test_a_clock_reading_is_shown_relative_to_its_start():
    text = f"{WALL_START + 1.5}, {UPTIME_NS // 10**9 - 0.25}"
    assert readable(text) == "T+1.5, M-0.25"


@monitor(watched)
class _HearsEachBeat:
    def __call__(self, world, moved):
        return world["watcher"].last < 9


@pytest.mark.parametrize(
    ("prop", "ranked"),
    [
        (always(watched)(lambda world: world["watcher"].last), [6, 5, 3]),
        (always(watched)(lambda world: world["watcher"].idle), [6, 1]),
        (_HearsEachBeat, [6, 5, 4, 3, 2]),
    ],
)
def test_only_a_monitor_depends_on_overwritten_values(prop, ranked):
    fidget, fire = "act watcher fidget", "fire heart beat"
    run = run_of([fidget, fire, fire, beat(1), beat(2), "act watcher arm"])
    found = dependencies_of(run, prop, False, 6)[0]
    assert found[: len(ranked)] == ranked
    assert (4 in found) == (prop is _HearsEachBeat)


@pytest.mark.parametrize(("habit", "points"), [(19, []), (20, [41, 42])])
def test_a_new_effect_after_twenty_routine_steps_is_a_turning_point(habit, points):
    steps = [step for n in range(1, habit + 1) for step in ("fire heart beat", beat(n))]
    # A copy of the last beat changes nothing.
    steps.insert(-1, beat(habit, "duplicate"))
    run = run_of([*steps, beat(habit)])
    assert list(_Graph(run, is_stuck=False).turning_points()) == points


class Racer(Node):
    winner: str = ""

    def on_start(self, host):
        host.set_timer("early", seconds=1)
        host.set_timer("late", seconds=1)

    @on.timer("early")
    def early(self, host):
        self.winner = self.winner or "early"

    @on.timer("late")
    def late(self, host):
        self.winner = self.winner or "late"


def racing():
    return World.of(Racer("a"), timing=Timing())


@pytest.mark.parametrize(
    ("wrong", "sentence"),
    [
        ({"late"}, "timer late of a must fire before early of a, which is due at the same instant"),
        ({"late", "early"}, ""),
    ],
)
def test_a_tie_of_timers_is_named_only_if_the_other_order_passes(wrong, sentence):
    prop = always(racing)(lambda world: world["a"].winner not in wrong)
    run = follow(racing(), [Choice.parse("fire a late", 10**9)], prop)
    assert facts_of(run).assumptions == (sentence and f"in this run, {sentence} (step 1)")


class Registry(Node):
    @remote
    def get(self, host):
        return 5

    @remote
    def claim(self, host):
        return True


class Claimant(Node):
    patience: int = 3
    term: int = 7
    unread: int = 0
    until: int = 0

    async def on_start(self, host):
        if await host.call("registry", Registry.get()) > self.patience:
            await host.call("registry", Registry.claim())
            self.until = self.term


def test_the_inputs_of_a_handler_include_those_before_its_last_call():
    world = first = World.of(Registry("registry"), Claimant("a"))
    steps = []
    while not world["a"].until:
        steps.append(next(iter(world.choices())))
        world = world.after(steps[-1])
    assert list(last_inputs(follow(first, steps))) == ["patience = 3", "term = 7"]
