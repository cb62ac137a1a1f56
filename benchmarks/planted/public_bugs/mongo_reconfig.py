"""MongoDB's elections and logless reconfiguration (arXiv 2102.11960), without the oplog.

A configuration spreads with heartbeats, and is ordered by its term and version. A new primary gives
it its own term. The primary may add or remove one member once a majority has the configuration and
is in the primary's term. The first configuration here is a forced one, which has no term.

Source of the bug: SERVER-47331, as quoted in MongoDB's ticket DOCS-13582.
"""

from dataclasses import dataclass, replace

from happysim import Faults, Node, World, action, always, durable, message, on

NAMES = ("a", "b", "c", "d")
NO_TERM = 0


@dataclass(frozen=True)
class Config:
    term: int = NO_TERM
    version: int = 1
    members: frozenset[str] = frozenset(NAMES)

    def rank(self):
        return self.term, self.version


@message
class RequestVote:
    term: int
    config: Config


@message
class Vote:
    term: int


@message
class Heartbeat:
    term: int
    config: Config


@message
class HeartbeatReply:
    term: int
    config: Config


class Member(Node):
    term: int = durable(0)
    voted_in: int = durable(0)
    config: Config = durable(Config())
    role: str = "secondary"
    supporters: frozenset[str] = frozenset()  # Voters, or for a primary those with its config.

    def on_start(self, host):
        host.set_timer("election")

    def has_majority(self):
        members = self.config.members
        return 2 * len(members & (self.supporters | {self.name})) > len(members)

    def others(self):
        return sorted(self.config.members - {self.name})

    @on.timer("liveness")
    def step_down(self, host):
        self.role, self.supporters = "secondary", frozenset()
        host.cancel_timer("heartbeat")
        host.cancel_timer("liveness")
        host.set_timer("election")

    def learn(self, host, m):
        if m.term > self.term or m.config.rank() > self.config.rank():
            self.term = max(self.term, m.term)
            self.config = max(self.config, m.config, key=Config.rank)
            self.step_down(host)

    @on.timer("election")
    def campaign(self, host):
        host.set_timer("election")
        if self.name in self.config.members:
            self.term = self.voted_in = self.term + 1
            self.role, self.supporters = "candidate", frozenset()
            host.broadcast(RequestVote(self.term, self.config), to=self.others())
            self.count_votes(host)

    @on(RequestVote)
    def request_vote(self, host, sender, m):
        self.learn(host, m)
        if self.voted_in < m.term == self.term and m.config.rank() >= self.config.rank():
            self.voted_in = m.term
            host.reply(Vote(m.term))

    @on(Vote)
    def vote(self, host, sender, m):
        if self.role == "candidate" and m.term == self.term:
            self.supporters |= {sender}
            self.count_votes(host)

    def count_votes(self, host):
        if self.has_majority():
            self.role = "primary"
            host.cancel_timer("election")
            host.set_timer("liveness")
            self.install(host, self.config_on_step_up())

    def config_on_step_up(self):
        return replace(self.config, term=self.term)

    def install(self, host, config):
        self.config, self.supporters = config, frozenset()
        self.send_heartbeats(host)

    @action(when=lambda self: self.role == "primary" and self.has_majority())
    def reconfigure(self, host):
        members = self.config.members ^ {host.choose(host.peers)}
        self.install(host, Config(self.term, self.config.version + 1, members))

    @on.timer("heartbeat")
    def send_heartbeats(self, host):
        host.broadcast(Heartbeat(self.term, self.config), to=self.others())
        host.set_timer("heartbeat")

    @on(Heartbeat)
    def heartbeat(self, host, sender, m):
        self.learn(host, m)
        if m.term == self.term:
            self.step_down(host)
        host.reply(HeartbeatReply(self.term, self.config))

    @on(HeartbeatReply)
    def heartbeat_reply(self, host, sender, m):
        self.learn(host, m)
        if self.role == "primary" and (m.term, m.config) == (self.term, self.config):
            self.supporters |= {sender}
            host.set_timer("liveness")


class ForcedConfigHasNoTerm(Member):
    """Leaves a forced configuration without a term, so two primaries can each change it."""

    def config_on_step_up(self):
        return self.config if self.config.term == NO_TERM else super().config_on_step_up()


def replica_set(member=Member):
    return World.of(*map(member, NAMES), faults=Faults(crashes=1, drops=1))


@always(replica_set)
def one_primary_in_a_term(world):
    terms = [member.term for member in world.nodes(Member) if member.role == "primary"]
    assert len(set(terms)) == len(terms)


CORRECT = one_primary_in_a_term
BUGS = {"forced_config_has_no_term": CORRECT.over(replica_set, member=ForcedConfigHasNoTerm)}
