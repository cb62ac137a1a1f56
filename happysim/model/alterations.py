"""The messages and answers that a Byzantine node may send instead of the honest ones."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, is_dataclass, replace
from typing import Any

from happysim.content.corrupt import corrupted
from happysim.content.freeze import freeze, thaw
from happysim.errors import HappysimError
from happysim.model.answers import response_for
from happysim.model.host_arguments import process_of
from happysim.model.note import doubt, vacuous
from happysim.model.script import Operation
from happysim.model.site import Site
from happysim.model.waiting.calls import Failure

# Takes an honest message and its receiver's name. Returns an altered message, or several.
Mutate = Callable[[Any, str], Any]


@dataclass(frozen=True)
class Alterations:
    """Alters values by the user's `mutate`, or else by corrupting them."""

    mutate: Mutate | None

    def of_message(self, message: Any, to: str) -> list[Any]:
        """Return the alternatives to `message` for the node `to`."""
        if self.mutate is None:
            return corruptions(message)
        return [other for other in _messages_in(self.mutate(message, to)) if other != message]

    def of_answer(self, value: Any, call: Operation, site: Site) -> list[Any]:
        """Return the alternatives to the answer `value` to `call`, for the node at `site`."""
        others = self.mutated_answers(value, call, site)
        if others is None:
            return corruptions(value)
        if call._is_of_node:
            return others
        # A `mutate` for the protocol's messages must not make a node honest towards scripts.
        return [*corruptions(value), *others]

    def mutated_answers(self, value: Any, call: Operation, site: Site) -> list[Any] | None:
        """Return the results of `mutate` for the answer `value`, or None if it does not apply.

        It may have been written for other messages only. If it raises, that is a doubt.
        """
        if self.mutate is None:
            return None
        honest = value.error if type(value) is Failure else value
        try:
            made = self.mutate(honest, process_of(call))
        except HappysimError:
            raise
        except Exception as error:
            note = vacuous(
                f"mutate= of {site.name} raised {type(error).__name__} for an answer of the "
                f"class {type(honest).__name__}, so it altered no such answer",
                "mutate= raised for an answer",
            )
            site.assumed.add(doubt(note, "let it return a value for answers too, or None"))
            return None
        others = [_as_answer(other, call) for other in _answers_in(made, honest)]
        return [other for other in others if freeze(other) != freeze(value)]


def corruptions(value: Any) -> list[Any]:
    """Return a list of `value` with its last changeable part corrupted, if it has one."""
    if type(value) is Failure:
        return _corrupted_failures(value)
    other = corrupted(freeze(value))
    return [] if other is None else [thaw(other)]


def _corrupted_failures(failure: Failure) -> list[Failure]:
    """Corrupt a value of an exception, but neither its class nor the name of an attribute."""
    attributes = dict(failure.attributes)
    for values in corruptions(tuple(attributes.values())):
        return [replace(failure, attributes=tuple(zip(attributes, values, strict=True)))]
    return [replace(failure, arguments=values) for values in corruptions(failure.arguments)]


def _messages_in(made: Any) -> list[Any]:
    others = made if isinstance(made, list | tuple) else [made]
    return [other for other in others if other is not None]


def _answers_in(made: Any, honest: Any) -> list[Any]:
    """Return the values that `mutate` has `made` of the answer `honest`.

    Unless that is a message, a tuple is one value, and `[None]` is the value None.
    """
    if is_dataclass(honest):
        return _messages_in(made)
    if isinstance(made, list):
        return made
    if made is None or (made == () and not isinstance(honest, tuple)):
        return []
    return [made]


def _as_answer(value: Any, call: Operation) -> Any:
    if not isinstance(value, Exception):
        return value
    return Failure.of(value) if call._is_of_node else response_for(value)
