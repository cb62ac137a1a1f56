"""A client script that breaks a stale lock after 600 polls, which it counts in a local variable.

A worker takes the lock and releases it, unless it crashes in between. The script polls the row,
and swaps in its own name if the row is free or has not changed for 600 polls. The worker changes
the row at most twice, so a swap succeeds eventually, and the worker never overwrites it.
"""

import happysim as hs

STALE_AFTER_POLLS = 600


@hs.message
class Owner: ...


@hs.message
class Swap:
    old: str
    new: str


@hs.message
class Swapped:
    ok: bool


class Table(hs.Node):
    owner: str = ""

    @hs.on(Owner)
    def read(self, host, sender, request):
        host.respond(self.owner)

    @hs.on(Swap)
    def swap(self, host, sender, swap):
        ok = self.owner == swap.old
        if ok:
            self.owner = swap.new
        if host.operation is None:
            host.reply(Swapped(ok))
        else:
            host.respond(ok)


class Worker(hs.Node):
    has_worked: bool = False

    def on_start(self, host):
        host.send("table", Swap("", self.name))

    @hs.on(Swapped)
    def work(self, host, sender, swapped):
        if swapped.ok and not self.has_worked:
            self.has_worked = True
            host.send("table", Swap(self.name, ""))


def migration():
    last, unchanged = None, 0
    while True:
        owner = yield hs.call("table", Owner())
        last, unchanged = owner, unchanged + 1 if owner == last else 0
        may_take = not owner or unchanged >= STALE_AFTER_POLLS
        if may_take and (yield hs.call("table", Swap(owner, "migration"))):
            return
        yield hs.sleep(0.5)


@hs.bounded(max_worlds=2_000, unknown_passes=True)
def contention():
    faults = hs.Faults(crashes=1, restarts=0, crashable=("worker",))
    script = hs.Script("migration", migration)
    return hs.World.of(Table("table"), Worker("worker"), script, faults=faults)


@hs.eventually(contention, fair=hs.eventual_synchrony())
def gets_the_lock(world):
    return world["table"].owner == "migration"


PROPERTIES = [gets_the_lock]
