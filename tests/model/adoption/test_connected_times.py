"""An untimed search samples the clock readings of a connected object that has no tick."""

import hashlib
import json
import logging
import sys
import time
from datetime import UTC, datetime
from types import SimpleNamespace

import pytest

from happysim import Faults, Timing, World, action, adopt, always, bfs, check, shrink
from happysim.model.adoption.connected_times import FAILS_AFTER_IDLE_HOUR
from happysim.sans_io import Timeout, connect

pytestmark = pytest.mark.usefixtures("finer_steps")


class Asker:
    """Asks `b` and waits 10 s for its answer, at which it calls `on_answer`."""

    def __init__(self, name, send, schedule, on_answer):
        self.send = send
        self.on_answer = on_answer
        self.is_asking = name == "a"
        self.kept = None
        self.gave_up = None
        self.began = time.monotonic()
        if self.is_asking:
            schedule(10, self.give_up)
            send("b", "ask")

    def give_up(self):
        self.is_asking = False
        self.gave_up = time.monotonic()

    def receive(self, sender, message):
        if message == "ask":
            self.send(sender, "answer")
        elif self.is_asking:
            self.is_asking = False
            self.kept = self.on_answer(self)


def scheduling(on_answer, **options):
    def construct(name, send, schedule):
        return Asker(name, send, schedule, on_answer)

    return connect(construct, receive="receive", **options)


def with_timeout(on_answer, **options):
    def construct(name, send):
        return Asker(name, send, lambda *_: None, on_answer)

    timeout = Timeout("give_up", when=lambda it: it.is_asking, seconds=10)
    return connect(construct, receive="receive", timeouts=timeout, **options)


def never_late(kind, **options):
    @always(lambda: World.of(kind("a"), kind("b"), **options))
    def is_in_time(world):
        return not world["a"].is_up or world["a"].impl.kept is not True

    return is_in_time


def is_late(asker):
    return time.monotonic() - asker.began > 2


def is_in_a_window(asker):
    return 5 < time.monotonic() - asker.began < 10


def raises_if_late(asker):
    assert not is_late(asker)


def reads(asker):
    return time.monotonic()


def is_sample(verdict):
    return not (verdict.broken or verdict.holds or verdict.doubts) and verdict.is_sampled


@pytest.mark.parametrize("connected", [scheduling, with_timeout])
@pytest.mark.parametrize("on_answer", [is_late, is_in_a_window, raises_if_late])
def test_a_slow_message_is_found(connected, on_answer):
    assert check(never_late(connected(on_answer))).broken


def answered_within(seconds, kind, first_steps=()):
    @always(lambda: World.of(kind("a"), kind("b")).follow(*first_steps))
    def is_in_time(world):
        asker = world["a"].impl
        return asker.kept is None or 0 <= asker.kept - asker.began <= seconds

    return is_in_time


@pytest.mark.parametrize("connected", [scheduling, with_timeout])
def test_two_stored_readings_may_be_far_apart(connected):
    found = shrink(check(answered_within(2, connected(reads))))
    assert [step.choosing for step in found.schedule] == ["", "'halfway to the deadline'"]


@pytest.mark.parametrize("connected", [scheduling, with_timeout])
def test_no_message_overtakes_a_timer_that_is_due(connected):
    assert is_sample(check(answered_within(10, connected(reads))))


@pytest.mark.parametrize("connected", [scheduling, with_timeout])
def test_the_steps_of_a_scenario_keep_their_time(connected):
    steps = "deliver a -> b", "deliver b -> a"
    verdict = check(answered_within(2, connected(reads), steps))
    assert not verdict.broken
    assert FAILS_AFTER_IDLE_HOUR not in verdict.doubts
    assert not any("no search could" in doubt for doubt in verdict.doubts)


def keeps_asking(asker):
    asker.is_asking = True
    return time.monotonic()


@pytest.mark.parametrize("connected", [scheduling, with_timeout])
def test_a_slow_message_does_not_move_a_timer(connected):
    kind = connected(keeps_asking)

    @always(lambda: World.of(kind("a"), kind("b")))
    def gives_up_on_time(world):
        asker = world["a"].impl
        return asker.gave_up is None or 10 <= asker.gave_up - asker.began < 10.001

    assert is_sample(check(gives_up_on_time))


def stores_readings(asker):
    return time.monotonic() + 30, time.time_ns(), int(time.time() * 1000), datetime.now(UTC)


def formats_readings(asker):
    return f"at {time.time():.3f}", datetime.now(UTC).isoformat(), time.gmtime(), time.ctime()


def sends_reading(asker):
    asker.send("b", json.dumps({"at": time.time()}).encode())


def logs_elapsed(asker):
    logging.getLogger(__name__).info("it took %f s", time.monotonic() - asker.began)


def stores_beside_opaque(asker):
    asker.checksum = hashlib.sha256()
    return time.time()


@pytest.mark.parametrize("connected", [scheduling, with_timeout])
@pytest.mark.parametrize(
    "on_answer",
    [stores_readings, formats_readings, sends_reading, logs_elapsed, stores_beside_opaque],
)
def test_a_timestamp_makes_a_sample(connected, on_answer):
    assert is_sample(check(never_late(connected(on_answer))))


@pytest.mark.parametrize("connected", [scheduling, with_timeout])
def test_a_tick_a_timing_or_a_waiver_replaces_the_second_search(connected):
    assert check(never_late(connected(is_late, tick=lambda it: None, seconds=1))).broken
    assert check(never_late(connected(is_late), timing=Timing(latency=(0, 5)))).broken
    assert check(never_late(connected(is_late), allows=["time"])).holds


def test_a_subclass_may_advance_the_clock_itself():
    class Waiting(scheduling(reads)):
        has_waited: bool = False

        @action(when=lambda self: not self.has_waited)
        def wait(self, host):
            self.has_waited = True
            adopt.advance(self.impl, 3)

    assert check(never_late(Waiting)).exhaustive


class Alarm:
    """Notes once whether the seconds since its start satisfy `test`."""

    def __init__(self, test):
        self.test = test
        self.began = time.monotonic()
        self.result = None

    def ring(self):
        self.result = self.test(time.monotonic() - self.began)

    def poll(self):
        if self.test(time.monotonic() - self.began):
            self.result = True


def scheduled_alarm(delay, test):
    return connect(
        lambda name, schedule: started(Alarm(test), lambda it: schedule(delay, it.ring)),
    )


def started(alarm, start):
    start(alarm)
    return alarm


def alarm_with_timeout(delay, test, method="ring"):
    timeout = Timeout(method, when=lambda it: it.result is None, seconds=delay)
    return connect(lambda name: Alarm(test), timeouts=timeout)


def verdict_on_alarm(kind):
    prop = always(lambda: World.of(kind("a")))(lambda world: world["a"].impl.result is not False)
    return check(prop, by=bfs())


@pytest.mark.parametrize("alarm", [scheduled_alarm, alarm_with_timeout])
@pytest.mark.parametrize(
    "test",
    [lambda seconds: seconds > 2, lambda seconds: not 2 < seconds < 4],
    ids=["early", "half"],
)
def test_a_timer_may_fire_within_its_range(alarm, test):
    assert verdict_on_alarm(alarm((1, 5), test)).broken


@pytest.mark.parametrize("alarm", [scheduled_alarm, alarm_with_timeout])
@pytest.mark.parametrize("delay", [1, (1, 5)])
def test_a_timer_is_neither_early_nor_late(alarm, delay):
    assert is_sample(verdict_on_alarm(alarm(delay, lambda seconds: 1 <= seconds < 5.001)))


def test_a_timeout_that_polls_a_deadline_passes():
    kind = alarm_with_timeout((1, 2), lambda seconds: seconds > 5.5, "poll")
    assert is_sample(verdict_on_alarm(kind))


def test_an_object_that_only_logs_keeps_its_proof():
    class Logging:
        def __init__(self, name, schedule):
            self.result = None
            schedule(1, self.ring)

        def ring(self):
            self.result = True
            logging.getLogger(__name__).warning("it rings")

    assert verdict_on_alarm(connect(Logging)).exhaustive


class Lender:
    """`s` lends a lock for 10 s by its clock, and a client gives it up after 9 s, by a timer."""

    def __init__(self, name, send, schedule):
        self.send = send
        self.schedule = schedule
        self.expiry = 0
        self.holds = False
        if name != "s":
            send("s", "ask")

    def receive(self, sender, message):
        if message == "grant":
            self.holds = True
            self.schedule(9, self.release)
        elif time.monotonic() > self.expiry:
            self.expiry = time.monotonic() + 10
            self.send(sender, "grant")

    def release(self):
        self.holds = False


def lease(claim, **options):
    kind = connect(Lender, receive="receive")
    return always(lambda: World.of(*map(kind, "sab"), **options))(claim)


def one_holder(world):
    return not all(world[name].is_up and world[name].impl.holds for name in "ab")


def test_a_lease_without_a_timing_is_doubted_and_not_accused():
    verdict = check(lease(one_holder))
    assert not verdict.broken
    assert verdict.doubts == (FAILS_AFTER_IDLE_HOUR,)
    assert check(lease(one_holder, allows=["time"])).holds


def test_a_reading_without_a_pending_timer_is_no_doubt_by_itself():
    assert is_sample(check(lease(lambda world: not world["s"].impl.holds)))


def test_time_passes_while_a_node_is_down():
    kind = connect(
        lambda name, saved, schedule: SimpleNamespace(starts=[*(saved or ()), time.time()]),
        durable="starts",
    )

    @always(lambda: World.of(kind("a"), faults=Faults(crashes=1, restarts=1)))
    def is_back_soon(world):
        starts = world["a"].impl.starts if world["a"].is_up else [0]
        return starts[-1] - starts[0] < 60

    assert check(is_back_soon).doubts == (FAILS_AFTER_IDLE_HOUR,)


LIBRARY = """
import time

class Pinger:
    has_given_up = False
    def __init__(self, name, send):
        self.began, self.took = time.monotonic(), 0
        send(name, "ping")
    def receive(self, message): self.took = time.monotonic() - self.began
    def give_up(self): self.has_given_up = True
"""
CHECK = """
from pinger import Pinger
from happysim import World, always
from happysim.sans_io import Timeout, connect

TIMEOUT = Timeout("give_up", when=lambda it: not it.took and not it.has_given_up)
Server = connect(Pinger, receive="receive", timeouts=TIMEOUT)
def alone(): return World.of(Server("a"))

@always(alone)
def is_quick(world): return not 0.5 < world["a"].impl.took < 1.5
"""


@pytest.mark.slow
def test_the_time_of_a_call_is_in_its_trace_and_its_script(pytester):
    def happysim(*arguments):
        return pytester.run(sys.executable, "-m", "happysim", *arguments)

    pytester.makepyfile(pinger=LIBRARY, pings=CHECK)
    assert happysim("check", "pings.py", "--save", "traces").ret == 1
    (trace,) = pytester.path.glob("traces/**/*.trace")
    assert "choosing 'halfway to the deadline'" in trace.read_text()
    assert happysim("replay", trace).ret == 1
    assert happysim("show", trace, "--format", "python").ret == 0

    pytester.makepyfile(pings=CHECK.replace("not 0.5 < ", "").replace("< 1.5", "< 5000"))
    assert "not exhaustive" in happysim("replay", trace).stdout.str()
