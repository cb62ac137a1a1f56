"""`happysim mutate` makes the bugs of protocols, and only in the protocol."""

from __future__ import annotations

import ast
from collections import Counter

import pytest

from happysim.front.commands.mutate.protocol_bugs import Bug, bug_of, protocol_bugs
from happysim.front.commands.mutate.selection import balanced_sample, subjects_in, wanted_mutants

FIELD = "__import__('dataclasses').field"


@pytest.mark.parametrize(
    ("source", "wanted"),
    [
        ("term: int = durable(0)", ["term: int = 0"]),
        ("log: list = durable(factory=list)", [f"log: list = {FIELD}(default_factory=list)"]),
        ("peer: str = durable()", [f"peer: str = {FIELD}()"]),
        ("f(durable=['a', 'b'])", ["f(durable=['a'])", "f(durable=['b'])"]),
        ("f(durable=['a'])", ["f(durable=None)"]),
        ("lambda saved: f(saved or g())", ["lambda saved: f(g())"]),
        ("host.sync()", ["pass"]),
        ("await disk.flush_log()", ["pass"]),
        ("host.synchronize()", []),
        ("x = a and b and c", ["x = a and b", "x = a and c", "x = b and c"]),
        ("x = a or b", []),
        ("if a or b: return", ["if a: return", "if b: return"]),
        ("if a: return", ["if False: return"]),
        ("if a: x = 1", ["if True: x = 1"]),
        ("f(when=lambda self: a)", ["f(when=lambda self: True)"]),
        ("x = max(a, b)", ["x = a", "x = b"]),
        ("x |= a", ["x = a"]),
        ("with self.lock: x", ["if True: x"]),
        ("async with host.lock('a'), f() as g: x", ["async with f() as g: x"]),
        ("with (a_lock,  # a: b\n  b_lock,\n): x", ["with a_lock: x", "with b_lock: x"]),
        ("def f():\n if a: raise E", []),
        (
            "@remote(raises=E)\ndef f():\n if a: raise E",
            ["@remote(raises=E)\ndef f():\n if False: raise E"],
        ),
        ("with self.clock: x", []),
    ],
)
def test_each_operator_makes_exactly_these_bugs(source: str, wanted: list[str]) -> None:
    mutated = [ast.dump(ast.parse(bug.source(source))) for bug in protocol_bugs(source)]
    assert mutated == [ast.dump(ast.parse(text)) for text in wanted]


def test_a_mutant_keeps_the_numbers_of_later_lines() -> None:
    source = "def f():\n    host.sync(\n    )\n    x = (a\n        and b)\n    return x\n"
    for mutant in wanted_mutants(source, None):
        assert mutant.source(source).splitlines()[5] == "    return x"


def test_an_awaited_call_is_removed_like_a_send() -> None:
    source = "async def f(host):\n    host.send(a, b)\n    await host.call(a, b)\n"
    assert [mutant.name for mutant in wanted_mutants(source, None)] == [
        "f: host.send(a, b) -> nothing",
        "f: await host.call(a, b) -> nothing",
    ]


def test_only_code_that_the_nodes_use_is_mutated() -> None:
    source = "A = True\nB = False\ndef f(): return not A\ndef g(): return not B\nclass N: x = f\n"
    names = [mutant.name for mutant in wanted_mutants(source, {"N"})]
    assert names == ["module: True -> False", "f: not A -> A"]


MIXED = """
from happysim.sans_io import connect
from happysim.suites import state_crdt
SIZE = 3
QUORUM = 2  # protocol
class Counter:
    def add(self): return SIZE - QUORUM  # protocol
class Adopted:
    def add(self): return 1  # protocol
class Specification:
    def add(self): return 1
class Voter(Node):
    grants: int = ghost(0)
    def vote(self, host):
        self.grants += 1
        logger.info(1)
        host.reply(1)  # protocol
class Raft:
    def tick(self): return 1  # protocol
Server = connect(
    Raft,
    returns=True,
    durable=["term"],  # protocol
)
def update(replica): return 1
def client(): yield 1
def serve(): return 1  # protocol
def scenario(size=2):
    async def worker(): return 1  # protocol
    nodes = Voter("v", Adopted()), Script("c", client), program("s", serve), program("w", worker)
    return World.of(*nodes, faults=Faults(crashes=1))
laws = state_crdt(Counter, updates=update, replicas=SIZE, operations=2)
election = suites.leader_election(Server, nodes=3)
atomic = linearizable(scenario, Specification, limit=1)
async def test_voter(): return Voter("v", 1)
"""


def test_checks_and_what_only_they_use_are_not_mutated() -> None:
    found = wanted_mutants(MIXED, {"Voter", "Server", *subjects_in(MIXED)}, {"atomic"})
    marked = {at for at, line in enumerate(MIXED.split("\n"), 1) if line.endswith("# protocol")}
    assert {mutant.line for mutant in found} == marked


def test_a_sample_has_each_kind_of_bug_and_few_general_mutants() -> None:
    guards = "".join(f"    if a > {number}: f({number})\n" for number in range(30))
    source = f"term: int = durable(0)\ndef g():\n    host.sync()\n{guards}"
    chosen = balanced_sample(wanted_mutants(source, None), 10, seed=1)
    wanted = {Bug.FORGOTTEN_FIELD: 1, Bug.DROPPED_SYNC: 1, Bug.DROPPED_GUARD: 6, None: 2}
    assert Counter(map(bug_of, chosen)) == wanted
    assert not any(mutant.before.isdigit() for mutant in chosen)
