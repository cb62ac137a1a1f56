"""Step: a `Choice` with its name and its arguments as values, for drivers and logs."""

from __future__ import annotations

import dataclasses
from functools import cache, cached_property
from typing import Any

from happysim.content.freeze import Frozen, thaw
from happysim.model.actions import BoundAction
from happysim.model.choice import OF_MESSAGES, Choice, Kind
from happysim.model.fault_steps import Partition, Reset
from happysim.model.foreign import Foreign
from happysim.model.message_class import message_class
from happysim.model.program_node import is_program
from happysim.model.timer import DataTimer, name_of
from happysim.model.waiting.text import result_of
from happysim.sandbox.annotations import signature
from happysim.step.guards import action_arguments
from happysim.step.local_step import is_response, response_parts
from happysim.step.process import NodeProcess
from happysim.step.script_process import ScriptProcess
from happysim.worlds.step_lookup import event_of, event_with_picks
from happysim.worlds.tables.rows import Envelope
from happysim.worlds.world import World


class Step:
    """The step `choice`, which is enabled in `world`, as data. `Run.steps` has one for each step.

    ============================== =================== ======================================
    Step                           `name`              `arguments`
    ============================== =================== ======================================
    an action                      the method's name   the values of `over`, by parameter
    a timer                        the timer's name    its data, if any, by parameter
    a delivery                     the message's class the message's fields
    a response to a client script  `answer`            `call` and `result`
    an answer to a node's call     `get.returns`       `call` and `result`
    the same, with an exception    `get.raises`        `call` and `error`, as text
    invoke, drop, duplicate        that word           `message`
    partition                      that word           `sides`
    cut, mend                      that word           `source` and `target`
    any other, such as crash       that word           none
    ============================== =================== ======================================

    Attributes:
        world: The state before the step.
        choice: The step as `World.step` takes it.
        kind: Its type, which equals a string such as `"deliver"`.
        node: The process that takes it, or "" for a partition or a cut.
        source: The sender, if it concerns a message in flight.
    """

    def __init__(self, world: World, choice: Choice) -> None:
        self.world, self.choice = world, choice
        self.kind, self.node, self.source = choice.kind, choice.node, choice.source

    def __repr__(self) -> str:
        return repr(self.choice)

    @cached_property
    def name(self) -> str:
        """The name of the action, of the timer or of the delivered message's class; else `kind`."""
        if self.kind is Kind.FIRE:
            return name_of(self._timer)
        is_named = self.kind in (Kind.ACT, Kind.DELIVER)
        return message_class(self.choice.what) if is_named else self.kind.value

    @cached_property
    def message(self) -> Any:
        """A copy of the message that is delivered, dropped, duplicated or invoked; else None.

        For a response to a client script, it is the result. For an answer to a node's call, it is
        the result, or the text of the exception.
        """
        frozen = self._frozen_message
        if result := result_of(frozen):
            return result.text if result.has_raised else result.value
        value = thaw(response_parts(frozen)[1] if is_response(frozen) else frozen)
        return value.value if type(value) is Foreign else value

    @cached_property
    def arguments(self) -> dict[str, Any]:
        """Copies of the step's arguments, by name."""
        if self.kind is Kind.DELIVER and is_response(self._frozen_message):
            return {"call": response_parts(self._frozen_message)[0], "result": self.message}
        if self.kind is Kind.DELIVER and (result := result_of(self._frozen_message)):
            return {"call": result.call, "error" if result.has_raised else "result": self.message}
        if self._frozen_message is not None:
            return (
                fields_of(self.message) if self.kind is Kind.DELIVER else {"message": self.message}
            )
        if isinstance(fault := self.choice.fault, Partition):
            return {"sides": [list(side) for side in fault.sides]}
        if isinstance(fault, Reset):
            return {"peer": fault.peer}
        if link := self.choice.link:
            return {"source": link[0], "target": link[1]}
        return self._handler_arguments() if self.kind in (Kind.ACT, Kind.FIRE) else {}

    @cached_property
    def chosen(self) -> tuple[Any, ...]:
        """The result of each `Host.choose` that had several options, and of a script's `choose`."""
        if not self.choice.choosing:
            return ()
        process, state = self._process
        found: dict[str, tuple[Frozen, ...]] = {}
        if isinstance(process, ScriptProcess):
            found = {each.choosing: each.options for each in process._branches(state.answers)}
        elif process is not None:
            process.run(state, event_with_picks(process, state, self.choice, self._envelope), found)
        return tuple(map(thaw, found.get(self.choice.choosing, ())))

    @property
    def is_of_call(self) -> bool:
        """For the engine: True for a client's request, whose call number is not an argument."""
        return self._envelope is not None and self._envelope.operation is not None

    @cached_property
    def _process(self) -> tuple[Any, Any]:
        """The process that takes the step and its local state, or None twice for a program."""
        tables = self.world.tables
        slot = tables.slot_of.get(self.node)
        if slot is None or is_program(getattr(tables.processes[slot], "kind", object)):
            return None, None
        return tables.processes[slot], tables.states[slot].values[self.world.state_number(slot)]

    @cached_property
    def _timer(self) -> str:
        timers = getattr(self._process[1], "timers", ())
        return next((each for each in timers if each == self.choice.what), self.choice.what)

    @cached_property
    def _envelope(self) -> Envelope | None:
        tables = self.world.tables
        if self.kind not in OF_MESSAGES or not {self.source, self.node} <= tables.slot_of.keys():
            return None
        ends = tables.slot_of[self.source], tables.slot_of[self.node]
        number = tables.envelopes.with_text(*ends, self.choice.what)
        return None if number < 0 else tables.envelopes.values[number]

    @cached_property
    def _frozen_message(self) -> Any:
        if self.kind is Kind.INVOKE and isinstance(self._process[0], ScriptProcess):
            process, state = self._process
            outcomes = process.run(state, event_of(process, state, self.choice))
            return next(e.sends[0][1] for e in outcomes if e.choosing == self.choice.choosing)
        return None if self._envelope is None else self._envelope.message

    def _handler_arguments(self) -> dict[str, Any]:
        process, state = self._process
        if not isinstance(process, NodeProcess):
            return {}
        process, what = process.at(state), self.choice.what
        if self.kind is Kind.ACT:
            bound: Any = what
            if type(bound) is not BoundAction:
                slot = self.world.tables.slot_of[self.node]
                events = self.world.tables.events(slot, self.world.state_number(slot))
                bound = next((each.what for each in events if each.what == what), what)
            method, values = self.name, action_arguments(process, bound, state)
        elif type(timer := self._timer) is DataTimer:
            method, values = process.kind.happysim_handlers.timers[timer.name], [thaw(timer.data)]
        else:
            return {}
        return dict(zip(parameters_of(getattr(process.kind, method)), values, strict=False))


def fields_of(message: Any) -> dict[str, Any]:
    """Return the fields of `message` by name, or else itself under the name `message`."""
    if dataclasses.is_dataclass(message):
        return {each.name: getattr(message, each.name) for each in dataclasses.fields(message)}
    has_names = isinstance(message, dict) and all(isinstance(key, str) for key in message)
    return dict(message) if has_names else {"message": message}


@cache
def parameters_of(method: Any) -> list[str]:
    """Return the names of the parameters of a handler `method` that follow `self` and `host`."""
    return list(signature(method).parameters)[2:]
