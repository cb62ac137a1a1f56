"""Three-phase commit with quorum-based recovery, after E3PC (Keidar and Dolev 1995).

Any undecided site may time out and coordinate a new attempt, numbered (round, name).
"""

from happysim import Faults, Node, World, always, durable, message, on

SITES = ["s1", "s2", "s3", "s4", "s5"]
FIRST_ATTEMPT = (1, "s1")
QUORUM = 3


@message
class CanCommit:
    pass


@message
class Vote:
    yes: bool


@message
class StateRequest:
    attempt: tuple[int, str]


@message
class State:
    attempt: tuple[int, str]
    last_attempt: tuple[int, str]
    prepared: str


@message
class Prepare:
    attempt: tuple[int, str]
    outcome: str


@message
class Ack:
    attempt: tuple[int, str]


@message
class Decide:
    outcome: str


class Site(Node):
    last_elected: tuple[int, str] = durable(FIRST_ATTEMPT)
    last_attempt: tuple[int, str] = durable((0, ""))
    prepared: str = durable("")
    decision: str = durable("")
    has_started: bool = durable(False)
    collecting: str = ""
    replies: dict = {}

    def on_start(self, host):
        if self.name == "s1" and not self.has_started:
            self.has_started, self.collecting = True, "votes"
            host.broadcast(CanCommit())
        if not self.decision:
            host.set_timer("recover", 5)

    @on(CanCommit)
    def can_commit(self, host, sender, msg):
        host.reply(Vote(host.choose([True, False])))

    @on(Vote)
    def vote(self, host, sender, msg):
        if self.collecting == "votes":
            self.replies[sender] = msg
            if not msg.yes:
                self.announce(host, "abort")
            elif len(self.replies) == len(host.peers):
                self.propose(host, "commit")

    @on.timer("recover")
    def recover(self, host):
        self.last_elected = (self.last_elected[0] + 1, self.name)
        self.collecting, self.replies = "states", {}
        host.broadcast(StateRequest(self.last_elected))
        host.set_timer("recover", 5)

    @on(StateRequest)
    def state_request(self, host, sender, msg):
        if msg.attempt > self.last_elected:
            self.last_elected, self.collecting = msg.attempt, ""
            host.reply(State(msg.attempt, self.last_attempt, self.prepared))

    @on(State)
    def state(self, host, sender, msg):
        if self.collecting == "states" and msg.attempt == self.last_elected:
            self.replies[sender] = (msg.last_attempt, msg.prepared)
            states = [(self.last_attempt, self.prepared), *self.replies.values()]
            if len(states) == QUORUM:
                self.propose(host, "commit" if self.is_committable(states) else "abort")

    def is_committable(self, states):
        return max(states)[1] == "commit"

    def propose(self, host, outcome):
        self.last_attempt, self.prepared = self.last_elected, outcome
        self.collecting, self.replies = "acks", {}
        host.broadcast(Prepare(self.last_elected, outcome))

    @on(Prepare)
    def prepare(self, host, sender, msg):
        if msg.attempt >= self.last_elected:
            self.last_elected = self.last_attempt = msg.attempt
            self.prepared, self.collecting = msg.outcome, ""
            host.reply(Ack(msg.attempt))

    @on(Ack)
    def ack(self, host, sender, msg):
        if self.collecting == "acks" and msg.attempt == self.last_elected:
            self.replies[sender] = msg
            if len(self.replies) + 1 == QUORUM:
                self.announce(host, self.prepared)

    def announce(self, host, outcome):
        host.broadcast(Decide(outcome))
        self.decide(host, self.name, Decide(outcome))

    @on(Decide)
    def decide(self, host, sender, msg):
        self.decision, self.collecting = self.decision or msg.outcome, ""
        host.cancel_timer("recover")


class AnyPrecommitWins(Site):
    """Commits if any site is prepared to, as in plain 3PC, even if a later attempt aborted."""

    def is_committable(self, states):
        return any(prepared == "commit" for _, prepared in states)


class ForgetsElection(Site):
    """Keeps `last_elected` in memory, so after a restart it obeys a replaced coordinator."""

    def on_start(self, host):
        self.last_elected = max(FIRST_ATTEMPT, self.last_attempt)
        super().on_start(host)


def transaction(site=Site):
    faults = Faults(crashes=1, partitions=1, drops=1)
    return World.of(*(site(name) for name in SITES), faults=faults)


@always(transaction)
def atomicity(world):
    return not {"commit", "abort"} <= {site.decision for site in world.nodes(Site)}


CORRECT = atomicity
BUGS = {
    "any_precommit_wins": CORRECT.over(transaction, site=AnyPrecommitWins),
    "forgets_election": CORRECT.over(transaction, site=ForgetsElection),
}
