"""An untimed search proves nothing about a connected object whose steps depend on their time."""

import hashlib
import json
import logging
import time
from datetime import UTC, datetime

import pytest

from happysim import Timing, World, action, adopt, always, bfs, check
from happysim.model.adoption.adopted_outside import STOPPED_CONNECTED_CLOCK
from happysim.sans_io import Timeout, connect


class Asker:
    """Asks `b` and waits 10 s for its answer, at which it calls `on_answer`."""

    def __init__(self, name, send, schedule, on_answer):
        self.send = send
        self.on_answer = on_answer
        self.is_asking = name == "a"
        self.kept = None
        self.began = time.monotonic()
        if self.is_asking:
            schedule(10, self.give_up)
            send("b", "ask")

    def give_up(self):
        self.is_asking = False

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


def time_left(asker):
    return 2 - (time.monotonic() - asker.began)


def elapsed_as_text(asker):
    return json.dumps({"elapsed": time.monotonic() - asker.began})


def elapsed_ns(asker):
    return time.monotonic_ns() - round(asker.began * 1e9)


def sends_if_late(asker):
    if is_late(asker):
        asker.send("b", "sorry")


def raises_if_late(asker):
    assert not is_late(asker)


@pytest.mark.parametrize("connected", [scheduling, with_timeout])
@pytest.mark.parametrize(
    "on_answer", [is_late, time_left, elapsed_as_text, elapsed_ns, sends_if_late, raises_if_late]
)
def test_a_delivery_that_depends_on_its_time_is_a_doubt(connected, on_answer):
    assert check(never_late(connected(on_answer))).doubts == (STOPPED_CONNECTED_CLOCK,)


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
def test_a_timestamp_keeps_the_proof(connected, on_answer):
    assert check(never_late(connected(on_answer))).exhaustive


@pytest.mark.parametrize("connected", [scheduling, with_timeout])
def test_each_answer_to_the_doubt_works(connected):
    assert check(never_late(connected(is_late, tick=lambda it: None, seconds=1))).broken
    assert check(never_late(connected(is_late), timing=Timing(latency=(0, 5)))).broken
    assert check(never_late(connected(is_late), allows=["time"])).holds


def test_a_subclass_may_advance_the_clock_itself():
    class Waiting(scheduling(time_left)):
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
    ("delay", "test"),
    [(1, lambda seconds: seconds < 2), ((1, 5), lambda seconds: seconds > 3)],
    ids=["late", "early"],
)
def test_a_timer_that_may_fire_at_another_time_is_a_doubt(alarm, delay, test):
    assert verdict_on_alarm(alarm(delay, test)).doubts == (STOPPED_CONNECTED_CLOCK,)


@pytest.mark.parametrize("alarm", [scheduled_alarm, alarm_with_timeout])
@pytest.mark.parametrize("delay", [1, (1, 5)])
def test_a_timer_that_confirms_its_deadline_keeps_the_proof(alarm, delay):
    assert verdict_on_alarm(alarm(delay, lambda seconds: seconds >= 1)).exhaustive


def test_a_timeout_that_polls_a_deadline_keeps_the_proof():
    kind = alarm_with_timeout((1, 2), lambda seconds: seconds > 5.5, "poll")
    assert verdict_on_alarm(kind).exhaustive
