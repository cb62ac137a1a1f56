"""An election with pre-votes and check-quorum as a node, checked by `suites.leader_election`.

Each witness takes the class of the member, and returns True if the harm occurs.
"""

from functools import partial

from happysim import Faults, Node, World, durable, message, on, suites


@message
class PreVote:
    term: int


@message
class PreVoted:
    term: int
    asked: int


@message
class Ask:
    term: int


@message
class Vote:
    term: int


@message
class Beat:
    term: int


@message
class Ack:
    term: int


class Member(Node):
    term: int = durable(0)
    vote: str | None = durable(None)
    role: str = "follower"
    leader: str | None = None
    support: frozenset = frozenset()

    def on_start(self, host):
        self.wait(host)

    def wait(self, host):
        host.set_timer("timeout", seconds=(1, 2))

    def has_quorum(self, host):
        return 2 * len(self.support) > len(host.peers) + 1

    def become(self, role):
        self.role, self.support = role, frozenset([self.name])
        self.leader = self.name if role == "leader" else None

    def step_down(self, host):
        self.become("follower")

    def observe(self, host, term):
        """Adopt `term` if it is higher, and return whether it is the current one."""
        if term > self.term:
            self.term, self.vote = term, None
            host.sync()
            self.become("follower")
        return term == self.term

    @on.timer("timeout")
    def timeout(self, host):
        self.wait(host)
        if self.role != "leader":
            self.become("probing")
            host.broadcast(PreVote(self.term + 1))
        elif self.has_quorum(host):
            self.support = frozenset([self.name])
        else:
            self.step_down(host)

    @on(PreVote)
    def pre_vote(self, host, sender, m):
        if m.term <= self.term:
            host.reply(Ack(self.term))
        elif self.leader is None:
            host.reply(PreVoted(self.term, m.term))

    @on(PreVoted)
    def pre_voted(self, host, sender, m):
        if self.role == "probing" and m.asked == self.term + 1:
            self.support |= {sender}
            if self.has_quorum(host):
                self.term, self.vote = m.asked, self.name
                host.sync()
                self.become("candidate")
                host.broadcast(Ask(self.term))

    @on(Ask)
    def ask(self, host, sender, m):
        if self.observe(host, m.term) and self.vote in (None, sender):
            self.vote = sender
            host.sync()
            host.reply(Vote(self.term))
            self.wait(host)

    @on(Vote)
    def count(self, host, sender, m):
        if self.observe(host, m.term) and self.role == "candidate":
            self.support |= {sender}
            if self.has_quorum(host):
                self.become("leader")
                self.wait(host)
                self.beat(host)

    @on.timer("beat")
    def beat(self, host):
        if self.role == "leader":
            host.broadcast(Beat(self.term))
            host.set_timer("beat", seconds=0.3)

    @on(Beat)
    def follow(self, host, sender, m):
        if self.observe(host, m.term):
            self.role, self.leader = "follower", sender
            self.wait(host)
        host.reply(Ack(self.term))

    @on(Ack)
    def ack(self, host, sender, m):
        if self.observe(host, m.term) and self.role == "leader":
            self.support |= {sender}


class StepDownClearsVote(Member):
    """A leader that loses its quorum forgets its own vote, although the term stays the same.

    Modelled on https://github.com/hazelcast/hazelcast/pull/16643
    """

    def step_down(self, host):
        super().step_down(host)
        self.vote = None
        host.sync()


class DropsLowerTerms(Member):
    """Pre-votes and their replies are dropped if their term is lower, so no term is passed on.

    Modelled on https://github.com/etcd-io/etcd/issues/8243
    """

    def pre_vote(self, host, sender, m):
        if m.term >= self.term:
            super().pre_vote(host, sender, m)

    def pre_voted(self, host, sender, m):
        if m.term >= self.term:
            super().pre_voted(host, sender, m)


def suite(kind):
    return suites.leader_election(
        kind, leads=lambda member: member.role == "leader", term="term", leader="leader"
    )


def play(world, steps):
    """Take each of the comma-separated `steps`, or skip it if it is not enabled."""
    for step in map(str.strip, steps.split(",")):
        enabled = [choice for choice in world.choices() if str(choice).startswith(step)]
        if enabled:
            world = world.after(enabled[0])
    return world


def cluster(kind):
    faults = Faults(crashes=1, restarts=0, drops=20)
    return World.of(*map(kind, ["n1", "n2", "n3"]), faults=faults)


def probe(name, other):
    return (
        f"fire {name} timeout, deliver {name} -> {other} PreVote(, "
        f"deliver {other} -> {name} PreVoted"
    )


def elect(name, other):
    return f"deliver {name} -> {other} Ask, deliver {other} -> {name} Vote"


def two_leaders_in_a_term(kind=StepDownClearsVote):
    steps = [probe("n1", "n2"), probe("n3", "n2"), elect("n1", "n2")]
    first = play(cluster(kind), ", ".join(steps))
    second = play(first, "fire n1 timeout, " + elect("n3", "n1"))
    one, other = first["n1"], second["n3"]
    return one.role == other.role == "leader" and one.term == other.term


def majority_elects_nobody(kind=DropsLowerTerms):
    steps = [probe("n1", "n2"), elect("n1", "n2"), probe("n2", "n1"), "fire n1 timeout"]
    steps += [probe("n2", "n1"), elect("n2", "n1"), *["drop n2 -> n3", "drop n1 -> n3"] * 5]
    world = play(cluster(kind), ", ".join([*steps, "crash n2"]))
    for name in ["n1", "n3"] * 10:
        world = play(world, f"fire {name} timeout" + ", deliver n1 -> n3, deliver n3 -> n1" * 4)
        if world[name].role == "leader":
            return False
    return True


CORRECT = partial(suite, Member)
BUGS = {
    "step_down_clears_vote": partial(suite, StepDownClearsVote),
    "drops_lower_terms": partial(suite, DropsLowerTerms),
}
WITNESSES = {
    "step_down_clears_vote": two_leaders_in_a_term,
    "drops_lower_terms": majority_elects_nobody,
}
