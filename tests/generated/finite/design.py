"""A replicated value with a small state space, as data from which `write.py` makes a model file."""

from __future__ import annotations

import copy
import json
from collections.abc import Callable, Iterator
from dataclasses import asdict, dataclass, field, replace

# The item of a write that empties the value.
DELETE = 0
# The `times` of a writer that never stops.
ENDLESS = 0
# The steps of a writer that is a node of its own. An answer or a reply prompts its next write.
OWN_NODES = ("calls", "replies")


@dataclass
class Writer:
    """A step that writes `item`, at most `times` times."""

    # That of its action, timer, method, script or node.
    name: str
    # "action", "timer", "script", "start" for a write in the first `on_start`, "sleep" for a method
    # that sleeps before each write, or one of `OWN_NODES`.
    step: str
    # The nodes that take the step: replicas, or "client".
    at: list[str]
    # The replicas to which it sends the write. Without any, a replica writes its own value.
    to: list[str] = field(default_factory=list)
    item: int = 1
    times: int = 1
    # For a node of its own: whether its class says that it is a client.
    is_declared: bool = False
    # For a "sleep": whether the write then happens in a method that it starts.
    is_delayed: bool = False


@dataclass
class Design:
    # The docstring of the file.
    about: str = ""
    replicas: list[str] = field(default_factory=lambda: ["a", "b"])
    # How values merge: "set", "max", or the "first" or the "last" one to arrive wins.
    data: str = "set"
    is_durable: bool = True
    # Whether a replica sends each write that changes its value to the others, once.
    pushes: bool = True
    # Whether a replica applies such a write in a method that it starts.
    applies_later: bool = False
    writers: list[Writer] = field(default_factory=list)
    # What starts an exchange of values, which is called sync: "action", "timer", "start" or "".
    sync: str = ""
    # The most unanswered exchanges of replica a, which starts them all. With 0, each replica
    # gossips without waiting. Only then are the messages in flight unbounded.
    window: int = 1
    network: str = "unordered"
    # Whether an outage of an unordered network loses messages.
    loses: bool = True
    faults: dict[str, int] = field(default_factory=dict)
    # A key of `write.ASSUMPTIONS`, and the name of the step that it may speak of.
    assumption: str = ""
    assumed_step: str = ""
    # The properties, by the name of their kind. Each has a key of `write.GOALS`, or "";
    # "always" has the values that the replicas must never have.
    claims: dict[str, str] = field(default_factory=dict)
    # The rules for `eventually`: "repairs", "synchrony", and the names of unfair steps.
    fair: list[str] = field(default_factory=list)
    # The name of a strategy, or "" for the default one.
    strategy: str = ""
    kernel: str = "native"
    # The keys of `laws.STAGES`, each with its arguments.
    stages: dict[str, list[str]] = field(default_factory=dict)

    # Only the stages set the following fields, in their variants of a design.
    timing: dict[str, str] = field(default_factory=dict)
    # What reads the clock without any effect: "handler", "property" or "".
    clock_reader: str = ""
    # The name of a step that is never enabled.
    removed_step: str = ""

    @property
    def gossips_freely(self) -> bool:
        return self.sync in ("action", "timer") and not self.window

    @property
    def updates(self) -> list[str]:
        """The names of all the steps that write, as `updates=` takes them."""
        return [writer.name for writer in self.writers if writer.step != "start"]

    @property
    def client_nodes(self) -> list[str]:
        """The names of the writers that are nodes of their own."""
        return [writer.name for writer in self.writers if writer.step in OWN_NODES]

    @property
    def is_legal(self) -> bool:
        """False if a name refers to nothing, or if the oracle's walk would not end."""
        steps = [it.name for it in self.writers if it.step in ("action", "timer", "script")]
        if self.sync:
            steps.append("sync")
        named = {self.assumed_step, *self.fair} - {"", "repairs", "synchrony"}
        if not self.writers or not named <= set(steps):
            return False
        writes_at_start = any(writer.step == "start" for writer in self.writers)
        if writes_at_start and self._rules_out_deliveries:  # It may rule out the initial state.
            return False
        if self.gossips_freely and self._may_hold_messages:
            return False
        return not self._pushes_forever

    @property
    def _may_hold_messages(self) -> bool:
        return 0 in self.faults.values() or self._rules_out_deliveries

    @property
    def _rules_out_deliveries(self) -> bool:
        return self.assumption in ("value", "few_in_flight")

    @property
    def _pushes_forever(self) -> bool:
        endless = [writer for writer in self.writers if writer.times == ENDLESS]
        if not self.pushes or not endless:
            return False
        if all(writer.item != DELETE for writer in endless):
            return self.data == "last"
        return bool(self.sync) or any(writer.item != DELETE for writer in endless)

    def to_json(self) -> str:
        return json.dumps(asdict(self), indent=2) + "\n"

    @classmethod
    def from_json(cls, text: str) -> Design:
        values = json.loads(text)
        values["writers"] = [Writer(**writer) for writer in values["writers"]]
        return cls(**values)


def reduce(design: Design, still_fails: Callable[[Design], bool]) -> Design:
    """Return a smaller design, from which no single part can be deleted if it is to fail."""
    while smaller := next(filter(still_fails, _smaller(design)), None):
        design = smaller
    return design


def _smaller(design: Design) -> Iterator[Design]:
    """Yield the legal designs that lack one part of `design`."""
    candidates = []
    for name in ("claims", "writers", "faults", "fair"):
        parts = getattr(design, name)
        for key in parts if isinstance(parts, dict) else range(len(parts)):
            candidate = copy.deepcopy(design)
            del getattr(candidate, name)[key]
            candidates.append(candidate)
    candidates += [
        replace(design, assumption="", assumed_step=""),
        replace(design, sync=""),
        replace(design, pushes=False),
        replace(design, is_durable=True),
        replace(design, applies_later=False),
        replace(design, data="set"),
        replace(design, network="unordered"),
        replace(design, strategy=""),
    ]
    for candidate in candidates:
        if candidate != design and candidate.is_legal:
            yield candidate
