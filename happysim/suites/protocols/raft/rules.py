"""Rules: invariants of Raft servers that are written once, for searches and for simulations.

A `Rule` names the fields that it reads, and gets plain copies of them. In a search it becomes an
`always` or a `step_always` property, whose results are cached by those fields. In a simulation it
becomes a monitor, which calls it only after a step that changed one of them.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from operator import attrgetter, itemgetter
from types import SimpleNamespace
from typing import Any, TypeAlias

from happysim.protocols.raft import Log, RaftNode
from happysim.sim.runtime.world import LiveView
from happysim.spec.property import Property
from happysim.spec.property_decorators import always, monitor, step_always
from happysim.spec.scenario import ScenarioLike
from happysim.step.local_step import UP
from happysim.worlds.world import World

# A copy of a server, with `name`, `is_up` and the fields that a rule has named.
Server: TypeAlias = Any
Servers: TypeAlias = Mapping[str, Server]
# Both return a description of the violation, or None. A step rule is given the server that moved,
# before and after the step, and all servers after it. It does not see crashes and restarts.
StateCheck: TypeAlias = Callable[[Servers], str | None]
StepCheck: TypeAlias = Callable[[Server, Server, Servers], str | None]


@dataclass(frozen=True)
class Rule:
    """An invariant of Raft servers that can be checked in both searches and simulations.

    `check` reads only the servers' `fields`. Create it with `state_rule` or `step_rule`.
    """

    check: Callable[..., str | None]
    fields: tuple[str, ...]
    is_of_steps: bool

    @property
    def name(self) -> str:
        """The name of the invariant."""
        return self.check.__name__

    def __call__(self, scenario: ScenarioLike, **arguments: Any) -> Property:
        """Return this rule as a property for searches of `scenario`."""

        def in_state(world: World) -> bool | str:
            return self.check(self.copies(world)) or True

        def in_step(before: World, after: World) -> bool | str:
            old, new = self.copies(before), self.copies(after)
            for name, server in new.items():
                if server.is_up and old[name].is_up and server != old[name]:
                    return self.check(old[name], server, new) or True
            return True

        if self.is_of_steps:
            return step_always(scenario, **arguments)(self._named(in_step))
        return always(scenario, **arguments)(self._named(in_state))

    def monitor(self, scenario: ScenarioLike, **arguments: Any) -> Property:
        """Return this rule as a property for simulations of `scenario`."""
        rule, read, read_live = self, attrgetter(*self.fields), itemgetter(*self.fields)
        has_only_fields = "timers" not in self.fields

        class RuleMonitor:
            def __init__(self) -> None:
                self.servers: dict[str, Server] = {}
                self.seen: dict[str, tuple[bool, Any]] = {}

            def __call__(self, world: World, name: str) -> bool | str:
                if name not in self.seen:
                    return bool(self.seen) or self.start(world)
                view = world[name]
                if has_only_fields and isinstance(view, LiveView):
                    # Most steps end here, and the view's descriptors would take most of their time.
                    now = view._happysim_live.status == UP, read_live(view._happysim_values)
                else:
                    now = view.is_up, read(view)
                if now == self.seen[name]:
                    return True
                before, after = self.servers[name], rule.copy(name, *now)
                self.servers[name], self.seen[name] = after, (after.is_up, read(after))
                if not rule.is_of_steps:
                    return rule.check(self.servers) or True
                is_fault = not (before.is_up and after.is_up)
                return is_fault or rule.check(before, after, self.servers) or True

            def start(self, world: World) -> bool | str:
                self.servers = rule.copies(world)
                self.seen = {name: (each.is_up, read(each)) for name, each in self.servers.items()}
                return rule.is_of_steps or rule.check(self.servers) or True

        return monitor(scenario, **arguments)(self._named(RuleMonitor))

    def copies(self, world: World) -> dict[str, Server]:
        """Return a copy of each Raft server of `world`, by name, with only the checked fields."""
        read = attrgetter(*self.fields)
        return {
            each.name: self.copy(each.name, each.is_up, read(each))
            for each in world.nodes(RaftNode)
        }

    def copy(self, name: str, is_up: bool, values: Any) -> Server:
        """Return a snapshot of the server `name`, whose `values` are in the order of `fields`."""
        server = SimpleNamespace(name=name, is_up=is_up)
        fields = vars(server)
        fields.update(zip(self.fields, values if self.fields[1:] else [values], strict=True))
        for field in _COPIERS.keys() & self.fields:
            fields[field] = _COPIERS[field](fields[field])
        return server

    def _named(self, function: Any) -> Any:
        function.__name__, function.__doc__ = self.name, self.check.__doc__
        return function


class RaftMonitor:
    """A base for monitors that tell the steps of servers from those of clients."""

    servers: tuple[str, ...] = ()

    def is_server(self, world: World, name: str) -> bool:
        """Return whether `name` is a Raft server. The first call sets `servers` to their names."""
        if not self.servers:
            self.servers = tuple(each.name for each in world.nodes(RaftNode))
        return name in self.servers


def state_rule(fields: str) -> Callable[[StateCheck], Rule]:
    """Return a decorator that turns `check(servers)` into a `Rule`, an invariant of each state.

    `fields` names the server fields that it reads, separated by spaces.
    """
    return lambda check: Rule(check, tuple(fields.split()), is_of_steps=False)


def step_rule(fields: str) -> Callable[[StepCheck], Rule]:
    """Return a decorator that turns `check(before, after, servers)` into a `Rule` for each step.

    `fields` names the server fields that it reads, separated by spaces.
    """
    return lambda check: Rule(check, tuple(fields.split()), is_of_steps=True)


# A simulation exposes the live mutable fields, so these must be copied.
_COPIERS: dict[str, Callable[[Any], Any]] = {
    "log": lambda log: Log(list(log.entries), log.offset, log.offset_term),
    "reads": list,
    **dict.fromkeys(("votes", "heard"), frozenset),
    **dict.fromkeys(("sessions", "pending", "match_index", "rounds"), dict),
}


def term_at(log: Log, index: int) -> int | None:
    """Return the term of the entry at `index`, or None if `log` does not know it."""
    if index == log.offset:
        return log.offset_term
    at = index - log.offset - 1
    return log.entries[at].term if 0 <= at < len(log.entries) else None


def log_end(log: Log) -> tuple[int, int]:
    """Return the last term and index of `log`, which order logs by how up to date they are."""
    return log.last_term, log.last_index


def listed(names: Any) -> str:
    """Return `names` as text, in order."""
    return ", ".join(sorted(names)) or "nobody"
