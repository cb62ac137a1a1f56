"""A generated model as data: all that its file says, and all that is done with that file.

Most values are source code in lists and dicts, so that the reducer can delete any of them.
"""

from __future__ import annotations

import json
import random
from collections.abc import Iterable
from dataclasses import asdict, dataclass, field, replace
from typing import Any, TypeVar

_T = TypeVar("_T")

# The kinds of property that take `fair=`.
FAIR_KINDS = {
    "eventually",
    "eventually_always",
    "every_call_is_answered",
    "hot_monitor",
    "leads_to",
}
# A finite run decides these kinds, whatever else could happen. More runs cannot repair them.
PREFIX_KINDS = {
    "agreement",
    "always",
    "consistent",
    "fencing_monotonic",
    "isolated",
    "linearizable",
    "logs_agree",
    "monitor",
    "monotonic",
    "mutual_exclusion",
    "reachable",
    "refines",
    "single_leader_per_term",
    "step_always",
    "together",
}


class Dice(random.Random):
    def chance(self, share: float) -> bool:
        return self.random() < share

    def some(self, options: Iterable[_T], least: int, most: int) -> list[_T]:
        listed = list(options)
        return self.sample(listed, min(len(listed), self.randint(least, most)))


@dataclass
class Claim:
    """A property. `goal`, `when` and `aims` are lists of conditions on `world`."""

    kind: str
    goal: list[str] = field(default_factory=list)
    when: list[str] = field(default_factory=list)
    # The property can fail only while all of these are true; see `aim.py`.
    aims: list[str] = field(default_factory=list)
    fair: list[str] = field(default_factory=list)
    # How its function fails: "bool", "text" or "assert".
    style: str = "bool"
    # The arguments after the scenario, if the kind takes no function of the user.
    arguments: str = ""
    must_break: bool = False

    @property
    def name(self) -> str:
        return f"my_{self.kind}"


@dataclass
class Model:
    # The docstring of the file.
    about: str = ""
    features: list[str] = field(default_factory=list)
    # A key of `PROTOCOLS`. Such a model has no `handlers`.
    protocol: str = ""
    network: str = "unordered"
    # Whether its network has the option that narrows a fault, if there is one.
    is_narrow: bool = False
    faults: dict[str, str] = field(default_factory=dict)
    timing: dict[str, str] = field(default_factory=dict)
    bounds: dict[str, str] = field(default_factory=dict)
    durable: list[str] = field(default_factory=list)
    byzantine: list[str] = field(default_factory=list)
    handlers: dict[str, list[str]] = field(default_factory=dict)
    scripts: dict[str, list[str]] = field(default_factory=dict)
    claims: list[Claim] = field(default_factory=list)
    # Empty for the default strategy.
    strategy: str = ""
    # The fault plans, which `strategy` has in place of the word PLANS.
    plans: list[str] = field(default_factory=list)
    kernel: str = "native"
    # What follows the check and the replay: keys of `laws.STAGES`, each with its arguments.
    stages: dict[str, list[str]] = field(default_factory=dict)

    @property
    def is_simulated(self) -> bool:
        return self.strategy.startswith(("simulated", "swarm"))

    @property
    def kinds(self) -> set[str]:
        return {claim.kind for claim in self.claims}

    @property
    def has_liveness(self) -> bool:
        return bool(self.kinds & FAIR_KINDS)

    @property
    def needs_timing(self) -> bool:
        return self.mentions("now_seconds") or "pauses" in self.faults

    @property
    def other_kernel(self) -> str:
        return "native" if self.kernel == "reference" else "reference"

    def has(self, *features: str) -> bool:
        """Return whether the model has any of `features`."""
        return any(feature in self.features for feature in features)

    def mentions(self, code: str) -> bool:
        """Return whether a handler, a client, a bound or a property contains `code`."""
        return code in str((self.handlers, self.scripts, self.bounds, self.claims))

    def with_feature(self, feature: str) -> Model:
        return replace(self, features=[*self.features, feature])

    def to_json(self) -> str:
        return json.dumps(asdict(self, dict_factory=_without_empty), indent=2) + "\n"

    @classmethod
    def from_json(cls, text: str) -> Model:
        values = json.loads(text)
        values["claims"] = [Claim(**claim) for claim in values["claims"]]
        return cls(**values)


def _without_empty(items: list[tuple[str, Any]]) -> dict[str, Any]:
    return {name: value for name, value in items if value}
