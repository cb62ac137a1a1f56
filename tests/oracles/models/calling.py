"""Random protocols whose nodes call each other from handlers that wait, on every network.

A node's rules are text, such as `act: call n1, count; ask: until, keep`. Its action then calls `n1`
and counts, and its remote method waits for a condition before it answers.
"""

from __future__ import annotations

from functools import lru_cache
from random import Random

from happysim import (
    Faults,
    Host,
    Node,
    action,
    duplicating,
    durable,
    on,
    ordered,
    remote,
    unordered,
)
from happysim.networks import Disconnected, causal, tcp
from tests.oracles.models.phased import COUNT_MAX, LOG_MAX, Protocol, random_constraint


@lru_cache(maxsize=64)
def _words(rules: str, cause: str) -> tuple[tuple[str, str], ...]:
    """Return each word of the rule for `cause`, with its argument or ""."""
    effects = dict(rule.split(": ") for rule in rules.split("; ") if rule)
    words = effects[cause].split(", ") if cause in effects else []
    return tuple(word.partition(" ")[::2] for word in words)


class Caller(Node):
    """Follows its `rules`. Its phase is `c` after a timeout, and `d` after a lost connection."""

    rules: str
    phase: str = "a"
    count: int = 0
    kept: int = durable(0)
    log: list[int] = durable([])
    has_acted: bool = False

    async def on_start(self, host: Host) -> None:
        await self.follow(host, "start")

    @action(when=lambda self: not self.has_acted and bool(_words(self.rules, "act")))
    async def act(self, host: Host) -> None:
        self.has_acted = True
        await self.follow(host, "act")

    @remote
    async def ask(self, host: Host) -> int:
        await self.follow(host, "ask")
        return self.count

    @remote
    def look(self, host: Host) -> int:
        return self.kept

    @on(Disconnected)
    async def lose(self, host: Host, sender: str, notice: Disconnected) -> None:
        await self.follow(host, "lost")

    async def aside(self, host: Host) -> None:
        await self.follow(host, "aside")

    async def follow(self, host: Host, cause: str) -> None:
        for word, argument in _words(self.rules, cause):
            try:
                self.change(host, word, argument)
                await self.call(host, word, argument)
                await self.wait(host, word, argument)
            except TimeoutError:
                self.phase = "c"
            except ConnectionError:
                self.phase = "d"
                self.change(host, "append", "")

    def change(self, host: Host, word: str, argument: str) -> None:
        if word == "count":
            self.count = min(self.count + 1, COUNT_MAX)
        elif word == "reset":
            self.count = 0
        elif word == "keep":
            self.kept = 1
        elif word == "go":
            self.phase = "b"
        elif word == "append" and len(self.log) < LOG_MAX:
            self.log.append(self.count)
        elif word == "start":
            host.start(self.aside(host))
        elif word == "cancel":
            host.cancel(self.aside)

    async def call(self, host: Host, word: str, peer: str) -> None:
        if word == "call":
            self.kept = await host.call(peer, Caller.ask())
        elif word == "try":
            self.kept = await host.call(peer, Caller.ask(), timeout=1)
        elif word == "look":
            self.count = min(await host.call(peer, Caller.look()), COUNT_MAX)
        elif word == "resend":
            await host.call(peer, Caller.look(), resend=1)
        elif word == "quorum":
            answers = await host.call_all(host.peers, Caller.ask(), quorum=1)
            self.kept = max(answers.values())
        elif word == "all":
            await host.call_all(host.peers, Caller.look(), timeout=1)

    async def wait(self, host: Host, word: str, peer: str) -> None:
        if word == "sleep":
            await host.sleep(1)
        elif word == "until":
            await host.until(lambda: self.count > 0)
        elif word == "hope":
            await host.until(lambda: self.phase != "a", timeout=1)
        elif word == "lock":
            async with host.lock():
                await self.call(host, "look", peer)
        elif word == "gather":
            await host.gather(self.call(host, "call", peer), self.call(host, "look", peer))


class Closer(Caller):
    """Can also close a connection of `tcp()`."""

    def change(self, host: Host, word: str, argument: str) -> None:
        if word == "close":
            host.disconnect(argument)
        super().change(host, word, argument)


def calling(seed: int) -> Protocol:
    """Return the protocol with this `seed`. An odd seed gives one on `tcp()`."""
    random = Random(f"calling {seed}")
    names = [f"n{at}" for at in range(random.choice([2, 2, 2, 3]))]
    network = tcp if seed % 2 else random.choice([unordered, ordered] * 3 + [duplicating, causal])
    closes = network is tcp and random.random() < 0.4
    faults = [Faults(), Faults(crashes=1), Faults(crashes=1, restarts=0), Faults(partitions=1)]
    if network is tcp:
        faults += [Faults(resets=1), Faults(resets=1), Faults(resets=2)]
    elif network is not causal:
        faults += [Faults(drops=1), Faults(duplicates=1)]
    return Protocol(
        rules=tuple(_rules(random, name, names, closes) for name in names),
        faults=random.choice(faults),
        network=network,
        within=random_constraint(random, names) if random.random() < 0.15 else "",
        kind=Closer if closes else Caller,
    )


def _rules(random: Random, name: str, names: list[str], closes: bool) -> str:
    peer = random.choice([other for other in names if other != name])
    changes = ["count", "count", "reset", "keep", "go", "append", *[f"close {peer}"] * 3 * closes]
    waits = ["sleep", "until", "until", "hope", f"look {peer}", f"lock {peer}", f"lock {peer}"]
    # `ask` has none of these, so that no chain of calls is endless.
    calls = [f"call {peer}", f"call {peer}", f"try {peer}", f"gather {peer}", "quorum", "all"]
    calls += [f"resend {peer}"] * (random.random() < 0.3)

    def rule(*groups: list[str]) -> str:
        return ", ".join(random.choice(group) for group in groups)

    rules = {"ask": random.choice([rule(changes), rule(changes), rule(waits, changes)])}
    if name == names[0]:
        first = random.choice([["start"], ["start"], changes, calls])
        rules["act"] = rule(first, calls, [*changes, "cancel"])
        rules["aside"] = rule([*waits, *calls], changes)
    elif random.random() < 0.5:
        rules[random.choice(["act", "act", "start"])] = rule([*changes, *changes, *calls], changes)
    if random.random() < 0.3:
        rules["lost"] = rule([*changes, "sleep"], changes)
    return "; ".join(f"{cause}: {words}" for cause, words in rules.items())
