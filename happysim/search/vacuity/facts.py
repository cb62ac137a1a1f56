"""The facts that a bound leaves out, and the handler of a step; see `spec/evidence_rule.py`."""

from __future__ import annotations

from collections.abc import Collection
from functools import lru_cache
from typing import NamedTuple

from happysim.model.choice import Choice, Kind
from happysim.spec.coverage.goals import home_of_handler
from happysim.spec.evidence_rule import Facts, Handler
from happysim.spec.property import Property
from happysim.spec.witness import Contest, is_companion, witness_of
from happysim.step.local_step import Event
from happysim.step.process import NodeProcess
from happysim.worlds.tables.rows import NOWHERE
from happysim.worlds.tables.tables import Tables


class Rivalry(NamedTuple):
    """The fact that two nodes have done the same in one run.

    They have run the handler `subject`, or sent its message if it `is_of_senders`. If `subject` is
    a contest, they have won the same prize.
    """

    subject: Handler | Contest
    is_of_senders: bool = False

    @property
    def lack(self) -> str:
        """A clause that says that no run shows this."""
        if isinstance(self.subject, Contest):
            return f"{self.subject.lack} in one run"
        if self.is_of_senders:
            return f"no run has a second node that sends to {self.subject.title}"
        return f"no run has a second node that runs {self.subject.title}"


class Lack(NamedTuple):
    """A `fact` that a bound leaves out, and a clause that says so, as "Node.vote never ran"."""

    fact: Handler | Property | Rivalry
    text: str


def as_facts(reached: Collection[Handler | Property | Rivalry]) -> Facts:
    """Return the handlers and the companions among `reached`."""
    goals = (fact for fact in reached if isinstance(fact, Property))
    return Facts(
        handlers=frozenset(fact for fact in reached if isinstance(fact, Handler)),
        witnesses=frozenset(filter(is_companion, goals)),
    )


def lacks_of(prop: Property, inside: Facts, outside: Facts) -> list[Lack]:
    """Return the evidence for `prop` that runs have reached `outside` a bound, but not `inside`.

    The witnesses come first, then the handlers of messages, and then the other handlers.
    """
    companions = [each for each in outside.witnesses - inside.witnesses if each.name == prop.name]
    lacks = [Lack(companion, witness_of(companion).lack) for companion in companions]
    lacks.sort(key=lambda lack: lack.text)
    handlers = outside.handlers - inside.handlers
    for handler in sorted(handlers, key=lambda each: (not each.is_of_message, each.title)):
        lacks.append(Lack(handler, f"{handler.title} never ran"))
    return lacks


def handler_of(
    tables: Tables, slot: int, state: int, envelope: int, choice: Choice
) -> Handler | None:
    """Return the handler that process `slot` runs in the step `choice`, or None if it has none.

    `state` and `envelope` are numbers of `tables`; the latter is `NOWHERE` unless it is delivered.
    """
    process = tables.processes[slot]
    if not isinstance(process, NodeProcess):
        return None
    if envelope != NOWHERE:
        event, _ = tables.arrival(envelope)
    elif choice.kind in (Kind.FIRE, Kind.ACT):
        event = Event(choice.kind.value, choice.what)
    else:
        return None
    value = tables.states[slot].values[state]
    version = process.at(value)
    name = version.handler_for(event, value)
    if name is None:
        return None
    kind: type = version.kind
    return _handler(kind, name, envelope != NOWHERE)


@lru_cache(maxsize=256)
def _handler(kind: type, name: str, is_of_message: bool) -> Handler:
    title, _, _ = home_of_handler(kind, name)
    return Handler(title, is_of_message)
