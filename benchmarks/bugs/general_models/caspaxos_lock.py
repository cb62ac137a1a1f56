"""A lock without expiry on CASPaxos as a sans-I/O class, checked by `suites.fenced_lock`.

The replicated value is the holder, the last token, and each client's last acquire with its result.
Any server applies its pending requests to that value in one round.
Each witness takes the class of the server, and returns True if the harm occurs.
"""

from functools import partial

from happysim import suites
from happysim.sans_io import Timeout, connect


class Lock:
    def __init__(self, name, peers):
        self.name, self.peers, self.outbox = name, peers, []
        self.promised = (0, "")
        self.accepted = ((0, ""), (None, 0, {}))
        self.ballot, self.phase, self.replies = None, "idle", {}
        self.pending, self.outcomes, self.results = {}, {}, {}

    def acquire(self, state, client, serial):
        holder, token, sessions = state
        last, result = sessions.get(client, (-1, None))
        if serial <= last:
            return state, result if serial == last else None
        if holder is not None:
            return (holder, token, {**sessions, client: (serial, None)}), None
        return (client, token + 1, {**sessions, client: (serial, token + 1)}), token + 1

    def release(self, state, client, token):
        return ((None, *state[1:]) if self.owns(state, client, token) else state), None

    def owns(self, state, client, token):
        return state[:2] == (client, token)

    def submit(self, ticket, kind, client, argument):
        self.pending[ticket] = (kind, client, argument)
        self.results.pop(ticket, None)
        if self.phase == "idle":
            self.begin()

    def begin(self):
        self.ballot = self.promised = (self.promised[0] + 1, self.name)
        self.phase, self.replies = "prepare", {self.name: self.accepted}
        self.outbox += [(peer, ("prepare", self.ballot)) for peer in self.peers]

    def has_quorum(self):
        return 2 * len(self.replies) > len(self.peers) + 1

    def receive(self, sender, message):
        kind, ballot, *fields = message
        if kind in ("prepare", "accept") and ballot < self.promised:
            self.outbox.append((sender, ("preempted", self.promised)))
        else:
            getattr(self, f"on_{kind}")(sender, ballot, *fields)

    def on_preempted(self, sender, ballot):
        self.promised = max(self.promised, ballot)

    def on_prepare(self, sender, ballot):
        self.promised = ballot
        self.outbox.append((sender, ("promise", ballot, self.accepted)))

    def on_promise(self, sender, ballot, accepted):
        if self.phase != "prepare" or not ballot == self.ballot == self.promised:
            return
        self.replies[sender] = accepted
        if self.has_quorum():
            _, state = max(self.replies.values(), key=lambda reply: reply[0])
            self.outcomes = {}
            for ticket, (kind, client, argument) in self.pending.items():
                state, self.outcomes[ticket] = getattr(self, kind)(state, client, argument)
            self.accepted, self.phase, self.replies = (ballot, state), "accept", {self.name: None}
            self.outbox += [(peer, ("accept", ballot, state)) for peer in self.peers]

    def on_accept(self, sender, ballot, state):
        self.promised, self.accepted = ballot, (ballot, state)
        self.outbox.append((sender, ("accepted", ballot)))

    def on_accepted(self, sender, ballot):
        if self.phase != "accept" or ballot != self.ballot:
            return
        self.replies[sender] = None
        if self.has_quorum():
            for ticket, token in self.outcomes.items():
                del self.pending[ticket]
                self.results[ticket] = {"token": token}
            self.results, self.phase = dict(list(self.results.items())[-16:]), "idle"
            if self.pending:
                self.begin()


class ReleaseIgnoresToken(Lock):
    """A release checks only the client, so a late copy of it frees that client's next hold.

    Modelled on https://github.com/etcd-io/etcd/issues/22082
    """

    def owns(self, state, client, token):
        return state[0] == client


class RetryIsANewAcquire(Lock):
    """A repeated acquire is applied again, so its client is denied a lock that it holds.

    Modelled on https://github.com/hazelcast/hazelcast/pull/5602
    """

    def acquire(self, state, client, serial):
        holder, token, sessions = state
        if sessions.get(client, (-1,))[0] == serial:
            state = (holder, token, {**sessions, client: (serial - 1, None)})
        return super().acquire(state, client, serial)


def submit(lock, op):
    lock.submit(op.id, op.kind, op.client, op.serial if op.kind == "acquire" else op.value)


def suite(kind):
    server = connect(
        kind,
        receive="receive",
        outbox="outbox",
        timeouts=[Timeout("begin", when=lambda it: it.phase != "idle", seconds=(0.2, 0.6))],
        durable=["promised", "accepted"],
    )
    return suites.fenced_lock(
        server, submit=submit, results="impl.results", token="token", expires=False
    )


def cluster(kind):
    return {name: kind(name, [peer for peer in "abc" if peer != name]) for name in "abc"}


def ask(servers, name, *request):
    """Submit `request` to the server `name`, deliver all messages, and return the token."""
    servers[name].submit(request, *request)
    while busy := [server for server in servers.values() if server.outbox]:
        to, message = busy[0].outbox.pop(0)
        servers[to].receive(busy[0].name, message)
    return servers[name].results[request]["token"]


def two_clients_hold(kind=ReleaseIgnoresToken):
    servers = cluster(kind)
    first = ask(servers, "a", "acquire", "c1", 1)
    ask(servers, "b", "release", "c1", first)
    held = ask(servers, "b", "acquire", "c1", 3)
    ask(servers, "a", "release", "c1", first)  # the first attempt of the release arrives late
    return held is not None and ask(servers, "c", "acquire", "c2", 1) is not None


def nobody_gets_the_lock(kind=RetryIsANewAcquire):
    servers = cluster(kind)
    ask(servers, "a", "acquire", "c1", 1)  # the response is lost
    attempts = [(client, serial) for serial in range(1, 10) for client in ("c1", "c2")]
    return all(ask(servers, "b", "acquire", *attempt) is None for attempt in attempts)


CORRECT = partial(suite, Lock)
BUGS = {
    "release_ignores_token": partial(suite, ReleaseIgnoresToken),
    "retry_is_a_new_acquire": partial(suite, RetryIsANewAcquire),
}
WITNESSES = {
    "release_ignores_token": two_clients_hold,
    "retry_is_a_new_acquire": nobody_gets_the_lock,
}
