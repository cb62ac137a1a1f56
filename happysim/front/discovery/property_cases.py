"""Expands `@pytest.mark.parametrize` on a property for the command line, without importing pytest.

The cases have pytest's order and ids, so a test id is also a valid command-line target.
"""

from __future__ import annotations

import enum
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import islice, product
from types import ModuleType
from typing import Any

from happysim.errors import ScenarioError
from happysim.front.discovery.marks import marks_of
from happysim.sandbox.annotations import signature
from happysim.spec.property import Property
from happysim.spec.scenario import Scenario, scenario_of


def with_arguments(prop: Property, arguments: Mapping[str, Any]) -> Property:
    """Return a copy of `prop` whose scenario also gets the `parametrize` values `arguments`."""
    return replace(prop, scenario=scenario_of(prop.scenario, arguments), case_of=prop)


def missing_arguments(scenario: Scenario) -> list[str]:
    """Return the parameters of `scenario` that get no argument, default or drawn value."""
    try:
        parameters = signature(scenario.function).parameters.values()
    except (TypeError, ValueError):  # Its search reports that.
        return []
    drawn = dict(getattr(scenario.bounds.by, "arguments", None) or ())
    return [
        each.name
        for each in parameters
        if each.kind in (each.POSITIONAL_OR_KEYWORD, each.KEYWORD_ONLY)
        and each.default is each.empty
        and each.name not in {*dict(scenario.arguments), *drawn}
    ]


def indirect_names(parametrize: Any) -> list[str]:
    """Return the names of the mark `parametrize` whose values go to a fixture."""
    given = dict(zip(("argnames", "argvalues", "indirect"), parametrize.args, strict=False))
    given |= parametrize.kwargs
    return _indirect(argument_names(given.get("argnames", ())), given.get("indirect", False))


def _indirect(names: list[str], indirect: Any) -> list[str]:
    if isinstance(indirect, Sequence):
        return [name for name in names if name in indirect]
    return names if indirect else []


def fixtures_of(case: Property, module: ModuleType) -> list[str]:
    """Return the fixtures without which `case`, which `cases_of` has yielded, cannot be checked."""
    marks = marks_of(case, module, "parametrize")
    indirect = [name for mark in marks for name in indirect_names(mark)]
    return [*dict.fromkeys([*missing_arguments(case.scenario), *indirect])]


def cases_of(prop: Property, module: ModuleType) -> Iterator[Property]:
    """Yield a property for each `parametrize` case, such as `small[3]`, or else `prop` itself.

    Raises `ScenarioError` if a mark gives the scenario no arguments.
    """
    marks = marks_of(prop, module, "parametrize")
    if not marks:
        yield prop
        return
    try:
        tables = [_rows(*each.args, **each.kwargs) for each in marks]
    except (TypeError, ValueError) as error:
        raise ScenarioError(f"{prop.name}: parametrize: {error}") from None
    for rows in product(*tables):
        case = with_arguments(prop, {key: row[key] for _, row, _ in rows for key in row})
        case.name = f"{prop.name}[{'-'.join(name for name, _, _ in rows)}]"
        case.pytestmark = [*prop.pytestmark, *(mark for _, _, own in rows for mark in own)]
        yield case


def argument_names(argnames: str | Sequence[str]) -> list[str]:
    """Return the `argnames` of a `parametrize` mark as a list."""
    names = argnames.split(",") if isinstance(argnames, str) else argnames
    return [each.strip() for each in names if each.strip()]


def _rows(
    argnames: str | Sequence[str],
    argvalues: Iterable[Any],
    indirect: object = False,
    ids: Any = None,
    scope: object = None,
) -> list[tuple[str, dict[str, Any], Sequence[Any]]]:
    """Return the id, arguments and marks of each case. The parameters are `parametrize`'s."""
    names, given = argument_names(argnames), list(argvalues)
    if not given:
        raise ValueError(f"no values for {', '.join(names)}, so nothing would be checked")
    listed = [None] * len(given) if callable(ids) or not ids else [*islice(ids, len(given))]
    if len(listed) < len(given):
        raise ValueError(f"{len(given)} cases, but ids for {len(listed)}; give one for each")
    is_bare = isinstance(argnames, str) and len(names) == 1
    texts, rows, marks = [], [], []
    for number, (each, named) in enumerate(zip(given, listed, strict=True)):
        is_param = type(each).__name__ == "ParameterSet"  # from `pytest.param`
        values = each.values if is_param else (each,) if is_bare else each
        if not isinstance(values, Sequence) or len(values) != len(names):
            raise ValueError(f"{values!r:.60} is not one value for each of {', '.join(names)}")
        rows.append(dict(zip(names, values, strict=True)))
        marks.append(each.marks if is_param else ())
        own = each.id if is_param and each.id is not None else named
        texts.append(_id_of(rows[-1], number, ids) if own is None else _text(own, str(number)))
    for row in rows:
        for name in _indirect(names, indirect):
            del row[name]
    return list(zip(_distinct(texts), rows, marks, strict=True))


def _id_of(row: Mapping[str, Any], number: int, ids: Any) -> str:
    parts = []
    for name, value in row.items():
        text = _text(value, f"{name}{number}")
        made = ids(value) if callable(ids) else None
        parts.append(text if made is None else _text(made, text))
    return "-".join(parts)


def _text(value: object, otherwise: str) -> str:
    if isinstance(value, str):
        return value.encode("unicode_escape").decode()
    if isinstance(value, bytes):
        return value.decode("ascii", "backslashreplace")
    if value is None or isinstance(value, int | float | complex | enum.Enum):
        return str(value)
    name = getattr(value, "__name__", None)
    return name if isinstance(name, str) else otherwise


def _distinct(texts: list[str]) -> list[str]:
    """Return the ids in `texts`, with a number appended to each duplicate."""
    times, found = Counter(texts), list(texts)
    for at, text in enumerate(texts):
        if times[text] > 1:
            stem = f"{text}_" if text[-1:].isdigit() else text
            numbered = (f"{stem}{n}" for n in range(len(texts)))
            found[at] = next(each for each in numbered if each not in found)
    return found
