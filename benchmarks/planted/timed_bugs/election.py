"""Raft's elections and heartbeats on three servers, without a log. Three of the models extend it.

A server that has heard from a leader, or has restarted, is *loyal* for one election timeout: it
does not campaign, and ignores requests for its vote unless they come from a leadership transfer
(Ongaro's thesis, sections 3.10 and 4.2.3). Once per election timeout, a leader steps down if no
follower has answered since the last check (CheckQuorum).
"""

from happysim import Node, durable, message, on

NAMES = ("n1", "n2", "n3")


@message
class RequestVote:
    term: int
    is_transfer: bool


@message
class Vote:
    term: int


@message
class Heartbeat:
    term: int
    stamp: float


@message
class Ack:
    term: int
    stamp: float | None


class Server(Node):
    heartbeat_seconds: float
    election_seconds: float
    buggy: bool
    term: int = durable(0)  # A server votes only as it enters a term, and so at most once in each.
    role: str = "follower"
    is_loyal: bool = False
    has_quorum: bool = False

    def on_start(self, host):
        self.follow(host, self.term)
        if self.term:
            self.be_loyal(host)

    def follow(self, host, term):
        if self.role == "leader":
            host.cancel_timer("heartbeat")
            host.cancel_timer("check_quorum")
            self.on_deposed(host)
        self.term, self.role = term, "follower"
        host.set_timer("election", seconds=(self.election_seconds, 2 * self.election_seconds))

    def be_loyal(self, host):
        self.is_loyal = True
        host.set_timer("loyalty", seconds=self.election_seconds)

    @on.timer("loyalty")
    def end_loyalty(self, host):
        self.is_loyal = False

    @on.timer("election")
    def time_out(self, host):
        self.campaign(host, is_transfer=False)

    def campaign(self, host, is_transfer):
        self.follow(host, self.term + 1)
        self.role = "candidate"
        host.broadcast(RequestVote(self.term, is_transfer))

    @on(RequestVote)
    def vote(self, host, sender, msg):
        if msg.term > self.term and (msg.is_transfer or not self.has_leader()):
            self.follow(host, msg.term)
            host.reply(Vote(msg.term))

    def has_leader(self):
        return self.is_loyal or self.role == "leader"

    @on(Vote)
    def win(self, host, sender, msg):
        if self.role == "candidate" and msg.term == self.term:
            self.role, self.has_quorum = "leader", False
            host.cancel_timer("election")
            host.set_timer("check_quorum", seconds=self.election_seconds)
            self.on_elected(host)
            self.send_heartbeats(host)

    @on.timer("heartbeat")
    def send_heartbeats(self, host):
        host.broadcast(Heartbeat(self.term, self.stamp(host)))
        host.set_timer("heartbeat", seconds=self.heartbeat_seconds)

    @on(Heartbeat)
    def acknowledge(self, host, sender, msg):
        if msg.term < self.term:
            host.reply(Ack(self.term, None))
        else:
            self.follow(host, msg.term)
            self.be_loyal(host)
            host.reply(Ack(self.term, msg.stamp))

    @on(Ack)
    def count(self, host, sender, msg):
        if msg.term > self.term:
            self.follow(host, msg.term)
        elif self.role == "leader" and msg.term == self.term and msg.stamp is not None:
            self.has_quorum = True
            self.on_acknowledged(msg.stamp)

    @on.timer("check_quorum")
    def check_quorum(self, host):
        if self.has_quorum:
            self.has_quorum = False
            host.set_timer("check_quorum", seconds=self.election_seconds)
        else:
            self.follow(host, self.term)

    def stamp(self, host):
        """Return the value that the acknowledgements of a new heartbeat are to echo."""
        return 0

    def on_acknowledged(self, stamp):
        pass

    def on_elected(self, host):
        pass

    def on_deposed(self, host):
        pass


def leaders(world):
    return [name for name in NAMES if world[name].role == "leader"]


def others(name):
    return [each for each in NAMES if each != name]
