"""A replicated register (ABD), with a quorum read that is not linearizable.

One writer numbers its values, and stores each on a majority of the replicas. A reader asks a
majority, and takes the newest value. This is the algorithm of Attiya, Bar-Noy and Dolev.

Run `happysim check replicated_register.py` or `pytest replicated_register.py`. The correct protocol
passes, and the variant at the end of this file fails.

The bug: a read returns a value that only one replica has so far. The next read asks the other two,
and goes back to the old value.

linearizability_with_bug: Broken (in 12 steps, shortest)

     writer    a       b       c     reader
   0   │       │       │       │       │
   1   ◆       │       │       │       │   on_start calls        invokes writer[0] Write(value='x')
   2   ├──────►●       │       │       │   put(Entry(1, 'x'))
       │       │       │       │       │     entry: Entry(0, None) → Entry(1, 'x')
   3   │       │       │       │       ◆   on_start calls        invokes reader[0] Read()
   4   │       ●◄──────┼───────┼───────┤   get()
   5   │       │       ●◄──────┼───────┤   get()
   6   │       ├───────┼───────┼──────►●   get → Entry(1, 'x')   has 1 of 2 answers
   7   │       │       ├───────┼──────►●   get → Entry(0, None), sent at 5
       │       │       │       │       │     completes reader[0] Read() -> 'x', seen: () → ('x',)
   8   │       │       │       │       ◆   on_start calls        invokes reader[1] Read()
   9   │       │       ●◄──────┼───────┤   get()
  10   │       │       │       ●◄──────┤   get()
  11   │       │       ├───────┼──────►●   get → Entry(0, None)  has 1 of 2 answers
× 12   │       │       │       ├──────►●   get → Entry(0, None), sent at 10
       │       │       │       │       │     completes reader[1] Read() -> None
       │       │       │       │       │     seen: ('x',) → ('x', None), on_start ends
       ╵       ╵       ╵       ╵       ╵
× broken: not linearizable: no order of the 2 completed calls gives their results;
    the longest found has 1:
    writer[0] Write(value='x') (indeterminate)
    reader[0] Read() -> 'x'
  The state is then 'x'. Real-time order allows these calls next:
    reader[1] Read() -> None: expected 'x', got None; no concurrent call explains this
this run needs:
  put from writer (2) to reach a before get from reader (4)
  put (sent by writer at 1) not to reach b before get from reader (9)
  put (sent by writer at 1) not to reach c before get from reader (10)

The fix, in `Reader.read`: store the value on a majority before returning it.

The pass covers three replicas, one write and two reads, in all orders of messages. That includes
lost messages and nodes that stop, because they look like slow ones. It has no restarts. For those,
import `Faults`, and pass `faults=Faults(crashes=1, crashable=REPLICAS)` to `World.of`.
"""

from typing import NamedTuple

from happysim import Host, Node, World, durable, linearizable, reachable, remote
from happysim.objects import Read, Register, Write

REPLICAS = ("a", "b", "c")
MAJORITY = len(REPLICAS) // 2 + 1


class Entry(NamedTuple):
    version: int  # first, so that entries are ordered by version
    value: str | None


class Replica(Node):
    entry: Entry = durable(Entry(0, None))

    @remote
    def get(self, host: Host) -> Entry:
        return self.entry

    @remote
    def put(self, host: Host, entry: Entry) -> None:
        if entry.version > self.entry.version:
            self.entry = entry
            host.sync()


class Writer(Node, client=True):
    values: tuple[str, ...]

    async def on_start(self, host: Host) -> None:
        for version, value in enumerate(self.values, start=1):
            # `invoke` and `complete` make the calls between them one operation of the history.
            host.invoke(Write(value))
            entry = Entry(version, value)
            await host.call_all(REPLICAS, Replica.put(entry), quorum=MAJORITY)
            host.complete(None)


class Reader(Node, client=True):
    seen: tuple[str | None, ...] = ()

    async def on_start(self, host: Host) -> None:
        for _ in range(2):
            host.invoke(Read())
            value = await self.read(host)
            host.complete(value)
            self.seen += (value,)

    async def read(self, host: Host) -> str | None:
        entries = await host.call_all(REPLICAS, Replica.get(), quorum=MAJORITY)
        newest = max(entries.values())
        await host.call_all(REPLICAS, Replica.put(newest), quorum=MAJORITY)  # the fix
        return newest.value


def one_write(reader: type[Reader] = Reader) -> World:
    replicas = [Replica(name) for name in REPLICAS]
    return World.of(Writer("writer", values=("x",)), *replicas, reader("reader"))


linearizability = linearizable(one_write, Register())


@reachable(one_write)
def reader_sees_the_change(world: World) -> bool:
    """Some run reads the old value and then the new. Reads that never end are linearizable too."""
    return world["reader"].seen == (None, "x")


# The buggy variant. In your own model, delete the rest of this file. Or keep it as a test that
# passes while the bug is caught: `must_break(linearizability.over(...))`.
class HastyReader(Reader):
    async def read(self, host: Host) -> str | None:
        entries = await host.call_all(REPLICAS, Replica.get(), quorum=MAJORITY)
        newest = max(entries.values())
        return newest.value  # the bug: no write-back


linearizability_with_bug = linearizability.over(one_write, reader=HastyReader)
