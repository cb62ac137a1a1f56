"""The Omega failure detector with adaptive timeouts, kept in ms in a record for each peer.

A node leads if it suspects every node with a smaller name. Silence of 3 minutes, or 360 ticks,
causes a suspicion, and each false one doubles that timeout, up to 12 minutes. Eventually the dead
are suspected and the live are not, so only the smallest live node leads.
"""

from dataclasses import dataclass

from happysim import Node, message, on, suites

TICK_MS = 500


@dataclass
class Peer:
    silent_ms: int = 0
    timeout_ms: int = 180_000

    def is_suspected(self):
        return self.silent_ms > self.timeout_ms


@message
class Alive: ...


class Member(Node):
    seniors: dict[str, Peer] = {}

    def leads(self):
        return all(peer.is_suspected() for peer in self.seniors.values())

    def on_start(self, host):
        self.seniors = {name: Peer() for name in host.peers if name < self.name}
        host.set_timer("tick", seconds=TICK_MS / 1000)

    @on.timer("tick")
    def tick(self, host):
        for peer in self.seniors.values():
            if not peer.is_suspected():
                peer.silent_ms += TICK_MS
        host.broadcast(Alive(), to=[name for name in host.peers if name > self.name])
        host.set_timer("tick", seconds=TICK_MS / 1000)

    @on(Alive)
    def hear(self, host, sender, alive):
        peer = self.seniors[sender]
        if peer.is_suspected():
            peer.timeout_ms = min(2 * peer.timeout_ms, 720_000)
        peer.silent_ms = 0


election = suites.leader_election(Member, leads="leads", nodes=3, timeout=180.0)

PROPERTIES = [
    election["never_stuck[transient_faults]"],
    election["never_stuck[permanent_crashes]"],
]
