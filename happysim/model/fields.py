"""Field declarations of a node: `durable`, `ghost` and `optional` fields, and mutable defaults."""

from __future__ import annotations

import dataclasses
import re
from collections.abc import Callable
from dataclasses import field
from typing import Any, ClassVar, TypeVar, get_origin, overload

from happysim.content.freeze import freeze, thaw
from happysim.content.wrong_calls import explained
from happysim.errors import ProtocolError
from happysim.sandbox.annotations import annotations_of

_T = TypeVar("_T")
# As in `durable[int]` and `Annotated[int, durable]`, but not in `Literal["durable"]`.
_MARK_IN_TEXT = re.compile(r"(^|, )(?P<mark>durable|ghost)\b(?!\.)")


@overload
def durable() -> Any: ...


@overload
def durable(default: _T) -> _T: ...


@overload
def durable(*, factory: Callable[[], _T]) -> _T: ...


@explained
def durable(default: Any = dataclasses.MISSING, *, factory: Any = dataclasses.MISSING) -> Any:
    """Declare a field of a node that survives a crash: `term: int = durable(0)`.

    A write reaches the disk when the handler returns. If the scenario has
    `Faults(unsynced_loss=True)`, only `Host.sync` makes it safe.

    With neither argument, the field is a required argument of the node's constructor. Type checkers
    treat it as optional all the same, so declare it after the other required fields.

    Args:
        default: The initial value. Each node gets its own copy of a list, dict, set or dataclass.
        factory: A function without arguments that returns the initial value, called once per node.

    Raises:
        ProtocolError: If both `default` and `factory` are given.
    """
    return _marked_field("durable", default, factory)


@overload
def ghost(default: _T) -> _T: ...


@overload
def ghost(*, factory: Callable[[], _T]) -> _T: ...


@explained
def ghost(default: Any = dataclasses.MISSING, *, factory: Any = dataclasses.MISSING) -> Any:
    """Declare a ghost (history) variable, which only properties read: `votes: int = ghost(0)`.

    It survives crashes and upgrades, and is not part of the disk: it needs no sync, and no disk
    fault touches it. Handlers write it like any field, but must not act on it, because a real node
    would have lost it. `spawn` does not store it.

    If a node crashes inside a handler, the field keeps the value that it had at the `Host.sync`
    that the node was about to make, or else at the end of the handler.

    Args:
        default: The initial value. Each node gets its own copy of a list, dict, set or dataclass.
        factory: A function without arguments that returns the initial value, called once per node.

    Raises:
        ProtocolError: Unless exactly one of `default` and `factory` is given.
    """
    if default is dataclasses.MISSING and factory is dataclasses.MISSING:
        raise ProtocolError("ghost() needs an initial value, as in `votes: int = ghost(0)`")
    return _marked_field("ghost", default, factory)


def _marked_field(mark: str, default: Any, factory: Any) -> Any:
    if default is not dataclasses.MISSING and factory is not dataclasses.MISSING:
        raise ProtocolError(f"{mark}() takes a default or a factory, not both")
    if factory is not dataclasses.MISSING and not callable(factory):
        raise ProtocolError(
            f"{mark}(factory={factory!r}): that is not a function; write {mark}({factory!r})"
        )
    if _is_mutable(default):
        default, factory = dataclasses.MISSING, _copier(default)
    return field(default=default, default_factory=factory, metadata={mark: True})


def optional() -> Any:
    """Declare a keyword-only field that defaults to None, and is not printed while it is None.

    A class can gain such a field without changing the digests in saved traces and checkpoints.
    """
    return field(default=None, kw_only=True, metadata={"optional": True})


def _is_mutable(default: Any) -> bool:
    """Return whether `default` is adopted, or unhashable like a list, a dict or a set."""
    return type(default).__hash__ is None or hasattr(type(default), "happysim_settled")


def _copier(default: Any) -> Callable[[], Any]:
    frozen = freeze(default, "a field's default")
    return lambda: thaw(frozen)


def copy_mutable_defaults(cls: type) -> None:
    """Replace each mutable default of `cls` by a factory, so that each node gets its own copy."""
    inherited = {name for base in cls.__mro__[1:] for name in _declared(base)}
    for name in sorted(inherited & cls.__dict__.keys() - _declared(cls)):
        raise ProtocolError(
            f"{cls.__name__}.{name} is a field of its base class; to override its default, repeat "
            f"the annotation: `{name}: ... = ...`"
        )
    for name in _declared(cls):
        default = cls.__dict__.get(name)
        if default is durable or default is ghost:
            raise ProtocolError(
                f"{cls.__name__}.{name}: {default.__name__} lacks its initial value; write "
                f"`{name}: int = {default.__name__}(0)`"
            )
        if mark := _mark_in(annotations_of(cls)[name]):
            raise ProtocolError(
                f"{cls.__name__}.{name}: {mark} has no effect in a type, because it marks the "
                f"initial value; write `{name}: int = {mark}(0)`"
            )
        if _is_mutable(default):
            setattr(cls, name, field(default_factory=_copier(default)))


def _mark_in(annotation: Any) -> str:
    """Return "durable" or "ghost" if `annotation` uses it as a type or as metadata, or else ""."""
    if isinstance(annotation, str):
        found = _MARK_IN_TEXT.search(annotation)
        return found["mark"] if found else ""
    for part in (annotation, *getattr(annotation, "__metadata__", ())):
        for mark in (durable, ghost):
            is_called = isinstance(part, dataclasses.Field) and mark.__name__ in part.metadata
            if part is mark or is_called:
                return mark.__name__
    return ""


def reject_wrong_fields(cls: type) -> None:
    """Raise an error with the remedy, if it is known why `dataclass` has rejected `cls`."""
    for name, value in vars(cls).items():
        if isinstance(value, dataclasses.Field) and name not in annotations_of(cls):
            raise _WrongField(
                f"{cls.__name__}.{name} is a field without a type; write `{name}: int = ...`"
            ) from None
    has_default = ""
    for declared in dataclasses.fields(cls):
        if declared.kw_only or not declared.init:
            continue
        if declared.default is not dataclasses.MISSING or callable(declared.default_factory):
            has_default = declared.name
        elif has_default:
            raise _WrongField(
                f"{cls.__name__}.{declared.name} has no default, but follows {has_default}, which "
                "has one; give it a default, or put the line `_: dataclasses.KW_ONLY` above it and "
                "pass it by keyword"
            ) from None


class _WrongField(ProtocolError, TypeError):
    """A class declares a field in a way that no dataclass can."""


def _declared(cls: type) -> set[str]:
    """Return the names that `cls` itself annotates, except ClassVars."""
    annotations = annotations_of(cls)
    return {name for name, kind in annotations.items() if not _is_class_var(kind)}


def _is_class_var(kind: Any) -> bool:
    if isinstance(kind, str):
        return kind.removeprefix("typing.").startswith("ClassVar")
    return kind is ClassVar or get_origin(kind) is ClassVar
