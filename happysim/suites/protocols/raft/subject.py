"""The subject of a Raft suite: the class, the options that are fixed, and those that are drawn."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from happysim.content.prng import Random
from happysim.model.faults import Faults
from happysim.protocols.raft import RaftNode
from happysim.suites.protocols.class_under_test import ClassUnderTest, check_options
from happysim.suites.protocols.environment import Environment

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


class RaftUnderTest(ClassUnderTest[RaftNode]):
    """The class under test of `suites.raft`, whose options each run draws unless they are fixed.

    `defaults` has only the options that may be drawn, with their values if nothing is.
    """

    def __init__(self, env: Environment, kind: object, options: Mapping[str, Any]) -> None:
        faults = env.faults or Faults()
        names_nodes = faults.crashable or faults.splits or faults.droppable or faults.upgrades
        super().__init__(
            replace(env, nodes=env.size) if names_nodes else env, RaftNode, kind, options
        )
        check_options(options, _SET_BY_SUITE, self)
        server, shipped = self.sample("n1"), RaftNode("n1")
        tuned = (*_DRAWN, "election_seconds", "heartbeat_seconds")
        self.defaults = {name: getattr(server, name) for name in tuned}
        changed = {name: e for name, e in self.defaults.items() if e != getattr(shipped, name)}
        self.fixed = changed | self.given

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

    @property
    def searchable(self) -> dict[str, Any]:
        """The options that a search must override: without a timing it has no clock for leases."""
        return {} if self.env.timing else {"lease_reads": False}

    def draw(self, random: Random, **preferred: Any) -> dict[str, Any]:
        """Draw random server options for one run, and return those that differ from the defaults.

        The user's options override `preferred` ones, which override the drawn ones.
        """
        drawn = {name: random.choice(values) for name, values in _DRAWN.items()}
        drawn["clock_drift"] = max(drawn["clock_drift"], self.env.drift)
        # Rare heartbeats leave more of the steps to elections and commands.
        drawn["heartbeat_seconds"] = round(0.6 * self.defaults["election_seconds"][0], 9)
        options = self.options(**(drawn | preferred))
        return {
            name: options[name] for name in self.defaults if options[name] != self.defaults[name]
        }
