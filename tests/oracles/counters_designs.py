"""Designs with a bug that only one rule of the proof for all values keeps it from proving."""

import json
import marshal
from collections import defaultdict, deque
from dataclasses import dataclass, field

from happysim import Node, World, action, always, message, on, quiescent, step_always
from happysim.invariants import monotonic, single_leader_per_term
from happysim.networks import duplicating


class Counter(Node):
    count: int = 0
    is_bad: bool = False

    @action
    def add(self, host):
        self.count += 1

    @action
    def look(self, host):
        self.is_bad = self.count > 7 and self.test(host)

    def test(self, host):
        return False


def one(kind=Counter):
    return World.of(kind("n"))


@always(one)
def is_good(world):
    return not world["n"].is_bad


class ByType(Counter):
    def test(self, host):
        return type(self.count) is int


class ByAliasOfType(Counter):
    def test(self, host, kind_of=type):
        return kind_of(self.count) is int


class ByIdentity(Counter):
    def test(self, host):
        nine = 9
        return self.count is nine


class ByCaughtError(Counter):
    def test(self, host):
        try:
            return deque(maxlen=self.count) is not None
        except TypeError:
            return False


class ByDefault(Counter):
    def test(self, host):
        return json.dumps(self.count, default=lambda value: None) != "null"


class ByOtherError(Counter):
    def test(self, host):
        try:
            return bool(marshal.dumps(self.count))
        except ValueError:
            return False


class ByMethodOfInt(Counter):
    def test(self, host):
        return (9).__eq__(self.count) is True


class BySet(Counter):
    def test(self, host):
        return self.count in {9, 10}


class ByText(Counter):
    def test(self, host):
        return f"{self.count}" == "9"


class BySwallowing(Counter):
    def test(self, host):
        try:
            return self.count % 2 == 0
        except BaseException:
            return False


class ByChoice(Counter):
    earlier: int = 0

    @action
    def keep(self, host):
        self.earlier = self.count

    def test(self, host):
        return self.earlier > 7 and host.choose([self.count, self.earlier]) != self.count


class ByOrder(ByChoice):
    def test(self, host):
        return self.earlier > 7 and (self.earlier,) != (self.count,)


class ByRenewedTimer(Counter):
    """Sets the timer of its next count, and then cancels that of this one."""

    @action
    def look(self, host):
        if self.count > 7:
            host.set_timer("end", self.count + 2, seconds=1)
            host.cancel_timer("end", self.count + 1)

    @on.timer("end")
    def end(self, host, count):
        self.is_bad = True


@message
class Pair:
    pair: tuple


class Quota:
    def __init__(self, used=0):
        self.used = used
        self.is_over = used > 7

    def __freeze__(self):
        return self.used

    @classmethod
    def __thaw__(cls, used):
        return cls(used)


class ByThaw(Node):
    quota: Quota = field(default_factory=Quota)
    is_bad: bool = False

    @action
    def use(self, host):
        self.is_bad = self.quota.is_over
        self.quota.used += 1


class ByChangedLoop(Node):
    """Its loop has a copy of the values, so it must raise if they change while it waits."""

    box: dict = field(default_factory=lambda: {"a": 0, "b": 1})
    is_bad: bool = False

    @action
    def add(self, host):
        self.box["a"] += 1

    @action(when=lambda self: self.box["a"] > 7)
    async def loop(self, host):
        for _ in filter(None, self.box.values()):
            await host.sleep(1)


@dataclass(frozen=True)
class Entry:
    term: int = field(compare=False)
    name: str


class ByOrderOfSet(Counter):
    """A set is in the order of its texts, in which 10 comes before 9."""

    entries: frozenset = frozenset()

    @action
    def look(self, host):
        if not self.entries and self.count > 7:
            self.entries = frozenset([Entry(self.count, "a"), Entry(self.count + 1, "b")])
        elif self.entries:
            self.is_bad = next(iter(self.entries)).name == "b"


class ByCachedHash(Counter):
    """From Python 3.14 on, a tuple keeps the hash that `send` has asked for."""

    def test(self, host):
        pair = self.count, "a"
        host.send("n", Pair(pair))
        return pair in {(9, "a")}

    @on(Pair)
    def ignore(self, host, sender, pair):
        pass


class ByOverflow(Counter):
    total: float = 0.0

    @action
    def look(self, host):
        self.total += host.now_seconds * 1e300


@dataclass(eq=False)
class Ballot:
    number: int


class Balloting(Node):
    """The first node leads in ballot 0. The other leads in that of its first count, but late."""

    count: int = 0
    ballot: Ballot | None = None
    leads: bool = False

    @action
    def add(self, host):
        if self.ballot is None:
            self.ballot = Ballot(0 if self.name == "first" else self.count)
        self.count += 1
        self.leads = self.name == "first" or self.count > 7


class Resetting(Node):
    clock: dict = field(default_factory=lambda: {"a": 0})
    is_reset: bool = False

    @action(when=lambda self: not self.is_reset)
    def add(self, host):
        self.clock["a"] += 1

    @action(when=lambda self: self.clock["a"] > 20)
    def reset(self, host):
        self.clock = defaultdict(int, a=20)
        self.is_reset = True


class Jobs(Node):
    number: int = 0
    is_open: bool = True
    ends: str = ""

    @action(when=lambda self: self.is_open)
    def begin(self, host):
        self.number += 1
        host.set_timer("end", self.number, seconds=1)

    @on.timer("end")
    def end(self, host, number):
        self.is_open = False
        self.ends = (self.ends + ".")[:5]


@always(lambda: World.of(Jobs("n")))
def few_jobs_end(world):
    return world["n"].ends != "....."


@message
class Term:
    number: int


class Listener(Node):
    """Counts the copies of one message, so that no other step leaves its state as it is."""

    count: int = 0
    earlier: int = 0

    def on_start(self, host):
        host.send("n", Term(0))

    @on(Term)
    def add(self, host, sender, term):
        self.count += 1
        if self.count > 7 and not self.earlier:
            self.earlier = self.count


@step_always(lambda: World.of(Listener("n"), network=duplicating()))
def stays_above_earlier(before, after):
    old = before["n"]
    return not 7 < old.earlier < old.count < after["n"].count


@always(one)
def text_is_short(world):
    return str(world["n"].count) != "12"


class Leader(Node):
    """Announces each of its terms. From some term on, the follower leads in the one before."""

    term: int = 0
    leads: bool = False

    @action
    def campaign(self, host):
        self.term += 1
        self.leads = True
        host.send("follower", Term(self.term))


class Follower(Node):
    term: int = 0
    leads: bool = False

    @on(Term)
    def follow(self, host, sender, term):
        self.term = term.number - 1
        self.leads = term.number > 7


class Sinking(Node):
    count: int = 0
    has_sunk: bool = False

    @action(when=lambda self: not self.has_sunk)
    def add(self, host):
        self.count += 1

    @action(when=lambda self: self.count > 20)
    def sink(self, host):
        self.count = 20
        self.has_sunk = True


class Stopping(Node):
    """Comes to rest only if the timer that a constant has set is cancelled by a counter."""

    count: int = 0
    has_stopped: bool = False

    def on_start(self, host):
        host.set_timer("again", 9, seconds=1)

    @on.timer("again")
    def again(self, host, number):
        host.set_timer("again", number, seconds=1)
        host.send("n", Term(0))

    @on(Term)
    def ignore(self, host, sender, term):
        pass

    @action(when=lambda self: not self.has_stopped)
    def add(self, host):
        self.count += 1

    @action(when=lambda self: not self.has_stopped and self.count > 7)
    def stop(self, host):
        self.has_stopped = True
        host.cancel_timer("again", self.count)


@quiescent(lambda: World.of(Stopping("n")))
def never_rests(world):
    return not world["n"].has_stopped


one_leader = single_leader_per_term(
    lambda: World.of(Leader("leader"), Follower("follower")), term="term", leads="leads"
)
never_sinks = monotonic(lambda: World.of(Sinking("n")), "count")
clock_rises = monotonic(lambda: World.of(Resetting("n")), "clock")
one_leader_per_ballot = single_leader_per_term(
    lambda: World.of(Balloting("first"), Balloting("second")), term="ballot", leads="leads"
)
