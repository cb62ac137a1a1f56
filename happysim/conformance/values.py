"""Compares a logged value, as JSON has it, with a value of the model; see `Event`."""

from __future__ import annotations

import dataclasses
import enum
from collections import deque
from collections.abc import Iterator, Mapping, Set
from typing import Any, NamedTuple

from happysim.content.json_form import json_form, json_key

# In place of a value that one side lacks.
ABSENT = "(absent)"


class Difference(NamedTuple):
    """The path of a `field`, with its `logged` value and its value in the `model`."""

    field: str
    logged: Any
    model: Any


class Record(dict[str, Any]):
    """Named values of the model, of which a log may leave some out."""


def differences(path: str, logged: Any, model: Any) -> Iterator[Difference]:
    """Yield each place at or below `path` in which `logged` and `model` disagree."""
    if logged == model:
        return
    is_array = isinstance(logged, list | tuple | Set)
    if is_array and dataclasses.is_dataclass(model):
        model = [getattr(model, each.name) for each in dataclasses.fields(model)]
    if isinstance(logged, Mapping) and (parts := _parts(logged, model)) is not None:
        given = {json_key(key): each for key, each in logged.items()}
        for key in given | parts:
            yield from differences(f"{path}.{key}", given.get(key, ABSENT), parts.get(key, ABSENT))
    elif is_array and isinstance(model, list | tuple | deque) and len(logged) == len(model):
        for at, pair in enumerate(zip(logged, model, strict=True)):
            yield from differences(f"{path}[{at}]", *pair)
    elif not _is_spelling(logged, model):
        yield Difference(path, logged, model)


def agrees(logged: Any, model: Any) -> bool:
    """Return whether `logged` and `model` have no difference."""
    return logged == model if type(model) in (int, str) else not any(differences("", logged, model))


def unpaired(logged: Any, model: Any) -> tuple[list[Any], list[Any]]:
    """Pair the items of `logged` and `model` that agree, one to one. Return the rest of each.

    A logged item may leave parts out and so agree with several. So this is a maximum bipartite
    matching, by augmenting paths (Kuhn's algorithm).
    """
    logged, model = list(logged), list(model)
    fits = [[at for at, other in enumerate(model) if agrees(one, other)] for one in logged]
    # By the index of an item of `model`: that of its partner in `logged`.
    partners: dict[int, int] = {}

    def pair(one: int, tried: set[int]) -> bool:
        for other in sorted(fits[one], key=partners.__contains__):
            if other not in tried:
                tried.add(other)
                if other not in partners or pair(partners[other], tried):
                    partners[other] = one
                    return True
        return False

    extra = [one for at, one in enumerate(logged) if not pair(at, set())]
    return extra, [other for at, other in enumerate(model) if at not in partners]


def _parts(logged: Mapping[Any, Any], model: Any) -> dict[str, Any] | None:
    """Return the parts of `model` to compare with the object `logged`, or None if it has none."""
    if isinstance(model, Record):
        return {key: model[key] for key in logged if key in model}
    if isinstance(model, Mapping):
        spelled = (next((e for e in logged if _is_spelling(e, key)), key) for key in model)
        return dict(zip(map(json_key, spelled), model.values(), strict=True))
    return {key: getattr(model, key) for key in map(str, logged) if hasattr(model, key)} or None


def _is_spelling(logged: Any, model: Any) -> bool:
    if isinstance(model, enum.Enum):
        return str(logged).casefold() == str(model.name).casefold() or agrees(logged, model.value)
    if isinstance(model, Set) and isinstance(logged, list | tuple | Set):
        return len(logged) == len(model) and not any(unpaired(logged, model))
    if model is None or isinstance(model, str | int | float | list | tuple | Mapping):
        return False
    text = model.decode(errors="replace") if isinstance(model, bytes) else str(model)
    return logged in (json_form(model), text)
