"""A traitor sends what its class could send from another state, and forges nothing."""

from __future__ import annotations

import pickle
from dataclasses import replace

import pytest

from happysim import (
    Faults,
    Node,
    Script,
    Timing,
    World,
    action,
    adopt,
    always,
    bfs,
    call,
    check,
    durable,
    guided,
    linearizable,
    message,
    on,
    quiescent,
    reachable,
    replay,
    show,
    shrink,
    simulated,
    uniform,
)
from happysim.errors import ProtocolError
from happysim.faults import byzantine
from happysim.model.note import NoteKind
from happysim.networks import Disconnected, ordered, tcp
from happysim.objects import Read, Register, Write
from happysim.sans_io import connect

# -- an election ---------------------------------------------------------------------------------


@message
class Ask: ...


@message
class Vote:
    candidate: str


class Voter(Node):
    has_voted: bool = durable(False)

    @on(Ask)
    def vote(self, host, sender, ask):
        if not self.has_voted:
            self.has_voted = True
            host.reply(Vote(sender))


class Candidate(Node):
    voters: frozenset[str]
    votes: frozenset[str] = frozenset()

    def on_start(self, host):
        host.broadcast(Ask(), to=self.voters)

    @on(Vote)
    def count(self, host, sender, vote):
        if vote.candidate == self.name:
            self.votes |= {sender}


def election(honest="ab", voter=Voter, lies=(("traitor", True),), **options):
    """All votes but one win. That survives the traitor `t` only if three voters are honest."""
    candidates = [Candidate(name, frozenset(f"{honest}t")) for name in "xy"]
    traitor = byzantine(voter, **dict(lies))
    return World.of(*map(voter, honest), traitor("t"), *candidates, **options)


@always(election)
def one_winner(world):
    return not all(len(node.voters - node.votes) <= 1 for node in world.nodes(Candidate))


class LeasingVoter(Voter):
    until: float = 0

    def vote(self, host, sender, ask):
        if host.now_seconds >= self.until:
            self.until = host.now_seconds + 100
            host.reply(Vote(sender))


class SlowVoter(Voter):
    def vote(self, host, sender, ask):
        if not self.has_voted:
            self.has_voted = True
            host.set_timer("answer", sender, seconds=1)

    @on.timer("answer")
    def answer(self, host, candidate):
        host.send(candidate, Vote(candidate))


class Ballot:
    def __init__(self):
        self.candidate = None

    def mark(self, candidate):
        self.candidate = self.candidate or candidate
        return self.candidate == candidate


class AdoptingVoter(Voter):
    ballot: Ballot = adopt(Ballot())

    def vote(self, host, sender, ask):
        if self.ballot.mark(sender):
            host.reply(Vote(sender))


class ConnectionVoter(Voter):
    def vote(self, host, sender, ask):
        if host.connection == host.connection_to(sender):
            super().vote(host, sender, ask)


TIMING = Timing(latency=(0.1, 1))
WAYS = {
    "default": (None, {}),
    "bfs": (bfs(), {}),
    "reduced": (bfs(reduce=True), {}),
    "symmetric": (bfs(), {"symmetric": ("x", "y")}),
    "uniform": (uniform(1, runs=1000), {}),
    "guided": (guided(1, runs=1000), {}),
    "simulated": (simulated(1, runs=1000, until=5), {"timing": TIMING}),
    "timed": (guided(1, runs=2000), {"timing": TIMING, "voter": LeasingVoter}),
    "crashes": (bfs(), {"faults": Faults(crashes=1, crashable=("t",))}),
    "tcp": (bfs(), {"network": tcp(), "voter": ConnectionVoter}),
    "timers": (bfs(), {"voter": SlowVoter}),
    "adopted": (bfs(), {"voter": AdoptingVoter}),
}


@pytest.mark.parametrize(("by", "options"), WAYS.values(), ids=WAYS)
def test_a_traitor_that_votes_twice_breaks_three_voters_but_not_four(by, options):
    shorter = replace(by, runs=30) if hasattr(by, "runs") else by
    correct = check(one_winner.over(election, honest="abc", **options), by=shorter)
    assert not correct.broken
    (limit,) = (note for note in correct.notes if "other_states=" in note)
    assert limit.kind is NoteKind.ASSUMPTION

    found = shrink(check(one_winner.over(election, **options), by=by))
    assert "lie Vote(" in show(found)
    assert check(found.of, by=replay([str(step) for step in found.schedule])).broken


@pytest.mark.parametrize("by", [bfs(), simulated(1, runs=2, until=5)], ids=["bfs", "simulated"])
def test_a_pass_without_a_traitor_names_that_option_and_does_not_warn(by):
    verdict = check(one_winner.over(election, lies=(("replays", 1),)), by=by)
    assert not verdict.broken
    (limit,) = (note for note in verdict.notes if "traitor=True" in note.brief)
    assert not limit.is_caveat


def test_a_traitor_need_not_lie():
    @quiescent(election)
    def both_get_its_vote(world):
        return all("t" in node.votes for node in world.nodes(Candidate))

    assert check(both_get_its_vote, by=bfs()).broken


def test_an_exception_in_another_state_is_not_a_violation():
    class Pedant(Node):
        asked: int = 0

        @on(Ask)
        def vote(self, host, sender, ask):
            self.asked += 1
            assert sender == " xy"[self.asked]

    world = election(voter=Pedant).after("deliver x -> t Ask()", "deliver y -> t Ask()")
    assert world["t"].asked == 2


def test_a_traitor_may_be_upgraded_to_a_class_with_other_fields():
    upgrades = (("t", byzantine(AdoptingVoter, traitor=True)),)
    faults = Faults(crashes=1, crashable=("t",), upgrades=upgrades)
    assert check(one_winner.over(election, honest="abc", faults=faults), by=bfs()).holds


def test_the_class_of_a_traitor_can_be_sent_to_an_executor():
    cloudpickle = pytest.importorskip("cloudpickle")
    election()
    traitor = pickle.loads(cloudpickle.dumps(byzantine(Voter, traitor=True)))
    assert issubclass(traitor, Voter)


class Library:
    def __init__(self, name, peers):
        self.outbox = [] if name == "t" else [("t", {"type": "ask"})]
        self.has_voted = self.has_won = False

    def receive(self, sender, message):
        if message["type"] == "vote":
            self.has_won = True
        elif not self.has_voted:
            self.has_voted = True
            self.outbox.append((sender, {"type": "vote"}))


def test_a_connected_object_can_be_a_traitor():
    server = connect(Library, receive="receive", outbox="outbox")

    @reachable(lambda: World.of(server("x"), server("y"), byzantine(server, traitor=True)("t")))
    def both_win(world):
        return world["x"].impl.has_won and world["y"].impl.has_won

    assert check(both_win, by=bfs()).holds


# -- certificates --------------------------------------------------------------------------------


@message
class Offer:
    value: int


@message
class Signed:
    value: int


@message
class Certificate:
    value: int
    signers: frozenset[str]


class Leader(Node):
    quorum: int
    value: int | None = None
    signers: frozenset[str] = frozenset()

    @action(over=[1, 2], when=lambda self: self.value is None)
    def offer(self, host, value):
        self.value = value
        self.signed(host, self.name, signed=Signed(value))
        host.broadcast(Offer(value), to="abc")

    @on(Signed)
    def signed(self, host, sender, signed):
        if signed.value == self.value and len(self.signers) < self.quorum:
            self.signers |= {sender}
            if len(self.signers) == self.quorum:
                host.send("learner", Certificate(self.value, self.signers))


class Signer(Node):
    value: int | None = None

    @on(Offer)
    def sign(self, host, sender, offer):
        if self.value is None:
            self.value = offer.value
            host.reply(Signed(offer.value))


class Learner(Node):
    certificates: frozenset[Certificate] = frozenset()

    @on(Certificate)
    def learn(self, host, sender, certificate):
        self.certificates |= {certificate}


def signing(quorum=3, **options):
    leader = byzantine(Leader, traitor=True)("t", quorum)
    return World.of(leader, *map(Signer, "abc"), Learner("learner"), **options)


@always(signing)
def one_value_is_certified(world):
    return len({certificate.value for certificate in world["learner"].certificates}) <= 1


@always(signing)
def each_signature_is_real(world):
    for certificate in world["learner"].certificates:
        assert all(world[name].value == certificate.value for name in certificate.signers - {"t"})


@pytest.mark.slow
@pytest.mark.parametrize("options", [{}, {"network": ordered()}], ids=["unordered", "ordered"])
@pytest.mark.parametrize("quorum", [2, 3])
def test_a_leader_collects_votes_for_two_values_and_forges_none(quorum, options):
    assert check(each_signature_is_real.over(signing, quorum=quorum, **options), by=bfs()).holds
    verdict = check(one_value_is_certified.over(signing, quorum=quorum, **options), by=bfs())
    assert verdict.holds if quorum == 3 else verdict.broken


# -- which lies there are ------------------------------------------------------------------------


class Peer(Node):
    says: tuple = ()
    lock: int | None = None
    asked: int = 0

    def on_start(self, host):
        for said in self.says:
            host.send("t", said)

    @on(Ask)
    def count(self, host, sender, ask):
        self.asked += 1

    @on(Offer)
    def sign(self, host, sender, offer):
        if self.lock in (None, offer.value):
            self.lock = offer.value
            host.reply(Signed(100 * self.asked + offer.value))

    @on(Signed, Certificate)
    def ignore(self, host, sender, said): ...


def sent_after(*says, **options):
    """Return all that a traitor may send for the last of `says`, if it has not lied before."""
    traitor = byzantine(Peer, traitor=True, **options)
    world = World.of(Peer("a", says), traitor("t"), network=ordered())
    for _ in says:
        before = {sent.message for sent in world.in_flight if sent.source == "t"}
        worlds = [world.step(choice) for choice in world.choices() if choice.node == "t"]
        world = worlds[0]
    return {sent.message for one in worlds for sent in one.in_flight if sent.source == "t"} - before


def negated(said, to):
    return replace(said, value=-said.value)


def test_a_traitor_ignores_its_lock_long_after_it_took_it():
    assert Signed(3002) in sent_after(Offer(1), *[Ask()] * 30, Offer(2))


@pytest.mark.parametrize("count", [1, 3])
def test_a_traitor_answers_from_its_own_its_first_and_its_latest_other_states(count):
    sent = sent_after(*[Ask()] * 6, Offer(0), other_states=count)
    assert {Signed(0), Signed(500), Signed(600)} <= sent
    assert len(sent - {Offer(0)}) <= 2 + count


def test_mutate_alters_the_messages_of_other_states_but_not_those_of_peers():
    assert sent_after(Offer(1), Offer(2), mutate=negated) == {Offer(2), Signed(2), Signed(-2)}


def test_the_certificate_of_a_peer_is_not_copied():
    assert not sent_after(Certificate(1, frozenset("ab")))


def test_the_notice_of_a_reset_is_not_copied():
    class Watcher(Peer):
        @on(Disconnected)
        def lose(self, host, sender, notice): ...

    def pair():
        nodes = Watcher("a", (Ask(),)), byzantine(Watcher, traitor=True)("t")
        return World.of(*nodes, network=tcp(), faults=Faults(resets=1))

    steps = set()
    worlds = [pair()]
    for world in worlds:
        steps.update(world.choices())
        worlds += map(world.step, world.choices())
    assert {step.choosing for step in steps if "Disconnected" in str(step)} == {""}


def test_two_traitors_do_not_copy_each_other_forever():
    traitor = byzantine(Peer, traitor=True)

    @always(lambda: World.of(traitor("a", (Ask(),)), traitor("t")))
    def is_asked_once(world):
        return world["t"].asked <= 1

    assert check(is_asked_once, by=bfs()).holds


def test_a_traitor_gives_a_client_a_stale_value():
    class Store(Node):
        value: int | None = None

        @on(Write)
        def write(self, host, sender, write):
            self.value = write.value
            host.respond(None)

        @on(Read)
        def read(self, host, sender, read):
            host.reply(self.value)

    def client():
        yield call("t", Write(1))
        yield call("t", Read())

    def store():
        return World.of(byzantine(Store, traitor=True)("t"), Script("c", client))

    verdict = check(linearizable(store, Register()), by=bfs())
    assert "'lie None to c'" in [step.choosing for step in verdict.schedule]


@pytest.mark.parametrize(
    ("options", "complaint"),
    [
        ({"traitor": 2}, "give True or False"),
        ({"traitor": True, "other_states": 0}, "at least 1"),
        ({"silent": 1, "other_states": 4}, "add traitor=True"),
    ],
)
def test_invalid_options_are_rejected(options, complaint):
    with pytest.raises(ProtocolError, match=complaint):
        byzantine(Voter, **options)
