"""A replicated log with a bug, its saved trace, and changes of the protocol that keep the bug.

`a` acknowledges an entry once `b` has it. `c` takes over with the log of `b` alone, although it
has read that log before `b` got the entry.
"""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

from happysim import Broken, check, replay
from happysim.spec.search_size import SearchSize, Unit
from happysim.trace.file.record import trace_of
from happysim.trace.file.storage import save
from tests.support.project import Project

SOURCE = """
from happysim import Faults, Node, World, action, always, durable, message, on

@message
class Append:
    log: tuple

@message
class Stored:
    length: int

@message
class Fence:
    epoch: int

@message
class Fenced:
    epoch: int
    log: tuple

@message
class Ping:
    about: object

@message
class Pong:
    about: object

class Writer(Node):
    entries: tuple = durable(())
    acked: tuple = durable(())

    @action
    def write(self, host):
        self.entries += (len(self.entries),)
        host.send("b", Append(self.entries))

    @on(Stored)
    def stored(self, host, sender, reply):
        self.acked = max(self.acked, self.entries[: reply.length])

    @on(Ping)
    def ping(self, host, sender, ping):
        host.reply(Pong(ping.about))

class Store(Node):
    log: tuple = durable(())
    epoch: int = durable(0)
    held: tuple = ()

    @on(Append)
    def append(self, host, sender, request):
        self.store(host, request)

    @on(Pong)
    def pong(self, host, sender, pong):
        self.store(host, pong.about)

    def store(self, host, request):
        if self.accepts(request):
            self.log = max(self.log, request.log)
            host.send("a", Stored(len(self.log)))

    def accepts(self, request):
        return True

    @on.timer("flush")
    def flush(self, host):
        self.store(host, Append(self.held))

    @on(Fence)
    def fence(self, host, sender, request):
        self.epoch = max(self.epoch, request.epoch)
        host.reply(Fenced(request.epoch, self.log))

class Heir(Node):
    epoch: int = durable(0)
    leads: bool = durable(False)
    log: tuple = durable(())

    @action(when=lambda self: not self.leads)
    def suspect(self, host):
        self.epoch += 1
        host.send("b", Fence(self.epoch))

    @on(Fenced)
    def fenced(self, host, sender, reply):
        if reply.epoch == self.epoch:
            self.leads, self.log = True, reply.log

def cluster():
    return World.of(Writer("a"), Store("b"), Heir("c"), faults=Faults())

@always(cluster)
def nothing_is_lost(world):
    acked = world["a"].acked
    return not world["c"].leads or world["c"].log[: len(acked)] == acked
"""
SCHEDULE = [
    "act a write",
    "act c suspect",
    "deliver c -> b Fence(epoch=1)",
    "deliver a -> b Append(log=(0,))",
    "deliver b -> a Stored(length=1)",
    "deliver b -> c Fenced(epoch=1, log=())",
]
# After it, a replay cannot deliver `Stored`, and so follows 5 of the 6 steps.
FIX = "        return True\n", "        return not self.epoch\n"
OTHER_SCENARIO = "faults=Faults()", "faults=Faults(duplicates=1)"
_APPEND = "        self.store(host, request)\n"
_ROUND_TRIP = _APPEND, "        host.reply(Ping(request))\n"
CHANGES = {
    "a round trip": [_ROUND_TRIP],
    "a timer": [(_APPEND, '        self.held = request.log\n        host.set_timer("flush")\n')],
    "new names and a round trip": [_ROUND_TRIP, ("Fenced", "Promise"), ("suspect", "campaign")],
    "another order": [
        ("when=lambda self: not self.leads", "when=lambda self: not self.leads and not self.log"),
        ('        host.send("b", Append(self.entries))\n', ""),
        ("Fence(self.epoch))\n", 'Fence(self.epoch))\n        host.send("a", Ping(None))\n'),
        ("host.reply(Pong(ping.about))", 'host.send("b", Append(self.entries))'),
    ],
    "a half fix: one more election": [(FIX[0], "        return self.epoch != 1\n")],
    "a half fix: more writes": [
        (FIX[0], "        return not self.epoch or len(request.log) > 3\n")
    ],
}


def saved_trace(project: Project, file: str = "store.py") -> Path:
    """Write the protocol to `file`, and return the path of the trace of its bug."""
    project.write(file, SOURCE)
    with project.imported(file) as module:
        verdict = check(module.nothing_is_lost, by=replay(SCHEDULE))
        assert isinstance(verdict, Broken)
        # Only the trace of a search has the header `setup`.
        searched = replace(verdict, search_size=SearchSize(1, Unit.RUNS))
        return save(trace_of(searched), Path("traces"))
