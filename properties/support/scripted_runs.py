"""Scripted regression scenarios: one long run, and every single step that could leave it.

A search from the initial state seldom reaches a leader's second term, and a random run seldom
delivers an old message at the one moment when it matters. A script leads there. Its network is
`duplicating`, so every message ever sent may arrive in each state of the run, and each of those
states is an initial state of the scenario.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any

from happysim import (
    ClientRequest,
    Faults,
    Node,
    Put,
    ScheduleError,
    Script,
    World,
    bfs,
    bounded,
    duplicating,
)
from happysim.model.choice import Choice, Kind
from happysim.protocols.raft import PreVoteGranted
from happysim.suites.clients import send_requests

ScriptedRun = dict[str, World]
# Takes a choice and the states before and after it, and yields a message for each violation.
Rule = Callable[[Choice, World, World], Iterator[str]]

CRASHES = 3
scripted = bounded(by=bfs(), max_depth=1)


def scripted_world(*nodes: Node, **clients: tuple[str, Any]) -> World:
    """Return a world of `nodes` that may crash, on a network that duplicates messages.

    Each of `clients` becomes a script of that name, which sends one (server, request).
    """
    scripts = [Script(name, send_requests, plan) for name, plan in clients.items()]
    faults = Faults(crashes=CRASHES, unsynced_loss=True)
    return World.of(*nodes, *scripts, faults=faults, network=duplicating())


def play(world: World, plot: str) -> ScriptedRun:
    """Run `plot` from `world`, and return the state after each step, by name.

    Semicolons or newlines separate its commands:

    fire n1 election    take the first choice with this prefix; also act, crash, restart, deliver
    ask a               deliver the request of client a
    n1 > n2             deliver the messages from n1 to n2
    n1 n2 n3            deliver messages among these nodes until nothing changes
    lose                stop delivering the messages sent so far, except by `deliver`
    """
    worlds, lost = [world], set()
    for act in filter(None, map(str.strip, plot.replace("\n", ";").split(";"))):
        match act.split():
            case ["lose"]:
                lost |= {choice for choice, _, _ in worlds[-1].enabled()}
            case ["ask", client]:
                _take(worlds, f"invoke {client} ")
                _take(worlds, f"deliver {client} ")
            case ["fire" | "act" | "crash" | "restart" | "deliver", *_]:
                _take(worlds, act)
            case [source, ">", target]:
                _deliver_between(worlds, [source], [target], set(lost))
            case names:
                _deliver_between(worlds, names, names, set(lost))
    return {f"moment {number}": each for number, each in enumerate(worlds[1:], 1)}


def _take(worlds: list[World], beginning: str) -> None:
    fitting = [each for each in worlds[-1].choices() if str(each).startswith(beginning)]
    if not fitting:
        raise ScheduleError(f"moment {len(worlds) - 1}: no choice begins with {beginning!r}")
    worlds.append(worlds[-1].step(fitting[0]))


def _deliver_between(
    worlds: list[World], sources: list[str], targets: list[str], done: set[Choice]
) -> None:
    while True:
        for choice in worlds[-1].choices():
            is_theirs = choice.source in sources and choice.node in targets and not choice.crashing
            if choice.kind is Kind.DELIVER and is_theirs and choice not in done:
                done.add(choice)
                if (after := worlds[-1].step(choice)) != worlds[-1]:
                    worlds.append(after)
                    break
        else:
            return


# -- rules for single steps -----------------------------------------------------------------------


def every_step(world: World, *rules: Rule) -> bool | str:
    """Check `rules` on every step from `world` that changes a node. Return True or a violation.

    A rule takes (choice, state before, state after), and yields a message for each violation.
    """
    nodes = {each.name for each in world.nodes()}
    for choice, after in world.steps():
        if choice.node in nodes and after[choice.node] != world[choice.node]:
            for rule in rules:
                for wrong in rule(choice, world, after):
                    return f"with `{choice}`, {wrong}"
    return True


def arriving(choice: Choice, world: World) -> Any:
    """Return the message that `choice` delivers, or None if it is not a delivery."""
    if choice.kind is Kind.DELIVER:
        for each in world.in_flight:
            is_theirs = (each.source, each.target) == (choice.source, choice.node)
            if is_theirs and repr(each).endswith(f" {choice.what}>"):
                return each.message
    return None


def ignores(is_old: Callable[[Any, Any], bool]) -> Rule:
    """Return a check for `every_step`: a stale message does not change its receiver.

    `is_old(receiver, message)` says whether a message is stale.
    """

    def rule(choice: Choice, before: World, after: World) -> Iterator[str]:
        message, old, new = arriving(choice, before), before[choice.node], after[choice.node]
        if message is not None and is_old(old, message) and not choice.crashing:
            for field in ("timers", *old.happysim_fields):
                if getattr(old, field) != getattr(new, field):
                    yield f"what is out of date changes the {field} of {choice.node}"

    return rule


def has_synced(fields: str) -> Rule:
    """Return a check for `every_step`: a crash changes none of the space-separated `fields`."""

    def rule(choice: Choice, before: World, after: World) -> Iterator[str]:
        for field in fields.split() if choice.kind is Kind.CRASH else ():
            if getattr(before[choice.node], field, 0) != getattr(after[choice.node], field, 0):
                yield f"{choice.node} loses some of its {field}"

    return rule


def keeps(*invariants: Callable[[World], bool | str]) -> Rule:
    """Return a check for `every_step`: `invariants` hold after each step other than a crash."""

    def rule(choice: Choice, before: World, after: World) -> Iterator[str]:
        for invariant in invariants if not choice.is_crash else ():
            if (verdict := invariant(after)) is not True:
                yield verdict or f"{invariant} is broken"

    return rule


def writers(**servers: str) -> dict[str, tuple[str, ClientRequest]]:
    """Return clients for `scripted_world`, each of which writes its own name at one server.

    `servers` maps a client's name to that server.
    """
    return {client: (server, ClientRequest(client)) for client, server in servers.items()}


def is_of_an_older_term(node: Any, message: Any) -> bool:
    term = getattr(message, "term", node.current_term)
    return bool(term - isinstance(message, PreVoteGranted) < node.current_term)


def votes_once(choice: Choice, before: World, after: World) -> Iterator[str]:
    """Yield a violation if a node changes its vote within a term."""
    old, new = before[choice.node], after[choice.node]
    if old.current_term == new.current_term and old.voted_for not in (None, new.voted_for):
        yield "a vote is taken back"


BOTH = ("n1", "n2")


def never_goes_back(choice: Choice, before: World, after: World) -> Iterator[str]:
    """Yield a violation if the step `choice` shortens the log of the server n1 or n2.

    A server may do that only when it adopts the log of a later epoch.
    """
    old, new = before[choice.node], after[choice.node]
    if choice.node in BOTH and (new.joined, new.last) < (old.joined, old.last):
        yield f"{choice.node} goes back from {old.last} to {new.last}"


def written_thrice(timer: str, *stores: Any) -> ScriptedRun:
    """Return a scripted run in which the store n1 takes three writes and restarts twice.

    In between, its anti-entropy timer, named `timer`, fires and it synchronizes with n2.
    """
    agree = f"fire n1 {timer}; n1 > n2; n2 > n1; n1 > n2; n1 n2"
    again = "crash n1; restart n1"
    plot = f"ask a; {agree}; {again}; {agree}; ask b; {agree}; ask c; {again}; {agree}"
    return play(scripted_world(*stores, **{name: ("n1", Put("k", name)) for name in "abc"}), plot)
