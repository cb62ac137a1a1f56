"""A fenced lock on Raft: the holder pauses beyond its lease, and the store rejects its write."""

import sys

import happysim as hs
from happysim import ClientNode, FencedStore, Host, LockGrant, World, WriteAccepted, WriteRefused
from happysim.protocols.lock import AcquireLock

SERVERS = ("n1", "n2", "n3")


class Worker(ClientNode):
    """Acquires the lock, works for half a second, and writes with its fencing token."""

    token: int = 0
    outcome: str = "waiting for the lock"

    def on_start(self, host: Host) -> None:
        super().on_start(host)
        self.ask(host, AcquireLock("mutex"))

    def take_result(self, host: Host, command: AcquireLock, result: LockGrant) -> None:
        self.token, self.outcome = result.token, "working"
        host.set_timer("work", 0.5)

    @hs.on.timer("work")
    def write(self, host: Host) -> None:
        host.send("store", hs.FencedWrite(self.token, value=host.name))

    @hs.on(WriteAccepted, WriteRefused)
    def finish(self, host: Host, sender: str, answer: WriteAccepted | WriteRefused) -> None:
        self.outcome = "write accepted" if isinstance(answer, WriteAccepted) else "write rejected"


def cluster() -> World:
    servers = [hs.RaftNode(name) for name in SERVERS]
    hs.DistributedLock("mutex", servers, lease_seconds=1.0)  # the servers replicate the lock table
    return World.of(*servers, FencedStore("store"), Worker("w1", SERVERS), Worker("w2", SERVERS))


@hs.step_always(cluster)
def no_stale_write(before: World, after: World) -> bool | str:
    old, new = before["store"].value, after["store"].value
    return old is None or after[new].token >= after[old].token or f"{new} overwrote {old}"


def main() -> None:
    run = hs.Simulation(cluster(), seed=1, properties=[no_stale_write])
    run.run_until(lambda world: any(worker.token for worker in world.nodes(Worker)), within=5)
    holder = next(worker.name for worker in run.world.nodes(Worker) if worker.token)

    print(f"fault: {holder} gets the lock and pauses, as in a long garbage collection")
    run.pause(holder)
    run.run(5)
    print(f"5 s later {holder} resumes, unaware that its lease has expired")
    run.resume(holder)
    run.run(1)

    for worker in run.world.nodes(Worker):
        print(f"{worker.name}: token {worker.token}, {worker.outcome}")
    if run.broken:
        sys.exit(f"invariant violated at {run.seconds} s: {run.broken[1]}")
    if run.world[holder].outcome != "write rejected":
        sys.exit("the stale write was not rejected")
    print(f"ok: the store kept the value of {run.world['store'].value}, which has the newer token")


if __name__ == "__main__":
    main()
