"""Small correct servers, and variants with one bug each. `canary_styles.py` runs them.

A server's state is in its annotated fields, which are immutable. Each handler gets an `io` with the
names of the `peers`, and with `send`, `respond` and `sync`.
"""

from typing import ClassVar


class Core:
    """`DURABLE` names the fields on disk. `TIMERS` has the range of seconds of each timer."""

    DURABLE = ()
    TIMERS: ClassVar = {"expire": (0.6, 1.2)}

    def start(self, io): ...

    def expire(self, io): ...

    def save(self, io):
        io.sync()

    def quorum(self, io):
        return (len(io.peers) + 1) // 2 + 1


class Unsynced:
    def save(self, io): ...


class QuorumOfTwo:
    def quorum(self, io):
        return 2


# -- elections and logs --------------------------------------------------------------------------


class Log(Core):
    """Raft's election, with a log that each leader replaces as a whole."""

    DURABLE = ("term", "vote", "log", "log_term")
    TIMERS: ClassVar = {**Core.TIMERS, "beat": (0.3, 0.3)}
    term: int = 0
    vote: str = ""
    log: tuple = ()
    log_term: int = 0
    commit: int = 0
    leads: bool = False
    voters: frozenset = frozenset()
    # The length of each peer's log, as far as the leader knows.
    lengths: tuple = ()
    # The servers that were heard since the last `expire`.
    heard: frozenset = frozenset()

    def expire(self, io):
        if self.leads and self.is_isolated(io):
            self.step_down()
        elif not (self.leads or self.heard):
            self.stand(io)
        self.heard = frozenset()

    def is_isolated(self, io):
        return len(self.heard) + 1 < self.quorum(io)

    def step_down(self):
        self.leads, self.voters, self.lengths = False, frozenset(), ()

    def stand(self, io):
        self.term, self.vote, self.voters = self.term + 1, io.name, frozenset([io.name])
        self.save(io)
        for peer in io.peers:
            io.send(peer, "ask", self.term, self.log_term, len(self.log))

    def is_current(self, io, term):
        if term > self.term:
            self.step_down()
            self.term, self.vote = term, ""
            self.save(io)
        return term == self.term

    def ask(self, io, sender, term, log_term, length):
        if self.is_current(io, term) and self.is_free(sender) and self.is_behind(log_term, length):
            self.vote = sender
            self.save(io)
            io.send(sender, "grant", term)

    def is_free(self, candidate):
        return self.vote in ("", candidate)

    def is_behind(self, log_term, length):
        return (self.log_term, len(self.log)) <= (log_term, length)

    def grant(self, io, sender, term):
        if term == self.term and self.voters and not self.leads:
            self.voters |= {sender}
            if len(self.voters) >= self.quorum(io):
                self.leads, self.log_term, self.lengths = True, term, (0,) * len(io.peers)
                self.heard = self.voters - {io.name}
                self.save(io)
                self.beat(io)

    def submit(self, io, command):
        if self.leads:
            self.log += (command,)
            self.save(io)

    def beat(self, io):
        for peer, length in zip(io.peers, self.lengths, strict=False):
            io.send(peer, "append", self.term, length, self.entries_from(length), self.commit)

    def entries_from(self, length):
        return self.log[length:]

    def append(self, io, sender, term, start, entries, commit):
        if self.is_current(io, term):
            log, self.heard = self.log[:start] + entries, frozenset([sender])
            if (term, len(log)) > (self.log_term, len(self.log)):
                self.log, self.log_term = log, term
                self.save(io)
            self.learn(commit)
        io.send(sender, "ack", self.term, len(self.log) if term == self.term else None)

    def ack(self, io, sender, term, length):
        if self.is_current(io, term) and self.leads and length is not None:
            known = dict(zip(io.peers, self.lengths, strict=True))
            known[sender] = max(known[sender], length)
            self.lengths, self.heard = (*known.values(),), self.heard | {sender}
            self.learn(sorted(self.lengths)[1 - self.copies(io)])

    def copies(self, io):
        return self.quorum(io)

    def learn(self, commit):
        self.commit = max(self.commit, commit)


class VotesTwice(Log):
    def is_free(self, candidate):
        return self.vote != candidate


class ForgetsVote(Log):
    DURABLE = ("term", "log", "log_term")


class LeadsAfterRestart(Log):
    """It takes a saved vote for a won election."""

    def start(self, io):
        if self.vote:
            self.leads, self.lengths = True, (0,) * len(io.peers)


class UnsyncedLog(Unsynced, Log): ...


class ElectedByTwo(QuorumOfTwo, Log): ...


class NeverRecovers(Log):
    """If it restarts with entries, it never applies any again."""

    is_recovering: bool = False

    def start(self, io):
        self.is_recovering = bool(self.log)

    def learn(self, commit):
        if not self.is_recovering:
            Log.learn(self, commit)


class WaitsForAll(Log):
    def copies(self, io):
        return len(io.peers) + 1


class AwaitsCommit(Log):
    """It starts no election while it has entries that only its leader can commit."""

    def stand(self, io):
        if len(self.log) == self.commit:
            Log.stand(self, io)


class LeadsWhileDeaf(Log):
    def is_isolated(self, io):
        return False


class NeverLeadsAgain(Log):
    was_deposed: bool = False

    def step_down(self):
        self.was_deposed |= self.leads
        Log.step_down(self)

    def stand(self, io):
        if not self.was_deposed:
            Log.stand(self, io)


class WantsNewerAndLonger(Log):
    """Two servers never vote for each other if one's log is newer, and the other's is longer."""

    def is_behind(self, log_term, length):
        return self.log_term <= log_term and len(self.log) <= length


class WrapsAround(Log):
    """Its buffer has 64 entries, and a leader sends the wrong ones after that."""

    def entries_from(self, length):
        return tuple(self.log[index % 64] for index in range(length, len(self.log)))


class SkipsOldEntries(Log):
    """A leader keeps only 12 entries for a follower that falls behind."""

    def entries_from(self, length):
        return self.log[length:][-12:]


class CommitsAhead(Log):
    """It commits a command that the client has not sent yet."""

    def submit(self, io, command):
        client, _, serial = command.partition("-")
        Log.submit(self, io, f"{client}-{int(serial) + 50}")


class CommitsTwice(Log):
    def submit(self, io, command):
        Log.submit(self, io, command)
        Log.submit(self, io, command)


class SkipsDuplicates(Log):
    """It is correct, and commits each command at most once."""

    def submit(self, io, command):
        if command not in self.log:
            Log.submit(self, io, command)


class Resigns(Log):
    """A leader steps down at its third timeout."""

    age: int = 0

    def is_isolated(self, io):
        self.age = (self.age + 1) % 3
        return not self.age or Log.is_isolated(self, io)


class ResignsWithoutAll(Log):
    """A leader steps down unless it hears every other server."""

    def is_isolated(self, io):
        return len(self.heard) < len(io.peers)


class Founded(Log):
    """It is correct, and n1 leads the first term without a vote."""

    def start(self, io):
        if not self.term:
            self.term, self.vote = 1, "n1"
            if io.name == "n1":
                self.leads, self.log_term, self.lengths = True, 1, (0,) * len(io.peers)
            self.save(io)


class OnlyFounded(Founded):
    """No server ever starts an election."""

    def stand(self, io): ...


class Follows(Log):
    """It is correct, and names its leader."""

    leader: str | None = None

    def append(self, io, sender, term, *rest):
        Log.append(self, io, sender, term, *rest)
        if term == self.term:
            self.follow(sender)

    def follow(self, leader):
        self.leader = leader


class FollowsFirstLeader(Follows):
    def follow(self, leader):
        self.leader = self.leader or leader


# -- consensus -----------------------------------------------------------------------------------


class Paxos(Core):
    """Single-decree Paxos. Only a proposer learns the decision, and each proposes in the end."""

    DURABLE = ("round", "promised", "accepted")
    round: int = 0
    promised: tuple = ()
    accepted: tuple = ()
    wish: str = ""
    promises: frozenset = frozenset()
    proposal: str = ""
    acceptors: frozenset = frozenset()
    decided: str | None = None

    def submit(self, io, value):
        self.wish = value
        self.expire(io)

    def expire(self, io):
        if self.wish and not self.decided:
            self.round += 1
            self.promises, self.proposal, self.acceptors = frozenset(), "", frozenset()
            self.save(io)
            self.tell_all(io, "prepare", (self.round, io.name))

    def tell_all(self, io, *message):
        for server in (io.name, *io.peers):
            io.send(server, *message)

    def prepare(self, io, sender, ballot):
        if ballot >= self.promised:
            self.promised = ballot
            self.save(io)
            io.send(sender, "promise", ballot, self.accepted)

    def promise(self, io, sender, ballot, accepted):
        if ballot[0] == self.round and self.wish and not self.proposal:
            self.promises |= {(accepted, sender)}
            if len({each for _, each in self.promises}) >= self.quorum(io):
                newest, _ = max(self.promises)
                self.proposal = newest[1] if newest else self.wish
                self.tell_all(io, "accept", ballot, self.proposal)

    def accept(self, io, sender, ballot, value):
        if ballot >= self.promised:
            self.promised, self.accepted = ballot, (ballot, value)
            self.save(io)
            io.send(sender, "confirm", ballot)

    def confirm(self, io, sender, ballot):
        if ballot[0] == self.round and self.proposal:
            self.acceptors |= {sender}
            if len(self.acceptors) >= self.quorum(io):
                self.decided = self.proposal


class CountsOldPromises(Paxos):
    def promise(self, io, sender, ballot, accepted):
        Paxos.promise(self, io, sender, (self.round, io.name), accepted)


class ReusesBallot(Paxos):
    DURABLE = ("promised", "accepted")


class DecidedByTwo(QuorumOfTwo, Paxos): ...


class DecidesConstant(Paxos):
    """It decides the value of c1, although that client may not have sent it yet."""

    def submit(self, io, value):
        self.decided = "c1-1"


# -- stores and locks ----------------------------------------------------------------------------


class Primary(Core):
    """n1 applies each operation once, and the others forward to it."""

    # The client, the number and the result of each client's last operation.
    applied: tuple = ()

    def submit(self, io, operation):
        request = operation.id, operation.client, self.number(operation)
        request += operation.kind, operation.value
        if io.name == "n1":
            self.forward(io, io.name, *request)
        else:
            io.send("n1", "forward", *request)

    def number(self, operation):
        return operation.serial

    def forward(self, io, sender, key, client, number, *operation):
        known = {each: rest for each, *rest in self.applied}
        last, result = known.get(client, (0, None))
        if number > last:
            known[client] = last, result = number, self.apply(client, *operation)
            self.applied = tuple(sorted((each, *rest) for each, rest in known.items()))
            self.save(io)
        if number == last and sender == io.name:
            io.respond(key, result)
        elif number == last:
            io.send(sender, "answer", key, result)

    def answer(self, io, sender, key, result):
        io.respond(key, result)


class Store(Primary):
    DURABLE = ("applied", "value")
    TIMERS: ClassVar = {}
    value: str | None = None

    def apply(self, client, kind, value):
        if kind == "write":
            self.value = value
        return self.value


class ReadsItsCache(Store):
    """A follower answers reads with the last value that it has seen."""

    def submit(self, io, operation):
        if operation.kind == "read" and self.value and self.trusts_cache():
            io.respond(operation.id, self.value)
        else:
            Store.submit(self, io, operation)

    def trusts_cache(self):
        return True

    def answer(self, io, sender, key, result):
        self.value = result
        io.respond(key, result)


class FailsOpen(ReadsItsCache):
    """A follower that had no answer to its last request takes over."""

    TIMERS = Core.TIMERS
    is_waiting: bool = False
    is_alone: bool = False

    def submit(self, io, operation):
        self.is_waiting = io.name != "n1"
        if self.is_alone:
            io.respond(operation.id, self.apply(operation.client, operation.kind, operation.value))
        else:
            Store.submit(self, io, operation)

    def expire(self, io):
        self.is_alone |= self.is_waiting

    def answer(self, io, sender, key, result):
        self.is_waiting = False
        ReadsItsCache.answer(self, io, sender, key, result)


class NumbersAtEachServer(Store):
    """An operation looks like a duplicate if its client has changed servers."""

    clients: tuple = ()

    def number(self, operation):
        self.clients = tuple(sorted((*self.clients, operation.client)))
        return self.clients.count(operation.client)


class UnsyncedStore(Unsynced, Store): ...


class ForgetsSessions(Store):
    DURABLE = ("value",)


class SnapshotOmitsSessions(Store):
    """Every fourth write ends its log, from which a restart rebuilds the sessions."""

    DURABLE = ("log", "value")
    log: tuple = ()

    def start(self, io):
        self.applied = tuple(sorted({each[0]: each for each in self.log}.values()))

    def forward(self, io, sender, key, client, number, kind, value):
        is_new = all(each[0] != client or each[1] < number for each in self.applied)
        if kind == "write" and is_new:
            self.log = (*self.log, (client, number, value)) if len(self.log) < 3 else ()
        Store.forward(self, io, sender, key, client, number, kind, value)


class DropsWritesWhenFull(Store):
    writes: int = 0

    def apply(self, client, kind, value):
        self.writes += kind == "write"
        return Store.apply(self, client, kind if self.writes <= 40 else "read", value)


class Lock(Primary):
    """A hold ends at the third `expire`."""

    DURABLE = ("applied", "holder", "token")
    holder: str = ""
    token: int = 0
    age: int = 0

    def apply(self, client, kind, token):
        if kind == "acquire" and not self.holder:
            self.holder, self.token, self.age = client, self.token + 1, 0
            return self.token
        if kind == "release" and token == self.token:
            self.holder = ""
        return None

    def expire(self, io):
        self.age = self.age + 1 if self.holder else 0
        if self.age == 3:
            self.holder = ""


class ForgetsToken(Lock):
    DURABLE = ("applied", "holder")


class RenewsOnDenial(Lock):
    def apply(self, client, kind, token):
        self.age = 0
        return Lock.apply(self, client, kind, token)


# -- TCP connections -----------------------------------------------------------------------------


class Mirror(Core):
    """n1 orders the writes and keeps sending its value to n2, which answers all operations."""

    DURABLE = ("version", "value")
    version: int = 0
    value: str | None = None

    def submit(self, io, operation):
        if operation.kind == "write":
            io.send("n1", "write", operation.id, operation.value)
        else:
            io.send("n2", "read", operation.id)

    def write(self, io, sender, key, value):
        self.version += 1
        self.value = value
        self.save(io)
        io.send("n2", "copy", self.version, value, sender, key)

    def expire(self, io):
        if io.name == "n1":
            io.send("n2", "copy", self.version, self.value, "", "")

    def copy(self, io, sender, version, value, origin, key):
        if self.is_newer(version):
            self.version = version
            self.value = value
            self.save(io)
        if origin:
            io.send(origin, "answer", key, value)

    def is_newer(self, version):
        return version > self.version

    def read(self, io, sender, key):
        io.send(sender, "answer", key, self.value)

    def answer(self, io, sender, key, result):
        io.respond(key, result)


class TrustsOrder(Mirror):
    """It is correct on FIFO links, but a late copy from an old connection undoes a write."""

    def is_newer(self, version):
        return True


class TrustsDelivery(Core):
    """n1 sends each command once and without its index, as if TCP never lost a message."""

    DURABLE = ("log", "commit")
    TIMERS: ClassVar = {}
    term: int = 1
    leads: bool = False
    log: tuple = ()
    commit: int = 0

    def submit(self, io, command):
        if io.name == "n1":
            self.append(io, io.name, command)
            for peer in io.peers:
                io.send(peer, "append", command)

    def append(self, io, sender, command):
        self.log += (command,)
        self.commit += 1
        self.save(io)
