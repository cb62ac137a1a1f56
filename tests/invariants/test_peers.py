"""A skipped class that acts like a covered one is a doubt, whatever its fields are called."""

from happysim import Node, World, action, bfs, check, message, on, remote
from happysim.invariants import agreement, mutual_exclusion, single_leader_per_term


def waivers(prop):
    return [doubt.waiver for doubt in getattr(check(prop, by=bfs()), "doubts", ())]


@message
class Beat:
    term: int


class Witness(Node):
    term: int = 1

    @on(Beat)
    def hear(self, host, sender, beat):
        self.term = beat.term


class Server(Witness):
    leads: bool = False

    @action(when=lambda self: not self.leads)
    def win(self, host):
        self.leads = True
        host.send("other", Beat(self.term))


class Rewritten(Node):
    term: int = 1
    hat: str = "follower"

    @on(Beat)
    def hear(self, host, sender, beat):
        self.hat = "leader"


def test_a_class_that_handles_the_same_messages_is_a_doubt_if_it_has_a_further_field():
    def one_leader(other, **of):
        world = World.of(Server("a"), other)
        return single_leader_per_term(world, term="term", leads="leads", **of)

    assert waivers(one_leader(Rewritten("other"))) == ["skipped:Rewritten"]
    assert not waivers(one_leader(Rewritten("other"), of=Server))
    assert not waivers(one_leader(Witness("other")))


class Participant(Node):
    outcome: int | None = None

    @on(Beat)
    def hear(self, host, sender, beat):
        self.outcome = beat.term + 1


def test_an_outcome_is_another_name_for_a_decision():
    class Coordinator(Node):
        decided: int | None = None

        @action(when=lambda self: self.decided is None)
        def decide(self, host):
            self.decided = 1
            host.send("other", Beat(1))

    world = World.of(Coordinator("a"), Participant("other"))
    assert waivers(agreement(world, decided="decided")) == ["skipped:Participant"]


class Lock(Node):
    uses: int = 0

    @remote
    def acquire(self, host):
        self.uses += 1

    @remote
    def read(self, host):
        return self.uses


class Writer(Node, client=True):
    holds: bool = False

    async def on_start(self, host):
        await host.call("lock", Lock.acquire())
        self.holds = True


class Worker(Node, client=True):
    is_working: bool = False

    async def on_start(self, host):
        await host.call("lock", Lock.acquire())
        self.is_working = True


class Observer(Node, client=True):
    is_done: bool = False

    async def on_start(self, host):
        await host.call("lock", Lock.read())
        self.is_done = True


def test_so_is_a_client_that_sends_the_same_request_as_the_holders():
    def exclusion(other):
        return mutual_exclusion(World.of(Lock("lock"), Writer("a"), other), holds="holds")

    assert waivers(exclusion(Worker("b"))) == ["skipped:Worker"]
    assert not waivers(exclusion(Observer("b")))


@message
class Announce:
    term: int


class Standby(Node):
    term: int = 1
    boss: str | None = None

    @action(when=lambda self: self.boss is None)
    def take_over(self, host):
        self.boss = self.name


class Follower(Witness):
    @action(when=lambda self: self.term == 1)
    def suspect(self, host):
        self.term = 2


class Storage(Node):
    term: int = 0
    writer: str | None = None

    @on(Announce)
    def write(self, host, sender, announce):
        self.writer = sender


class User(Node):
    sent: int = 0

    @action(when=lambda self: not self.sent)
    def ask(self, host):
        self.sent += 1
        host.send("storage", Announce(1))


def test_so_is_a_class_with_a_term_and_a_further_field_that_acts_by_itself():
    def one_leader(*others, **of):
        world = World.of(Server("a"), Witness("other"), *others)
        return single_leader_per_term(world, term="term", leads="leads", **of)

    assert waivers(one_leader(Standby("b"))) == ["skipped:Standby"]
    assert not waivers(one_leader(Standby("b"), of=Server))
    assert not waivers(one_leader(Follower("b"), Storage("storage"), User("user")))
