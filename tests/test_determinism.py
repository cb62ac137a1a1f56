"""The same program prints the same bytes under every hash seed and every installed Python."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from properties.support.sizes import sized

ROOT = Path(__file__).resolve().parents[1]

PROGRAM = '''
from happysim import Faults, Node, Random, World, action, always, durable, message, on
from happysim import bfs, dfs, explore, uniform
from properties.support.sizes import sized


@message
class Acquire:
    wants: frozenset


@message
class Granted:
    token: int
    waiting: frozenset


class Lock(Node):
    """Grants to one of the waiting, whichever it chooses; forgets the holder in a crash."""

    token: int = durable(0)
    holder: str | None = None
    waiting: set[str] = set()
    order: dict[str, int] = {}

    @on(Acquire)
    def acquire(self, host, sender, request):
        self.waiting |= {sender} | request.wants
        for name in self.waiting:
            self.order.setdefault(name, len(self.order))
        if self.holder is None:
            self.holder = host.choose(self.waiting)
            self.waiting.discard(self.holder)
            self.token += 1
            host.broadcast(Granted(self.token, frozenset(self.waiting)), to=self.waiting | {sender})


class Client(Node):
    names: set[str] = set()
    tokens: list[int] = []

    @action(when=lambda self: not self.tokens)
    def ask(self, host):
        host.send("lock", Acquire(frozenset(self.names - {host.name})))

    @on(Granted)
    def granted(self, host, sender, grant):
        self.tokens.append(grant.token)
        self.names = self.names | grant.waiting


NAMES = {"ann", "bob", "cyd"}


def lock():
    clients = [Client(name, set(NAMES)) for name in sorted(NAMES)]
    return World.of(Lock("lock"), *clients, faults=Faults(crashes=1, drops=1, crashable=("lock",)))


@always(lock)
def tokens_are_used_once(world):
    tokens = [token for client in world.nodes(Client) for token in client.tokens]
    return len(tokens) == len(set(tokens)) or f"{tokens} in {world['lock'].order}"


def few(world):
    return len(world.in_flight) <= 2 and world["lock"].token <= 2


for policy in (bfs(), dfs(), uniform(7, runs=sized(10, 40), steps=25)):
    report = explore(lock, tokens_are_used_once, by=policy, within=few, max_worlds=sized(600, 3000))
    verdict = report[tokens_are_used_once]
    print(policy, report.worlds, report.steps, report.depth, report.handler_calls, verdict)
    for choice in verdict.schedule or ():
        print("   ", choice)

world = lock()
draw = Random(3, "walk")
for _ in range(60):
    choices = world.choices()
    print(len(choices), world.digest())
    world = world.step(draw.choice(choices))
print(world)
'''


# Prints the counts and the shrunk trace of every shipped buggy variant.
SHIPPED = """
from importlib import import_module
from happysim import explore, shrink
from happysim.search.check import group_by_scenario
from happysim.spec.property import Property
from happysim.trace.file.format import dumps
from happysim.trace.file.record import trace_of

for name in ("raft.bugs.safety", "lock.bugs.single_server", "crdt.bugs.safety"):
    found = vars(import_module(f"properties.{name}")).values()
    properties = [each for each in found if isinstance(each, Property) and each.must_break]
    for scenario, group in group_by_scenario(properties):
        report = explore(scenario, *group)
        print(report.worlds, report.steps, report.depth, report.handler_calls)
        for prop in group:
            print(dumps(trace_of(shrink(report[prop]))))
"""


# Prints a swarm's knobs and counts, and the timed and shrunk traces of the bug that it finds.
IN_TIME = """
import sys
from happysim import World, explore, shrink, swarm
from happysim.trace.file.format import dumps
from happysim.trace.file.record import trace_of
from properties.raft.bugs.safety import StepsDownForGood
from properties.raft.safety import single_leader_per_term, election_timer_is_set


def three():
    return World.of(*[StepsDownForGood(f"n{at}") for at in range(1, 4)])


stands = election_timer_is_set.over(three, name="stands")
safe = single_leader_per_term.over(three, name="safe")
policy = swarm(seed=5, runs=24, until=6.0, calm=5.0, workers=int(sys.argv[1]))
report = explore(three, safe, stands, by=policy)
print(report.handler_calls, report.depth, report[safe])
broken = report[stands]
print(broken, broken.notes)
print(dumps(trace_of(broken)))
print(dumps(trace_of(shrink(broken))))
"""


def run(python: str, seed: str, program: str = PROGRAM, *arguments: str) -> str:
    environment = {**os.environ, "PYTHONHASHSEED": seed, "PYTHONPATH": str(ROOT)}
    done = subprocess.run(
        [python, "-c", program, *arguments],
        env=environment,
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stderr
    return done.stdout


@pytest.fixture(scope="module")
def expected() -> str:
    text = run(sys.executable, "0")
    assert "act ann ask" in text
    assert "crash lock" in text
    assert "choosing" in text
    return text


@pytest.mark.parametrize("seed", sized(["1"], ["1", "12345"]))
def test_no_hash_seed_changes_a_byte(expected: str, seed: str) -> None:
    remedy = "some order depends on the hash seed; iterate in order of content, as StableSet does"
    assert run(sys.executable, seed).splitlines() == expected.splitlines(), remedy


def other_pythons() -> list[str]:
    """Return one interpreter per version from 3.11 on, oldest first, except the running one."""
    found = [shutil.which(f"python3.{minor}") for minor in range(11, 16)]
    found += sorted(map(str, Path.home().glob(".pyenv/versions/*/bin/python")))
    versions: dict[str, str] = {}
    for python in filter(None, found):
        asked = subprocess.run(
            [python, "-c", "import sys; print(*sys.version_info[:2], sep='.')"],
            capture_output=True,
            text=True,
            check=False,
        )
        version = asked.stdout.strip()
        if asked.returncode == 0 and version.startswith("3.") and int(version[2:]) >= 11:
            versions.setdefault(version, python)
    versions.pop(f"{sys.version_info.major}.{sys.version_info.minor}", None)
    return [versions[each] for each in sorted(versions)]


@pytest.mark.slow
def test_no_version_of_python_changes_a_byte(expected: str, expected_in_time: str) -> None:
    pythons = other_pythons()
    if not pythons:
        pytest.skip("no other Python from 3.11 on is at hand")
    for python in sized(pythons[-1:], pythons):
        assert run(python, "12345").splitlines() == expected.splitlines(), python
        found = run(python, "7", IN_TIME, "1")
        assert found.splitlines() == expected_in_time.splitlines(), python


@pytest.mark.slow
def test_shipped_counterexamples_are_the_same_bytes_everywhere(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    first = run(sys.executable, "0", SHIPPED)
    assert first.count("happysim trace 2") > 30
    python = [sys.executable, *other_pythons()][-1]
    monkeypatch.setenv("HAPPYSIM_KERNEL", "reference")
    assert run(python, "4242", SHIPPED).splitlines() == first.splitlines(), python


LOCAL_SET = """
from happysim import Node, World, action, message, on


@message
class Note: ...


class Sender(Node):
    @action
    def send(self, host):
        for name in {f"n{number}" for number in range(9)}:
            host.send(name, Note())
            return

    @on(Note)
    def note(self, host, sender, note): ...


print(World.of(*(Sender(f"n{number}") for number in range(9))).step("act n0 send").in_flight)
"""


@pytest.mark.slow
def test_a_set_that_a_handler_builds_has_one_order_under_each_hash_seed() -> None:
    outputs = {
        subprocess.run(
            [sys.executable, "-c", LOCAL_SET],
            env={**os.environ, "PYTHONHASHSEED": str(seed), "PYTHONPATH": str(ROOT)},
            capture_output=True,
            text=True,
            check=True,
        ).stdout
        for seed in range(4)
    }
    assert outputs == {"(<n0 -> n0 Note()>,)\n"}


@pytest.fixture(scope="module")
def expected_in_time() -> str:
    text = run(sys.executable, "0", IN_TIME, "1")
    assert "budgets: unlimited" in text
    assert " s\n" in text
    return text


@pytest.mark.slow
@pytest.mark.parametrize(
    ("seed", "workers", "kernel"), [("12345", "4", "reference"), ("1", "2", "")]
)
def test_no_number_of_workers_and_no_kernel_changes_a_byte(
    monkeypatch: pytest.MonkeyPatch, expected_in_time: str, seed: str, workers: str, kernel: str
) -> None:
    monkeypatch.setenv("HAPPYSIM_KERNEL", kernel)
    found = run(sys.executable, seed, IN_TIME, workers)
    assert found.splitlines() == expected_in_time.splitlines()
