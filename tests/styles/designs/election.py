"""Two candidates ask the voters for their one vote. The winner commits its own name.

Bugs:
    votes twice: A voter grants each request.
"""

from happysim import (
    Node,
    World,
    action,
    always,
    durable,
    eventually,
    message,
    on,
    refines,
    remote,
    step_always,
    together,
)
from happysim.invariants import (
    Past,
    agreement,
    committed_on_quorum,
    logs_agree,
    monotonic,
    mutual_exclusion,
    single_leader_per_term,
)


class Voter(Node):
    bug: str = ""
    log: tuple[str, ...] = durable(())
    committed: tuple[str, ...] = ()

    @property
    def listed_log(self):
        return list(self.log)

    def grants(self, candidate):
        if not self.log or self.bug == "votes twice":
            self.log = (candidate,)
        return self.log == (candidate,)


class Candidate(Node):
    log: tuple[str, ...] = ()
    committed: tuple[str, ...] = ()
    voters: frozenset[str] = frozenset()
    quorum: int = 2

    @property
    def has_won(self):
        return bool(self.committed)

    def win(self):
        self.committed = (self.name,)


# -- plain handlers -------------------------------------------------------------------------------


@message
class Ask: ...


@message
class Vote:
    is_granted: bool


class PlainVoter(Voter):
    @on(Ask)
    def ask(self, host, sender, ask):
        host.reply(Vote(self.grants(sender)))


class PlainCandidate(Candidate):
    votes: frozenset[str] = frozenset()

    def on_start(self, host):
        host.broadcast(Ask(), to=self.voters)

    @on(Vote)
    def count(self, host, sender, vote):
        if vote.is_granted and not self.has_won:
            self.votes |= {sender}
            if len(self.votes) >= self.quorum:
                self.win()


# -- calls ----------------------------------------------------------------------------------------


class CallingVoter(Voter):
    @remote
    def ask(self, host):
        return self.grants(host.sender)


class CallingCandidate(Candidate):
    async def on_start(self, host):
        try:
            votes = await host.call_all(
                self.voters,
                CallingVoter.ask(),
                quorum=lambda votes: sum(votes.values()) >= self.quorum,
            )
        except ConnectionError:
            return
        if sum(votes.values()) >= self.quorum:
            self.win()


# -- the scenario and its properties --------------------------------------------------------------


def election(style="plain", bug="", voters="abc", quorum=2, corrupt=None, **options):
    """Return the world. `corrupt` turns the class of the voters into that of the first one."""
    voter = PlainVoter if style == "plain" else CallingVoter
    candidate = PlainCandidate if style == "plain" else CallingCandidate
    first = corrupt(voter) if corrupt else voter
    nodes = [first(voters[0], bug), *(voter(name, bug) for name in voters[1:])]
    for name in "pq":
        nodes.append(candidate(name, voters=frozenset(voters), quorum=quorum))
    return World.of(*nodes, **options)


def winners(world):
    return [node.name for node in world.nodes(Candidate) if node.has_won]


@always(election)
def one_winner(world):
    return len(winners(world)) <= 1 or "two winners"


@always(election)
def winners_have_a_vote(world):
    voted_for = {name for voter in world.nodes(Voter) for name in voter.log}
    return voted_for >= set(winners(world)) or "a winner has no vote"


@eventually(election)
def somebody_wins(world):
    return bool(winners(world))


@step_always(election)
def votes_stay(before, after):
    return before["a"].log in ((), after["a"].log) or "a vote has changed"


votes_cast = Past(frozenset(), lambda cast, voter: cast | set(voter.log), of=Voter)


@always(election)
@votes_cast.reader
def votes_once(world):
    return len(votes_cast.of(world, world["a"])) <= 1 or "a has voted twice"


class Throne(Node):
    holders: tuple[str, ...] = ()

    @action(over=["p", "q"], when=lambda self: not self.holders)
    def take(self, host, name):
        self.holders = (name,)


def throne():
    return World.of(Throne("throne"))


@refines(election, throne)
def is_a_throne(world):
    return Throne("throne", holders=tuple(winners(world)))


is_sound = together(election, one_winner, winners_have_a_vote)
one_leader = single_leader_per_term(election, term=lambda node: 1, leads="has_won")
one_holder = mutual_exclusion(election, holds="has_won")
one_decision = agreement(election, decided="committed", undecided=())
one_log = logs_agree(election, committed="committed")
is_on_a_quorum = committed_on_quorum(
    election, committed="committed", log="log", quorum=lambda names: len(names) >= 3
)
votes_never_fall = monotonic(election, "listed_log", of=Voter)
