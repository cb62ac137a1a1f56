"""Seeded random models in one node, as the source text of a module."""

from __future__ import annotations

from random import Random

HEAD = """
import copy
from collections import Counter, deque
from dataclasses import asdict, dataclass, replace
from enum import Enum
from typing import Any

from happysim import *
from happysim.specifications import UnorderedDict

class Side(Enum):
    LEFT, RIGHT = 1, 2

@dataclass(frozen=True)
class Vote:
    number: int
    side: Side

@dataclass
class Box:
    items: list
"""

# For each field: its initial value, statements that write a number X, and numbers read from it.
FIELDS = {
    "count": ("0", ["S.count = X % 3", "S.count = (S.count + 1) % 4"], ["S.count"]),
    "large": ("-2**29", ["S.large = [-2**29 - 1, 2**29, 2**70][X % 3]"], ["S.large % 3"]),
    "mixed": (
        "0",
        ["S.mixed = [1, True, 1.0, None, 'a', b'a', (), (1,), (True,)][X % 9]"],
        ["len(repr(S.mixed))"],
    ),
    "flag": ("durable(False)", ["S.flag = X > 0", "S.flag ^= True"], ["int(S.flag)"]),
    "seen": ("ghost(0)", ["S.seen = max(S.seen, X % 2)"], ["S.seen"]),
    "row": (
        "[0, 0]",
        ["S.row[X % 2] = X % 3", "S.row.reverse()", "S.rotate()", "S.the_row()[0] = X % 2"],
        ["S.row[0]", "sum(S.row)", "len(S.places())", "S.places().pop()"],
    ),
    "rows": ("[[], []]", ["S.rows[X % 2][:] = [X % 2]", "S.rows.reverse()"], ["len(S.rows[0])"]),
    "pair": ("(0, [0])", ["S.pair[1][0] = X % 2", "S.pair = X % 2, [1]"], ["S.pair[1][0]"]),
    "numbers": (
        "set()",
        ["S.numbers.add(X % 3 * 5)", "S.numbers -= {X % 3 * 5}", "S.numbers and S.numbers.pop()"],
        ["len(S.numbers)", "next(iter(S.numbers), 0)"],
    ),
    "sent": (
        "set()",
        ["S.sent.add(('a', X % 2 * 10))", "S.sent.add(('a', 2))", "S.sent = {*S.sent, 'b', 1}"],
        ["len(str([*S.sent][:1]))"],
    ),
    "votes": (
        "frozenset()",
        ["S.votes |= {Vote(X % 2, Side.LEFT)}", "S.votes = frozenset([Vote(0, Side.RIGHT)])"],
        ["sum(each.number for each in S.votes)", "[0, *(v.side.value for v in S.votes)][-1]"],
    ),
    "table": ("{}", ["S.table[X % 2] = X % 3", "S.table.pop(0, 0)"], ["next(iter(S.table), 2)"]),
    "named": ("{}", ["S.named[Name('ab'[X % 2])] = 1"], ["ord([*S.named, 'c'][0])"]),
    "owners": ("UnorderedDict()", ["S.owners[X % 3] = [1]"], ["next(iter(S.owners), 3)"]),
    "tally": ("Counter()", ["S.tally[X % 2] = 1"], ["S.tally[0]"]),
    "queue": ("deque(maxlen=2)", ["S.queue.append(X % 2)"], ["sum(S.queue)"]),
    "box": ("Box([0])", ["S.box.items[0] = X % 2"], ["S.box.items[0]"]),
}
HELPERS = """
    def places(self):
        return [at for at, each in enumerate(self.row) if not each] + [2]

    def the_row(self):
        return self.row

    def rotate(self):
        self.row.append(self.row.pop(0))
"""
CHOICES = [
    "host.choose([0, 1, 1, 2])",
    "host.choose(range(X % 3))",
    "host.choose({3, 10})",
    "host.choose(self.places())",
    "host.choose([[0], [1]]).pop()",
    "host.random.randint(0, 1)",
]
OF_WHOLE = [
    "len(str(vars(S)['row']) + [*vars(S)][0]) + vars(S)['count']",
    "copy.copy(S).count",
    "int(type(S) is Model) + len(S.name)",
]
RARE = [
    "assert X != 2, 'two'",
    "vars(self).update(count=X % 2)",
    "self.row[:] = copy.deepcopy(self).row[::-1]",
    "del self.count; self.count = 1",
    "host.sync()",
]


def source_of(seed: int) -> str:
    """Return a module with a `scenario`, its `PROPERTIES` and `OPTIONS` for `explore`."""
    random = Random(seed)
    names = list(dict.fromkeys(["count", "row", *random.sample(sorted(FIELDS), 4)]))

    def number(node: str) -> str:
        reads = OF_WHOLE if random.random() < 0.05 else FIELDS[random.choice(names)][2]
        return f"({random.choice(reads)})".replace("S.", f"{node}.").replace("(S)", f"({node})")

    def condition(node: str) -> str:
        parts = [f"{number(node)} % 3 != {random.randrange(3)}" for _ in range(2)]
        return random.choice([" or ", " or ", " and "]).join(parts)

    def statement(has_value: bool) -> str:
        writes = RARE if random.random() < 0.04 else FIELDS[random.choice(names)][1]
        chosen = random.choice(CHOICES).replace("X", number("self"))
        value = random.choice([number("self"), chosen, chosen, "value" if has_value else "1"])
        first, _, rest = random.choice(writes).replace("S.", "self.").partition("X")
        text = first + (f"(x := {value})" + rest.replace("X", "x") if _ else "")
        return f"if {condition('self')}: {text}" if random.random() < 0.3 else text

    lines = [
        HEAD,
        "class Model(Node):",
        *(f"    {n}: Any = {FIELDS[n][0]}" for n in names),
        HELPERS,
    ]
    if random.random() < 0.2:
        lines += ["    def on_start(self, host):", "        self.count = host.choose([0, 1])"]
    for index in range(random.randint(2, 4)):
        over = random.choice(["", "", "over=[0, 1], ", "over=lambda s: [*s.places(), 2], "])
        guards = ["None", f"lambda s: {condition('s')}"]
        guards += [f"lambda s, value: value != {number('s')}"] * bool(over)
        lines.append(f"    @action({over}when={random.choice(guards)})")
        lines.append(f"    def act{index}(self, host{', value' * bool(over)}):")
        lines += [f"        {statement(bool(over))}" for _ in range(random.randint(1, 3))]

    def likely(*nodes: str) -> str:
        return " or ".join(f"({condition(random.choice(nodes))})" for _ in range(3))

    node, after = "w['m']", "v.nodes(Model)[0]"
    stated = [
        f"always(scenario)(lambda w: {likely(node)})",
        f"always(scenario)(lambda w: {number(node)} < 999 and len(w.lines()) > w['m'].is_up)",
        f"reachable(scenario)(lambda w: not ({likely(node)}))",
        f"step_always(scenario)(lambda w, v: {likely(node, after)})",
        f"step_always(scenario)(lambda w, v: {number(node)} + {number(after)} < 999)",
        f"quiescent(scenario)(lambda w: {condition(node)})",
    ]
    within = random.choice(["None", f"lambda w: {likely(node)}"])
    order = random.choice(["by=bfs()", "by=bfs()", "by=dfs()", "by=bfs(), max_depth=4"])
    lines += [
        "def scenario(): return World.of(Model('m'))",
        f"PROPERTIES = [{', '.join(random.sample(stated, random.randint(0, 4)))}]",
        f"OPTIONS = dict({order}, within={within}, max_worlds={random.randint(40, 120)})",
    ]
    return "\n".join(lines) + "\n"
