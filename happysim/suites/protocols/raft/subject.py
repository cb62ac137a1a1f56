"""The subject of a Raft suite: the class, the options that are fixed, and those that are drawn."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, fields
from types import MappingProxyType
from typing import Any

from happysim.content.prng import Random
from happysim.errors import ScenarioError
from happysim.model.choice import Faults
from happysim.protocols.raft import RaftNode

# The values from which a run draws each option that is not fixed. Logs in a short run never reach
# the default sizes of a batch or of a snapshot interval.
_DRAWN: dict[str, tuple[Any, ...]] = {
    "no_op": (True, True, True, False, False),
    "pre_vote": (True, True, False),
    "check_quorum": (True, False),
    "pipeline": (True, False),
    "max_entries": (1, 1, 2, 64, 64),
    "snapshot_entries": (None, None, 1, 1, 2, 3),
    "trailing_entries": (0, 0, 0, 1, 3),
    "learners_first": (True, False),
    "joint_consensus": (True, True, False),
    "lease_reads": (False, True),
    "clock_drift": (0.01, 0.2),
    "forward": (False, False, True),
    "patient": (False, False, False, True),
}
_SET_BY_SUITE = ("name", "machine", "peers", "joins", "network")


@dataclass(frozen=True)
class Subject:
    """The class, cluster size, faults and options given to `suites.raft`. See `Subject.of`.

    Attributes:
        kind: The class of the servers.
        nodes: The number of servers, or None if the suite chooses.
        faults: The fault budgets, or None if the suite chooses.
        fixed: The options that the caller gave, and those whose default `kind` has changed.
        defaults: The value of every option if nothing is drawn.
    """

    kind: type[RaftNode]
    nodes: int | None
    faults: Faults | None
    fixed: Mapping[str, Any]
    defaults: dict[str, Any]

    @classmethod
    def of(
        cls,
        suite: str,
        kind: Any,
        nodes: int | None = None,
        faults: Any = None,
        options: Mapping[str, Any] = MappingProxyType({}),
    ) -> Subject:
        """Validate the arguments of the function named `suite`, or raise `ScenarioError`."""
        if not (isinstance(kind, type) and issubclass(kind, RaftNode)):
            raise ScenarioError(f"{suite}({kind!r}): pass RaftNode or a subclass of it")
        if not isinstance(faults, Faults | None):
            raise ScenarioError(f"{suite}(faults={faults!r}): pass Faults(crashes=1, ...) or None")
        known = [each.name for each in fields(kind) if each.name not in _SET_BY_SUITE]
        for name in options:
            if name in _SET_BY_SUITE:
                raise ScenarioError(f"{suite}({name}=...): the suite sets this; leave it out")
            if name not in known:
                raise ScenarioError(
                    f"{suite}({name}=...): {kind.__name__} has no such option; its fields are "
                    f"{', '.join(known)}"
                )
        try:
            server = kind("n1", **options)
        except TypeError as error:
            raise ScenarioError(f"{suite}({kind.__name__}): {error}; pass it by keyword") from None
        shipped = RaftNode("n1")
        tuned = (*_DRAWN, "election_seconds", "heartbeat_seconds")
        defaults = {name: getattr(server, name) for name in tuned}
        changed = {name: each for name, each in defaults.items() if each != getattr(shipped, name)}
        if nodes is None and faults is not None and _names_nodes(faults):
            nodes = 3
        return cls(kind, nodes, faults, {**changed, **options}, defaults)

    @property
    def pace(self) -> float:
        """The longest election timeout, in seconds."""
        return float(self.defaults["election_seconds"][1])

    def options(self, **preferred: Any) -> dict[str, Any]:
        """Return all server options: the user's, or else `preferred`, or else the defaults."""
        options = {**self.defaults, **preferred, **self.fixed}
        if self.fixed.get("lease_reads"):
            needed = ("check_quorum", "heartbeat_seconds")
            return options | {name: self.defaults[name] for name in needed}
        if not (options["check_quorum"] and options["heartbeat_seconds"]):
            options["lease_reads"] = False
        return options

    def draw(self, random: Random, **preferred: Any) -> dict[str, Any]:
        """Draw random server options for one run, and return those that differ from the defaults.

        The user's options override `preferred` ones, which override the drawn ones.
        """
        drawn = {name: random.choice(values) for name, values in _DRAWN.items()}
        # Rare heartbeats leave more of the steps to elections and commands.
        drawn["heartbeat_seconds"] = round(0.6 * self.defaults["election_seconds"][0], 9)
        options = self.options(**(drawn | preferred))
        return {
            name: options[name] for name in self.defaults if options[name] != self.defaults[name]
        }


def _names_nodes(faults: Faults) -> bool:
    return bool(faults.crashable or faults.splits or faults.droppable or faults.upgrades)


def check_count(suite: str, name: str, count: object) -> None:
    """Raise `ScenarioError` unless the argument `name` of `suite` is a number from 1 to 9."""
    if not isinstance(count, int) or isinstance(count, bool) or not 1 <= count <= 9:
        raise ScenarioError(f"{suite}({name}={count!r}): give a whole number from 1 to 9")
