"""Answers a call whose arguments do not fit: an unknown keyword, too many arguments or too few."""

from __future__ import annotations

import re
import sys
from collections.abc import Callable, Collection, Iterable
from functools import wraps
from inspect import Parameter, Signature
from operator import attrgetter
from types import FunctionType
from typing import Any, TypeVar

from happysim.content.wrong_names import advice, likely_names
from happysim.errors import CallError
from happysim.sandbox.annotations import signature

_C = TypeVar("_C", bound=Callable[..., Any])

# The calls that set up a check, and how to pass a keyword to each. Their keywords are easily given
# to the wrong one. The first that has a keyword is named.
_PLACES = {
    "World.of": "World.of(..., {}=...)",
    "Faults": "World.of(..., faults=Faults({}=...))",
    "bounded": "@bounded({}=...) on the scenario",
    "Timing": "World.of(..., timing=Timing({}=...))",
}
# What is taken for a keyword of those calls, and is not one.
_NOT_KEYWORDS = {
    "properties": "a function that is decorated with @always(scenario)",
    "byzantine": "byzantine(Server) in place of a node's class",
    "check": "check(prop)",
    "scenario": "prop.over(scenario)",
}
# Keywords of other tools' timers, which have no counterpart.
_OF_REPEATING_TIMERS = ("repeat", "periodic", "recurring", "every")
_POSITIONAL = (Parameter.POSITIONAL_ONLY, Parameter.POSITIONAL_OR_KEYWORD)
_NAMED = (Parameter.POSITIONAL_OR_KEYWORD, Parameter.KEYWORD_ONLY)
# A call with more optional keywords is shown with `...` in their place.
_MOST_SHOWN = 6


def explained(target: _C) -> _C:
    """Make the function or class `target` raise a `CallError` if its arguments do not fit.

    The error says what to write. A correct call only passes through one more frame.
    """
    return explained_with()(target)


def explained_with(usage: str = "", is_setup: bool = False) -> Callable[[_C], _C]:
    """Return a decorator like `explained`, with options.

    Args:
        usage: A correct call, to show in place of the signature.
        is_setup: Whether an unknown keyword may be meant for another call that sets up a check.
    """
    return lambda target: _explaining(target, usage, is_setup)


def _explaining(target: Any, usage: str, is_setup: bool) -> Any:
    if isinstance(target, type):
        target.__init__ = _explaining(target.__init__, usage, is_setup)  # type: ignore[misc]
        return target

    @wraps(target)
    def call(*arguments: Any, **keywords: Any) -> Any:
        __tracebackhide__ = True
        try:
            return target(*arguments, **keywords)
        except TypeError:
            problem = call_problem(target, arguments, keywords, usage, is_setup)
            if not problem:
                raise
        raise CallError(problem)

    return call


def unexplained(value: Any) -> Any:
    """Return the function that `explained` has wrapped as `value`, or else `value`."""
    is_wrapper = type(value) is FunctionType and value.__globals__ is globals()
    return getattr(value, "__wrapped__", value) if is_wrapper else value


def check_keywords(title: str, given: Iterable[str], *takers: Callable[..., Any]) -> None:
    """Raise `CallError` unless each keyword `given` to `title` is an option of one of the `takers`.

    This is for a call that sets up a check, and passes its `**options` on.
    """
    __tracebackhide__ = True
    known = [
        name for taker in takers for name in _names(signature(taker), [Parameter.KEYWORD_ONLY])
    ]
    for name in given:
        if name not in known:
            raise CallError(_unknown_keyword(title, name, known, is_setup=True))


def _unknown_keyword(title: str, wrong: str, known: Iterable[str], is_setup: bool) -> str:
    remedy = keyword_advice(wrong, known, is_setup) or f"help({title}) lists its keywords"
    if title.endswith("timer") and wrong in _OF_REPEATING_TIMERS:
        remedy = "a timer fires once; to repeat it, set it again in the timer's handler"
    return f"{title}() has no keyword {wrong}=; {remedy}"


def keyword_advice(wrong: str, known: Iterable[str], is_setup: bool = False) -> str:
    """Return the `advice` on the keyword `wrong`. If `is_setup`, it may name another call."""
    own = {name: f"{name}=" for name in known}
    others = setup_keywords() if is_setup else {}
    if wrong in others or (likely_names(wrong, others) and not likely_names(wrong, own)):
        return advice(wrong, others)
    return advice(wrong, own)


def keywords_of(function: Callable[..., Any]) -> list[str]:
    """Return the names of the parameters that `function` takes by keyword."""
    return _names(signature(function), _NAMED)


def setup_keywords() -> dict[str, str]:
    """Return the keywords of the calls that set up a check, each with how to pass it."""
    found = dict(_NOT_KEYWORDS)
    for place, form in _PLACES.items():
        for name in keywords_of(attrgetter(place)(sys.modules["happysim"])):
            found.setdefault(name, form.format(name))
    return found


def call_problem(
    function: Callable[..., Any],
    arguments: tuple[Any, ...],
    keywords: Collection[str],
    usage: str = "",
    is_setup: bool = False,
    written: str = "",
) -> str:
    """Return why `function` cannot be called in this way and what to write, or "" if it can.

    `written` is its name in the user's code, if that is not its own.
    """
    declared = signature(function)
    try:
        declared.bind(*arguments, **dict.fromkeys(keywords))
    except TypeError:
        title = function.__qualname__
    else:
        return ""
    if "." in title:  # A method, whose first argument the user does not write.
        title = _title_of_method(title)
        declared = declared.replace(parameters=list(declared.parameters.values())[1:])
        arguments = arguments[1:]
    title = written or title

    remedy = f"write {usage or f'{title}({_usage(declared)})'}"
    known = _names(declared, _NAMED)
    unknown = [name for name in keywords if name not in known]
    if _names(declared, [Parameter.VAR_KEYWORD]):
        # Any keyword is taken, but one may be meant for an argument that is missing.
        missing = _missing(declared, len(arguments), keywords)
        unknown = [name for name in unknown if likely_names(name, missing)]
    for name in unknown:
        # In `World.of(nodes=[...])`, the keyword stands for what is passed by position.
        is_positional = likely_names(name, _names(declared, [Parameter.VAR_POSITIONAL]))
        is_likely = likely_names(name, [*known, *(setup_keywords() if is_setup else ())])
        if is_positional or (not is_likely and (usage or not known)):
            return f"{title}() has no keyword {name}=; {remedy}"
        return _unknown_keyword(title, name, known, is_setup)
    return f"{title}() {_misfit(declared, len(arguments), keywords)}; {remedy}"


def _title_of_method(qualified_name: str) -> str:
    """Return how the user calls a method: `World.of`, `Faults`, or `on` for the class `_On`."""
    name = qualified_name.rpartition("<locals>.")[2]
    name = name.removesuffix(".__init__").removesuffix(".__call__")
    return re.sub(r"^_On\b", "on", name)


def _misfit(declared: Signature, count: int, keywords: Collection[str]) -> str:
    """Return what is wrong with `count` positional arguments beside the known `keywords`."""
    positional = _names(declared, _POSITIONAL)
    if count > len(positional) and not _names(declared, [Parameter.VAR_POSITIONAL]):
        plural = "" if len(positional) == 1 else "s"
        return f"takes {len(positional)} argument{plural} by position, not {count}"
    for name in positional[:count]:
        if name in keywords:
            return f"got {name} twice, by position and as {name}="
    return f"needs a value for {', '.join(_missing(declared, count, keywords))}"


def _missing(declared: Signature, count: int, keywords: Collection[str]) -> list[str]:
    """Return the required parameters that `count` positional arguments and `keywords` leave out."""
    given = {*_names(declared, _POSITIONAL)[:count], *keywords}
    return [
        name
        for name in _names(declared, [*_POSITIONAL, *_NAMED])
        if name not in given and declared.parameters[name].default is Parameter.empty
    ]


def method_usage(method: Callable[..., Any], has_optional: bool = True) -> str:
    """Return the arguments of a call of `method`: all of them, or only the required ones."""
    parameters = list(signature(method).parameters.values())[1:]
    if not has_optional:
        parameters = [parameter for parameter in parameters if parameter.default is Parameter.empty]
    return _usage(Signature(parameters))


def _usage(declared: Signature) -> str:
    """Return the arguments of a call of `declared`, as in `name, size=..., ...`."""
    required: list[str] = []
    optional: list[str] = []
    for name, parameter in declared.parameters.items():
        if name.startswith("_") or parameter.kind is Parameter.VAR_KEYWORD:
            continue
        if parameter.kind is Parameter.VAR_POSITIONAL:
            required.append(f"*{name}")
        elif parameter.default is not Parameter.empty:
            optional.append(f"{name}=...")
        elif parameter.kind is Parameter.KEYWORD_ONLY:
            required.append(f"{name}=...")
        else:
            required.append(name)
    if len(optional) > _MOST_SHOWN:
        optional[_MOST_SHOWN:] = ["..."]
    return ", ".join(required + optional)


def _names(declared: Signature, kinds: Collection[object]) -> list[str]:
    return [name for name, parameter in declared.parameters.items() if parameter.kind in kinds]
