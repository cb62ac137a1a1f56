"""Describes each suite's invariants and scenarios for the reference, by building the suite."""

from __future__ import annotations

import inspect
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from typing import Any

from happysim import Faults, Node, Property, program, redis_server, suites
from happysim.networks import tcp
from happysim.spec.suite import invariant_of
from happysim.suites import Suite


class Server(Node):
    """Takes the place of a user's class. The suites are only built, so it never runs."""


def unused(*arguments: object) -> None:
    """Take the place of a user's function or accessor."""


def as_program(name: str, peers: list[str]) -> Any:
    """Return a server that is a program, for which the general suites have other scenarios."""
    return program(name, unused)


def general(name: str, *accessors: str, **options: Any) -> list[Suite]:
    """Return a general suite with every accessor, in each form that has scenarios of its own."""
    build: Callable[..., Suite] = getattr(suites, name)
    options |= dict.fromkeys(accessors, unused) | {"progress_under_cuts": True}
    return [
        build(Server, **options),
        build(Server, **options, faults=Faults(crashes=1)),
        build(as_program, **options),
        build(Server, **options, network=tcp()),
    ]


def server_lock() -> list[Suite]:
    """Return the suite with tokens, for a lock and for an election."""
    build = partial(suites.server_lock, redis_server("cache"), expiry=10, token=unused)
    return [build(acquire=unused, release=unused), build(worker=unused, holds=unused)]


# The suites that need arguments. Each of the others is built with its defaults.
EXAMPLES: dict[str, Callable[[], list[Suite]]] = {
    "replicated_log": lambda: general(
        "replicated_log",
        "request",
        "committed",
        "term",
        "leads",
        "log",
        quorum="majority",
        stable=True,
    ),
    "consensus": lambda: general("consensus", "request", "decided"),
    "leader_election": lambda: general(
        "leader_election", "leads", "term", "leader", exclusive=True, stable=True
    ),
    "linearizable_store": lambda: general("linearizable_store", "request"),
    "fenced_lock": lambda: general("fenced_lock", "request", "token", lease=10),
    "server_lock": server_lock,
    "state_crdt": lambda: [suites.state_crdt(Server, updates=[unused])],
    "op_crdt": lambda: [suites.op_crdt(Server, updates=[unused])],
}
INTRODUCTION = """\
A member of a suite is named `invariant[scenario]`. The shipped protocols are listed with their
default options, and the other suites with every accessor. Your options can add, rename and remove
scenarios; `happysim list FILE` shows the members that you get."""


def suite_names() -> list[str]:
    """Return the names of the functions in `happysim.suites`."""
    return [name for name in suites.__all__ if inspect.isfunction(getattr(suites, name))]


def members(name: str) -> list[Property]:
    """Return the members of the suite `name`, in all its forms."""
    forms = EXAMPLES[name]() if name in EXAMPLES else [getattr(suites, name)()]
    return [member for suite in forms for member in suite]


def sections() -> Iterator[tuple[str, str]]:
    """Yield each suite's name, with its tables as reStructuredText."""
    for name in suite_names():
        found = members(name)
        link = f"See :func:`happysim.suites.{name}` for its arguments."
        yield name, "\n\n".join([link, invariant_table(found), scenario_table(found)])


def invariant_table(found: Iterable[Property]) -> str:
    """Return a row for each invariant, with its claims, which can differ between scenarios."""
    claims: dict[str, dict[str, None]] = {}
    for member in found:
        claims.setdefault(invariant_of(member.name), {})[claim_of(member)] = None
    rows = [(f"`{name}`", "\n\n       ".join(texts)) for name, texts in claims.items()]
    return table(("Invariant", "Says"), rows)


def claim_of(member: Property) -> str:
    """Return what `member` checks, as the first paragraph of its docstring."""
    text = inspect.getdoc(member.function)
    if not text or text == inspect.getdoc(type(member.function)):
        raise LookupError(f"the reference needs a docstring on the function of {member.name}")
    return " ".join(text.partition("\n\n")[0].split())


def scenario_table(found: Iterable[Property]) -> str:
    """Return a row for each scenario, with the invariants that it checks."""
    checked: dict[str, dict[str, None]] = {}
    for member in found:
        invariants = checked.setdefault(member.scenario.function.__name__, {})
        invariants[f"`{invariant_of(member.name)}`"] = None
    rows = [(f"`{name}`", ", ".join(invariants)) for name, invariants in checked.items()]
    return table(("Scenario", "Checks"), rows)


def table(header: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """Return a table in reStructuredText."""
    lines = ["   * - " + "\n     - ".join(cells) for cells in [header, *rows]]
    return ".. list-table::\n   :header-rows: 1\n\n" + "\n".join(lines)
