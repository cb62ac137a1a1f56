"""Two nodes that wait for each other's lock, and a timer that fires only after they do."""

from happysim import Node, Script, Timing, World, call, no_deadlock, on, remote


class Account(Node):
    is_late: bool = False

    async def on_start(self, host):
        host.set_timer("late", seconds=5)
        async with host.lock():
            await host.call(host.peers[0], Account.credit())

    @on.timer("late")
    def late(self, host):
        self.is_late = True

    @remote
    async def credit(self, host):
        async with host.lock():
            pass


def client():
    yield call("a", Account.credit())


def accounts():
    return World.of(Account("a"), Account("b"), Script("c", client))


def timed_accounts():
    return World.of(Account("a"), Account("b"), timing=Timing(latency=(0, 1), loses=False))


searched = no_deadlock(accounts, "searched")
timed = no_deadlock(timed_accounts, "timed")
