"""The commit protocol of Egalitarian Paxos with recovery, for three replicas, in one node.

Each replica leads one instance, which has its name, and all commands conflict. The fast path needs
a reply that leaves the dependencies unchanged. The bug is from Sutra, "On the correctness of
Egalitarian Paxos" (2019), arxiv.org/abs/1906.10917.
"""

from dataclasses import dataclass, replace
from itertools import product

from happysim import Node, World, action, always

REPLICAS = ("a", "b", "c")

Ballot = tuple[int, str]


@dataclass(frozen=True)
class Record:
    """One replica's state of one instance. A `command` of None is a no-op."""

    status: str = "none"
    command: str | None = None
    deps: tuple[str, ...] = ()
    joined: Ballot = (0, "")
    voted: Ballot = (0, "")
    supports_fast_path: bool = False


@dataclass(frozen=True)
class Message:
    kind: str
    sender: str
    to: str
    instance: str
    ballot: Ballot
    record: Record | None


def messages_of(kind):
    return lambda self: {msg for msg in self.messages if msg.kind == kind}


class EPaxos(Node):
    """A replica and one reply are a quorum. A message that is never received is lost."""

    log: dict[str, dict[str, Record]] = {r: dict.fromkeys(REPLICAS, Record()) for r in REPLICAS}
    awaits: dict[str, dict[str, str | None]] = {r: dict.fromkeys(REPLICAS) for r in REPLICAS}
    own_promise: dict[str, dict[str, Record | None]] = {
        r: dict.fromkeys(REPLICAS) for r in REPLICAS
    }
    messages: set[Message] = set()

    def update(self, replica, instance, **changes):
        self.log[replica][instance] = replace(self.log[replica][instance], **changes)

    def vote(self, replica, instance, status, command, deps):
        ballot = self.log[replica][instance].joined
        self.log[replica][instance] = Record(status, command, deps, ballot, ballot)

    def with_conflicts(self, replica, instance, deps):
        known = {other for other, record in self.log[replica].items() if record.command}
        return tuple(sorted(known.union(deps) - {instance}))

    def broadcast(self, kind, replica, instance, reply=None):
        record = self.log[replica][instance]
        payload = None if kind == "prepare" else record
        self.awaits[replica][instance] = reply
        for peer in REPLICAS:
            if peer != replica:
                self.messages.add(Message(kind, replica, peer, instance, record.joined, payload))

    def reply(self, msg, kind, record=None):
        self.messages.add(Message(kind, msg.to, msg.sender, msg.instance, msg.ballot, record))

    def join(self, msg):
        """Consume a request, and return True if its receiver takes part in its ballot."""
        self.messages.remove(msg)
        record = self.log[msg.to][msg.instance]
        if record.status == "committed":
            self.reply(msg, "commit", record)
            return False
        if msg.ballot < record.joined:
            return False
        self.update(msg.to, msg.instance, joined=msg.ballot)
        self.awaits[msg.to][msg.instance] = None
        return True

    def is_awaited(self, msg):
        """Consume a reply, and return True if it completes its receiver's current phase."""
        self.messages.remove(msg)
        is_current = msg.ballot == self.log[msg.to][msg.instance].joined
        return is_current and self.awaits[msg.to][msg.instance] == msg.kind

    def start_pre_accept(self, replica, instance, command):
        deps = self.with_conflicts(replica, instance, ())
        self.vote(replica, instance, "pre_accepted", command, deps)
        self.broadcast("pre_accept", replica, instance, reply="pre_accepted")

    def start_accept(self, replica, instance, record):
        self.vote(replica, instance, "accepted", record.command, record.deps)
        self.broadcast("accept", replica, instance, reply="accepted")

    def commit(self, replica, instance):
        self.update(replica, instance, status="committed")
        self.broadcast("commit", replica, instance)

    def promise_of(self, record):
        return record

    @action(over=REPLICAS, when=lambda self, replica: self.log[replica][replica] == Record())
    def propose(self, host, replica):
        self.update(replica, replica, joined=(0, replica))
        self.start_pre_accept(replica, replica, f"put {replica}")

    @action(over=messages_of("pre_accept"))
    def on_pre_accept(self, host, msg):
        if self.join(msg) and self.log[msg.to][msg.instance].voted < msg.ballot:
            deps = self.with_conflicts(msg.to, msg.instance, msg.record.deps)
            self.vote(msg.to, msg.instance, "pre_accepted", msg.record.command, deps)
            is_fast = msg.ballot[0] == 0 and deps == msg.record.deps
            self.update(msg.to, msg.instance, supports_fast_path=is_fast)
            self.reply(msg, "pre_accepted", self.log[msg.to][msg.instance])

    @action(over=messages_of("pre_accepted"))
    def on_pre_accepted(self, host, msg):
        if not self.is_awaited(msg):
            return
        if msg.record.supports_fast_path:
            self.commit(msg.to, msg.instance)
        else:
            self.start_accept(msg.to, msg.instance, msg.record)

    @action(over=messages_of("accept"))
    def on_accept(self, host, msg):
        if self.join(msg):
            self.vote(msg.to, msg.instance, "accepted", msg.record.command, msg.record.deps)
            self.reply(msg, "accepted")

    @action(over=messages_of("accepted"))
    def on_accepted(self, host, msg):
        if self.is_awaited(msg):
            self.commit(msg.to, msg.instance)

    @action(over=messages_of("commit"))
    def on_commit(self, host, msg):
        self.messages.remove(msg)
        if self.log[msg.to][msg.instance].status != "committed":
            self.vote(msg.to, msg.instance, "committed", msg.record.command, msg.record.deps)
            self.awaits[msg.to][msg.instance] = None

    def is_waiting_for(self, replica, instance):
        record = self.log[replica][instance]
        is_needed = any(instance in other.deps for other in self.log[replica].values())
        return record.status != "committed" and (is_needed or record != Record())

    @action(over=list(product(REPLICAS, REPLICAS)), when=is_waiting_for)
    def time_out(self, host, replica, instance):
        record = self.log[replica][instance]
        self.own_promise[replica][instance] = self.promise_of(record)
        self.update(replica, instance, joined=(record.joined[0] + 1, replica))
        self.broadcast("prepare", replica, instance, reply="promise")

    @action(over=messages_of("prepare"))
    def on_prepare(self, host, msg):
        record = self.log[msg.to][msg.instance]
        if self.join(msg):
            self.reply(msg, "promise", self.promise_of(record))

    @action(over=messages_of("promise"))
    def on_promise(self, host, msg):
        if not self.is_awaited(msg):
            return
        replica, instance = msg.to, msg.instance
        records = [self.own_promise[replica][instance], msg.record]
        accepted = [record for record in records if record.status == "accepted"]
        fast = [record for record in records if record.supports_fast_path]
        if accepted:
            self.start_accept(replica, instance, max(accepted, key=lambda record: record.voted))
        elif fast and instance not in (replica, msg.sender):
            self.start_accept(replica, instance, fast[0])
        elif command := records[0].command or records[1].command:
            self.start_pre_accept(replica, instance, command)
        else:
            self.start_accept(replica, instance, Record())


class OneBallot(EPaxos):
    """Has one ballot variable, so a promise dates an old vote with the last ballot joined."""

    def promise_of(self, record):
        return replace(record, voted=record.joined)


def replicas(model=EPaxos):
    return World.of(model("epaxos"))


@always(replicas)
def commits_agree(world):
    committed = {
        (instance, (record.command, record.deps))
        for log in world["epaxos"].log.values()
        for instance, record in log.items()
        if record.status == "committed"
    }
    return len(committed) == len(dict(committed))


CORRECT = commits_agree
BUGS = {"one_ballot": CORRECT.over(replicas, model=OneBallot)}
