"""Phi accrual failure detection: a pause raises phi, but only a crash exceeds the threshold."""

import sys
from dataclasses import field

from happysim import Host, Node, PhiAccrualDetector, Simulation, World, always, message, on
from happysim.faults import Crash, Pause, at

THRESHOLD = 8.0  # phi = 8: one heartbeat in 10^8 from a live server would be this late


@message
class Heartbeat: ...


class Server(Node):
    def on_start(self, host: Host) -> None:
        self.beat(host)

    @on.timer("beat")
    def beat(self, host: Host) -> None:
        host.send("monitor", Heartbeat())
        host.set_timer("beat", (0.9, 1.1))


class Monitor(Node):
    detector: PhiAccrualDetector = field(default_factory=PhiAccrualDetector)
    phi: float = 0.0

    @on(Heartbeat)
    def hear(self, host: Host, sender: str, heartbeat: Heartbeat) -> None:
        self.detector.heartbeat(host.now / 1e9)
        self.sample(host)

    @on.timer("sample")
    def sample(self, host: Host) -> None:
        self.phi = self.detector.phi(host.now / 1e9)
        host.set_timer("sample", 0.05)


def pair() -> World:
    return World.of(Server("server"), Monitor("monitor"))


@always(pair)
def no_false_alarm(world: World) -> bool | str:
    phi = world["monitor"].phi
    return phi < THRESHOLD or not world["server"].is_up or f"phi is {phi:.1f} for a live server"


def main() -> None:
    print("fault: the server pauses at 10 s for 1.2 s, and crashes at 15 s")
    faults = [at(10, Pause("server"), lasting=1.2), at(15, Crash("server"))]
    run = Simulation(pair(), seed=1, properties=[no_false_alarm], faults=faults)
    for seconds in (10, 11, 11.15, 11.5, 15, 16, 16.3, 17):
        run.run_until(seconds)
        if run.broken:
            sys.exit(f"invariant violated at {run.seconds} s: {run.broken[1]}")
        phi = run.world["monitor"].phi
        print(f"{run.seconds:>5} s: phi = {phi:5.1f}, {'alive' if phi < THRESHOLD else 'dead'}")

    if run.world["monitor"].phi < THRESHOLD:
        sys.exit("the crash was not detected within 2 s")
    print("ok: the pause caused no false alarm, and the crash was detected within 2 s")


if __name__ == "__main__":
    main()
