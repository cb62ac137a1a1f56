"""A counterexample is not ruled out because it omits the step of a woken handler."""

from happysim import (
    Node,
    Realised,
    Undecided,
    Unrealisable,
    World,
    action,
    always,
    check,
    realise,
    realise_schedule,
)


class Worker(Node):
    watchdog_seconds: int = 5
    is_stopped: bool = False
    is_done: bool = False

    @action(when=lambda self: not self.is_stopped)
    async def work(self, host):
        host.start(self.watch(host))
        await host.sleep(2)
        self.is_done = not self.is_stopped

    async def watch(self, host):
        if self.watchdog_seconds:
            await host.sleep(self.watchdog_seconds)
        self.is_stopped = True


def worker(seconds):
    return World.of(Worker("w", seconds))


def counterexample(seconds):
    @always(worker, seconds=seconds)
    def is_never_done(world):
        return not world["w"].is_done

    found = check(is_never_done)
    assert [str(step) for step in found.schedule] == ["act w work", "fire w sleep-in 'work'"]
    return found


def test_the_omitted_step_is_added():
    realised = realise(counterexample(5))
    assert isinstance(realised, Realised)
    assert "fire w wake-in 'watch'" in map(str, realised.schedule)


def test_the_timer_of_the_added_step_can_rule_the_run_out():
    found = realise(counterexample(1))
    assert isinstance(found, Unrealisable)
    assert "sleep-in 'watch' of w is not overdue" in str(found)


def test_a_step_that_ends_the_violation_is_not_added():
    assert isinstance(realise(counterexample(0)), Undecided)


def test_a_schedule_without_a_property_is_undecided():
    found = realise_schedule(worker(5), counterexample(5).schedule)
    assert isinstance(found, Undecided)
    assert "omits `fire w wake-in 'watch'`" in found.reason
