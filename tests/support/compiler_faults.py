"""Faults that can be put into the compiler of handlers that wait, and a design for each."""

from happysim.model.waiting.compiler import aliases, intrinsics

# The lease never expires if `is` is false, so the fault hides that two clients hold the lock.
LEASE = """
from dataclasses import dataclass

from happysim import Node, World, always, remote

@dataclass(frozen=True)
class Lease:
    holder: str

class Lock(Node):
    lease: Lease | None = None

    @remote
    def acquire(self, host):
        if self.lease is not None:
            return False
        self.lease = Lease(host.sender)
        host.start(self.expire(host, self.lease))
        return True

    async def expire(self, host, lease):
        await host.sleep(10)
        if self.lease is lease:
            self.lease = None

class Client(Node):
    holds: bool = False

    async def on_start(self, host):
        self.holds = await host.call("lock", Lock.acquire())

def cluster():
    return World.of(Lock("lock"), Client("a"), Client("b"))

@always(cluster)
def is_safe(world):
    return not (world["a"].holds and world["b"].holds)
"""

# Python raises if a follower joins during the loop, and the fault hides that.
FOLLOWERS = """
from happysim import Node, World, action, always, remote

class Leader(Node):
    followers: dict[str, int] = {"a": 0}

    @remote
    def join(self, host):
        self.followers[host.sender] = 0

    @action
    async def replicate(self, host):
        for name in self.followers:
            self.followers[name] = await host.call(name, Follower.append())

class Follower(Node):
    def on_start(self, host):
        if self.name == "b":
            host.send("leader", Leader.join())

    @remote
    def append(self, host):
        return 1

def cluster():
    return World.of(Leader("leader"), Follower("a"), Follower("b"))

@always(cluster)
def is_safe(world):
    return max(world["leader"].followers.values()) <= 1
"""


def lose_identity(monkeypatch):
    """Make an immutable local a copy after an await, although a field holds the same object."""
    observed = aliases.observations_of
    monkeypatch.setattr(
        aliases, "observations_of", lambda kind: observed(kind)._replace(identity=False)
    )


def copy_in_loops(monkeypatch):
    """Make a `for` loop that waits read a copy of its items."""
    items_of = intrinsics.items_of
    monkeypatch.setattr(intrinsics, "items_of", lambda items, *rest: items_of((*items,), *rest))
