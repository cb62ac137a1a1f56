"""The multi-writer ABD register as a node, checked by `suites.linearizable_store`.

Any server coordinates an operation: it queries a majority, and then stores at a majority.
Each witness takes the class of the server, and returns True if reads are not linearizable.
"""

from functools import partial

from happysim import Node, Script, World, call, durable, message, on, suites


@message
class Request:
    value: str | None  # None is a read


@message
class Query:
    number: int


@message
class Found:
    number: int
    tag: tuple
    value: str | None


@message
class Store:
    number: int
    tag: tuple
    value: str | None


@message
class Stored:
    number: int


class Register(Node):
    record: tuple = durable(((0, "", 0), None))  # the tag and the value, written atomically
    numbered: int = durable(0)
    querying: dict = {}
    storing: dict = {}

    def to_all(self, host, m):
        host.broadcast(m, to=[self.name, *host.peers])

    def is_quorum(self, host, replies):
        return 2 * len(replies) > len(host.peers) + 1

    def next_tag(self, highest, number):
        return highest[0] + 1, self.name, number

    @on(Request)
    def request(self, host, sender, m):
        self.numbered += 1
        host.sync()
        for pending in (self.querying, self.storing):
            pending.pop(self.numbered - 16, None)  # its client has timed out
        self.querying[self.numbered] = (host.operation, m.value, {})
        self.to_all(host, Query(self.numbered))

    @on(Query)
    def query(self, host, sender, m):
        host.reply(Found(m.number, *self.record))

    @on(Found)
    def found(self, host, sender, m):
        if m.number not in self.querying:
            return
        operation, written, replies = self.querying[m.number]
        replies[sender] = (m.tag, m.value)
        if not self.is_quorum(host, replies):
            return
        del self.querying[m.number]
        tag, value = max(replies.values(), key=lambda reply: reply[0])
        if written is not None:
            self.spread(host, operation, Store(m.number, self.next_tag(tag, m.number), written))
        elif all(seen == tag for seen, _ in replies.values()):
            host.respond(value, to=operation)
        else:
            self.repair(host, operation, Store(m.number, tag, value))

    def repair(self, host, operation, store):
        self.spread(host, operation, store)

    def spread(self, host, operation, store):
        self.storing[store.number] = (operation, store.value, set())
        self.to_all(host, store)

    @on(Store)
    def store(self, host, sender, m):
        if m.tag > self.record[0]:
            self.record = (m.tag, m.value)
            host.sync()
        host.reply(Stored(m.number))

    @on(Stored)
    def stored(self, host, sender, m):
        if m.number in self.storing:
            operation, value, acks = self.storing[m.number]
            acks.add(sender)
            if self.is_quorum(host, acks):
                del self.storing[m.number]
                host.respond(value, to=operation)


class RepairsInBackground(Register):
    """A read that finds different replicas responds before its repair has reached a majority.

    Modelled on the proposal in https://github.com/scylladb/scylladb/issues/28125
    """

    def repair(self, host, operation, store):
        host.respond(store.value, to=operation)
        self.to_all(host, store)


class TagsCanTie(Register):
    """Two concurrent writes through one server get equal tags, so replicas keep either value.

    Modelled on https://github.com/coalesce-labs/catalyst/issues/3244
    """

    def next_tag(self, highest, number):
        return highest[0] + 1, self.name, 0


def suite(kind):
    return suites.linearizable_store(
        kind, request=lambda op: Request(op.value if op.kind == "write" else None)
    )


def play(world, steps):
    """Take each of the comma-separated `steps`, or skip it if it is not enabled."""
    for step in map(str.strip, steps.split(",")):
        enabled = [choice for choice in world.choices() if str(choice).startswith(step)]
        if enabled:
            world = world.after(enabled[0])
    return world


def writer(value):
    yield call("n1", Request(value))


def reader():
    yield call("n2", Request(None))
    yield call("n3", Request(None))


def cluster(kind):
    writers = [Script(value, writer, value) for value in "ab"]
    return World.of(*map(kind, ["n1", "n2", "n3"]), *writers, Script("r", reader))


def begin(client, server, replicas):
    steps = [f"invoke {client}, deliver {client} -> {server}"]
    for name in replicas.split():
        steps.append(f"deliver {server} -> {name} Query, deliver {name} -> {server} Found")
    return ", ".join(steps)


def finish(client, server, replicas, number=1):
    steps = [
        f"deliver {server} -> {name} Store(number={number}, deliver {name} -> {server} Stored"
        for name in replicas.split()
    ]
    return ", ".join([*steps, f"deliver {server} -> {client}"])


def reads(kind, steps):
    return [read.result for read in play(cluster(kind), ", ".join(steps)).history.of("r")]


def new_value_then_old(kind=RepairsInBackground):
    steps = [
        begin("a", "n1", "n1 n2"),
        "deliver n1 -> n1 Store",
        begin("r", "n2", "n1 n2"),
        "deliver n2 -> r",
        begin("r", "n3", "n2 n3"),
        "deliver n3 -> r",
    ]
    return reads(kind, steps) == ["a", None]


def reads_differ_after_all_writes(kind=TagsCanTie):
    steps = [
        begin("a", "n1", "n1 n2"),
        begin("b", "n1", "n1 n2"),
        finish("a", "n1", "n1 n2"),
        finish("b", "n1", "n3 n2", number=2),
        begin("r", "n2", "n1 n2"),
        finish("r", "n2", "n1 n2"),
        begin("r", "n3", "n3 n2"),
        finish("r", "n3", "n3 n2"),
    ]
    return reads(kind, steps) == ["a", "b"]


CORRECT = partial(suite, Register)
BUGS = {
    "repairs_in_background": partial(suite, RepairsInBackground),
    "tags_can_tie": partial(suite, TagsCanTie),
}
WITNESSES = {
    "repairs_in_background": new_value_then_old,
    "tags_can_tie": reads_differ_after_all_writes,
}
