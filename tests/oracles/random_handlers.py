"""Writes random `async def` methods, to test the compiler against real coroutines."""

import random
import re
from textwrap import indent

# `Base` is `Node`, or a plain class for the real coroutines.
START = """
class Parent(Base):
    log: list = []
    items: list = [1, 2]
    table: dict = {"k": [3]}
    unordered: dict = UnorderedDict(k=[4])
    box: Box = Box([5], 0)
    scores: dict = {"a": 1, "b": 2}
    members: set = {0, 1}
    queue: deque = deque([1, 2], maxlen=3)
    lease: Lease = Lease(1)
    spare: Lease = Lease(1)
    pair: tuple = ()
    total: int = 0
    tags: int = 0
    fuel: int = 0
    is_running: bool = False

    def tag(self):
        self.tags += 1
        return self.tags

    def spend(self):
        self.fuel -= 1
        return self.fuel > 0

    def note(self, value):
        self.log.append(repr(value))
        return len(self.log) % 5

    async def add(self, host, x, *more, step=1):
        return await host.call("m", echo(x + sum(more), self.tag())) + step


class Subject(Parent):
    @action
    def grow(self, host):
        for items in (self.items, self.table["k"], self.unordered["k"], self.box.items):
            items.append(len(self.log) % 7)
        self.total += 1
        self.scores["b"] += 1
        self.queue[-1] += 1
        if self.total % 3 == 0:
            self.scores[len(self.scores)] = 0
            self.members.add(len(self.members))
            self.queue.append(0)

    @action
    def swap(self, host):
        self.items, self.table["k"] = self.table["k"], self.items
        self.box, self.unordered["k"] = Box(self.unordered["k"], 1), [9]
        self.lease, self.spare = self.spare, Lease(1)
        self.scores, self.pair = dict(self.scores), (*self.pair[:1], self.lease)

    @action
    def stop(self, host):
        host.cancel(self.run)

    @action
    def begin(self, host):
        self.is_running = True
        self.fuel = 8
        # Fields keep their identity only while a handler waits.
        self.lease, self.spare = Lease(1), Lease(1)
        self.pair = (self.lease, self.spare)
        host.start(self.run(host, self.tag()))

    async def run(self, host, tag):
        try:
            result = await self.main(host, tag % 4, tag)
        except (Exception, CancelledError) as error:
            result = type(error).__name__
        self.is_running = False
        self.note(result)

    async def add(self, host, x, *more, step=2):
        return 1 + await super().add(host, x, *more, step=step)
"""
METHOD = """
async def {name}(self, host, a, tag):
    if tag % 3:
        await host.call("m", echo(a, tag))
    b = __c = 2
    xs = {alias}
    ys = [xs, []]
    kept = ValueError(xs)
    held, both = self.lease, self.pair
    def bump(by, start=self.total):
        nonlocal b
        b += by
        return start + __c
{body}
    self.note(({noted}))
    return {result}
"""
ALIASES = ["self.items", "self.table['k']", "self.unordered['k']", "self.box.items"]
# A method ends with only some of these, so that its other locals are dead.
NOTED = ["a", "b", "__c", "xs", "ys", "kept", "xs is self.items", "kept.args[0] is ys[0]"]
NOTED += ["held is self.lease", "held is self.pair[-1]", "both is self.pair", "held is NOBODY"]
# What a loop may read while other handlers change it. Each item is a number.
ITERABLES = [
    "self.scores.values()",
    "self.members",
    "self.queue",
    "reversed(self.queue)",
    "reversed(self.items)",
    "reversed(self.scores.values())",
    "(x + b for x in self.items if x != self.total)",
    "(len(str(x)) for x in self.scores for _ in xs[:2])",
]
PAIRS = [
    "self.scores.items()",
    "enumerate(self.items, 1)",
    "enumerate(self.members)",
    "zip(self.scores, self.queue)",
    "zip(xs, self.items, strict=True)",
]

# A capital in braces is replaced: E by an expression, E0 by a leaf, and the others by a block. L is
# the body of a loop, C that of a case, and U is under a lock. W waits, and I and P are iterables.
CALL = '(await host.call("m", echo({E}, self.tag())))'
LEAVES = ["a", "b", "__c", "3", "self.total", "len(xs)", "len(ys[0])", "self.box.count", "xs[-1]"]
EXPRESSIONS = [
    *[CALL] * 6,
    "({E} + {E})",
    "({E} and {E} and {E})",
    "({E} or {E})",
    "(not {E})",
    "({E} if {E} else {E})",
    "({E} < {E} <= {E})",
    "max(*xs, {E}, 0)",
    "(b := {E})",
    "(b + (b := {E}))",
    "(b + bump({E}) + b)",
    "self.note({E})",
    "self.note((xs, {E}))",
    "self.note(f'{xs!r:>9}{b}' + str({E}))",
    "self.note(f'{xs}{await self.add(host, a)}{b:{await self.add(host, 1)}}')",
    "self.note({**self.table, {E}: {E}})",
    "self.note(dict(**self.table, z={E}))",
    "len(xs[{E}:{E}])",
    "sum([{E} for a in (1, 2) if {E}])",
    "self.note({a: {E} for a in range(2) for xs in [ys[0]]})",
    "len({{E} for a in xs[:2]})",
    "sum(a * b for a in (await self.add(host, b), 1))",
    "(lambda a, b=b: a + b)({E})",
    "(await self.add(host, {E}, *xs[:1], step={E}))",
]
OF_OUTER_METHOD = [
    "(await self.inner(host, {E}, self.tag()))",
    'sum(await host.gather(*(host.call("m", echo(x, self.tag())) for x in ({E0}, b))))',
    "sum(await host.gather(self.inner(host, {E0}, self.tag()), "
    'host.call("m", echo(b, self.tag()))))',
    "self.note(await host.gather(*[self.inner(host, x, self.tag()) for x in (a, b)], "
    "return_exceptions=True))",
]
SIMPLE = [
    "a = {E}",
    "a: int = {E}",
    "b += {E}",
    "__c = a = {E}",
    "a, (b, *_) = {E}, ({E}, 0)",
    "self.total += {E}",
    "self.box.count -= {E}",
    "self.items[-({E} % 2)] += {E}",
    "a, xs[-({E} % 2)] = {E}, b",
    "self.table[{E} % 2] = [{E}]",
    "self.table[0] = [0]\ndel self.table[{E} * 0]",
    "xs += [{E}]",
    "xs.append({E})",
    *[f"xs = {alias}" for alias in ALIASES],
    "xs = ys[1] = [{E}]",
    "ys[1].append(a)",
    "ys = [ys[0], self.unordered['k']]",
    "self.items = list(xs)",
    "self.items = xs = [{E}]",
    "if {E} == 2: return {E}",
    "if {E} == 3: raise ValueError({E}) from kept",
    "if {E} == 1: raise kept",
    "assert {E} != 3, {E}",
    "if {E} == 4: del __c",
    "self.note((a, b, xs, ys, xs is self.items))",
    "held = [self.lease, self.spare, Lease(1), NOBODY][{E} % 4]",
    "self.spare = held",
    "self.pair = both = (held, Lease({E}))",
    "self.note((held is self.lease, {E}, held is self.spare, both[0] is held))",
    "self.scores['b'] = {E}",
    "if {E} == 2: raise Frozen(code={E})",
    "if {E} == 2: raise Slotted(code={E})",
    "if {E} == 0: next(iter(()))",
    "self.note(({E}, type(sys.exception())))",
    "self.note(({E}, locals().get('b')))",
]
JUMPS = ["if {E} % 2: break", "if {E} % 2: continue"]
COMPOUND = [
    "if {E}:\n{B}",
    "if {E}:\n{B}elif {E}:\n{B}else:\n{B}",
    "for a in range(2):\n{L}else:\n{B}",
    "for a, b in enumerate(xs[:2]):\n{L}",
    "for a in self.items:\n    if not self.spend(): break\n{L}",
    "for a in {I}:\n    if not self.spend(): break\n    self.note((a, {W}))\n{L}",
    "for _, a in {P}:\n    if not self.spend(): break\n    self.note((_, a, {W}))\n{L}else:\n{B}",
    "try:\n{B}    raise Slotted(code=b)\nexcept (Frozen, Slotted) as error:\n"
    "    self.note(({W}, error.code, type(error.__context__)))\n{B}",
    "steps = range({E} % 3)\nfor a in steps:\n{L}    self.note(steps)",
    "while self.spend() and {E}:\n{L}else:\n{B}",
    "while True:\n    if not self.spend(): break\n{L}",
    "try:\n{B}finally:\n{B}",
    "try:\n{B}except ValueError:\n{B}except KeyError:\n{B}    raise\nelse:\n{B}",
    "d = {E}\ntry:\n{B}except Exception:\n    self.note(d)",
    "try:\n{B}except CancelledError:\n{B}    raise",
    "try:\n{B}except (ValueError, KeyError) as error:\n    a = {E}\n"
    "    self.note((error, error.__cause__, error is kept))\nfinally:\n{B}",
    "with suppress(KeyError, ValueError):\n{B}",
    "with Scope(self.log, {E} > 2) as b, Scope(self.log, False):\n{B}",
    "match {E}:\n    case 1:\n{C}    case b:\n{C}",
    "match {E}, b:\n    case (1 | 2, a) if {E}:\n{C}    case (b, _) if {E}:\n{C}",
]
LOCKED = 'async with host.lock("ab"[b % 2]):\n{U}'


def random_source(seed):
    """Return the classes of the program `seed`. `Subject` has the random methods."""
    rng = random.Random(seed)
    methods = []
    for name in ("main", "inner"):
        body = indent(_Writer(rng, is_outer=name == "main").block(2), "    ")
        noted = ", ".join(rng.sample(NOTED, rng.randint(1, len(NOTED))))
        parts = {"alias": rng.choice(ALIASES), "noted": noted, "result": rng.choice("ab1")}
        methods.append(METHOD.format(name=name, body=body, **parts))
    text = "".join(methods)
    if rng.random() < 0.25:  # Then no identity of immutable values is saved.
        text = text.replace(" is ", " == ")
    return START + indent(text, "    ")


class _Writer:
    def __init__(self, rng, is_outer):
        self._rng = rng
        self._expressions = EXPRESSIONS + OF_OUTER_METHOD * is_outer
        # Only the inner method locks, and never twice, so no task waits for itself.
        self._may_lock = not is_outer

    def block(self, depth, is_in_loop=False):
        kinds = SIMPLE + JUMPS * 2 * is_in_loop
        if depth:
            kinds = kinds + COMPOUND * 2 + [LOCKED] * 8 * self._may_lock
        count = self._rng.randint(1, 3 if depth == 2 else 2)
        chosen = [self._rng.choice(kinds) for _ in range(count)]
        return "".join(self._statement(text, depth, is_in_loop) + "\n" for text in chosen)

    def _statement(self, text, depth, is_in_loop):
        def part(match):
            key = match[1]
            if key == "E":
                return self._value(2, is_in_comprehension=False)
            if key in "IPW":
                return self._rng.choice(
                    {"I": ITERABLES, "P": PAIRS, "W": [CALL.format(E="a")]}[key]
                )
            may_lock = self._may_lock
            self._may_lock &= key != "U"
            block = self.block(depth - 1, is_in_loop or key == "L")
            self._may_lock = may_lock
            return indent(block, " " * (8 if key == "C" else 4))

        return re.sub(r"\{([EBLCUIPW])\}", part, text)

    def _value(self, depth, is_in_comprehension):
        if not depth or self._rng.random() < 0.4:
            return self._rng.choice(LEAVES)
        text = self._rng.choice(self._expressions)
        if is_in_comprehension and ":=" in text:
            text = CALL
        is_inside = is_in_comprehension or " for " in text
        return re.sub(
            r"\{E(0?)\}", lambda m: self._value(0 if m[1] else depth - 1, is_inside), text
        )
