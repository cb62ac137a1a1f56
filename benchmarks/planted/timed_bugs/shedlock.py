"""ShedLock's JDBC lock around a scheduled task. Handlers read the clock.

Sources: https://github.com/lukas-krecan/ShedLock/issues/231, with its clock offset and lock
duration, and the remedy in https://github.com/lukas-krecan/ShedLock/issues/263

Each instance wrote and compared `lock_until` by its own clock, so one whose clock was far ahead
took a lock that was still held. The fix, `usingDbTime()`, uses only the database's clock.

Why the fix is safe: a lock lasts 120 s. Its grant takes at most 1 s, the task 60 s, the unlock 1 s
and the one pause 30 s, so the task ends and its unlock arrives before the lock expires. The network
is never cut and the database never crashes. An instance ignores a grant from before its restart.
"""

from benchmarks.planted.timed_bugs.scripting import simulation_of
from happysim import Faults, Node, Timing, World, always, durable, message, on, ordered
from happysim.faults import Crash, Skew

BUG = "compares_clocks_of_two_nodes"
NAMES = ("app1", "app2", "app3")
LOCK_AT_MOST_FOR, TASK, FIXED_DELAY, MAX_OFFSET = 120.0, (10.0, 60.0), 60.0, 180


@message
class Lock:
    serial: int
    now: float | None  # None stands for the database's time.


@message
class Unlock:
    now: float | None


@message
class Updated:
    serial: int
    rows: int


class Database(Node):
    lock_until: float = durable(0.0)

    @on(Lock)
    def lock(self, host, sender, msg):
        now = host.wall_seconds if msg.now is None else msg.now
        if is_free := self.lock_until <= now:
            self.lock_until = now + LOCK_AT_MOST_FOR
        host.reply(Updated(msg.serial, int(is_free)))

    @on(Unlock)
    def unlock(self, host, sender, msg):
        self.lock_until = host.wall_seconds if msg.now is None else msg.now


class Instance(Node):
    buggy: bool
    serial: int = durable(0)
    is_running: bool = False

    def on_start(self, host):
        self.serial += 1
        host.set_timer("schedule", seconds=(0, FIXED_DELAY))  # Instances start at different times.

    def timestamp(self, host):
        return host.wall_seconds if self.buggy else None

    @on.timer("schedule")
    def trigger(self, host):
        self.serial += 1
        host.send("db", Lock(self.serial, self.timestamp(host)))

    @on(Updated)
    def run_or_skip(self, host, sender, msg):
        if msg.serial != self.serial:
            return
        if msg.rows:
            self.is_running = True
            host.set_timer("task", seconds=TASK)
        else:
            host.set_timer("schedule", seconds=FIXED_DELAY)

    @on.timer("task")
    def finish(self, host):
        self.is_running = False
        host.send("db", Unlock(self.timestamp(host)))
        host.set_timer("schedule", seconds=FIXED_DELAY)


def cluster(buggy=False):
    return World.of(
        Database("db"),
        *(Instance(name, buggy) for name in NAMES),
        network=ordered(),
        faults=Faults(crashes=1, pauses=1, pause_max=30, crashable=NAMES),
        timing=Timing(latency=(0, 1), offset=(0, MAX_OFFSET)),
    )


@always(cluster)
def one_task(world):
    running = [name for name in NAMES if world[name].is_running]
    return len(running) <= 1 or f"{' and '.join(running)} both run the task"


CORRECT = one_task


def witness(prop, seed):
    """Start an instance whose clock is three minutes ahead while another runs the task."""
    run = simulation_of(prop, seed)
    restart = Crash("app3").begin(run)
    Skew("app3", MAX_OFFSET).begin(run)
    run.run_until(lambda world: any(world[name].is_running for name in NAMES), within=61)
    restart()
    return run.run(300)
