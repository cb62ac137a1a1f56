"""Adds what to write to an error of Python that a module or a scenario has raised."""

from __future__ import annotations

from traceback import walk_tb

from happysim.content.wrong_calls import setup_keywords
from happysim.content.wrong_names import advice, likely_names
from happysim.model.fields import durable, ghost
from happysim.sandbox.function_marks import HANDLES
from happysim.step.usage.source import FailedCode, value_of


def summary_of(error: BaseException) -> str:
    """Return the class and the message of `error`, and its remedy if one is known."""
    summary = f"{type(error).__name__}: {error}"
    remedy = ""
    if isinstance(error, AttributeError) and error.name:
        remedy = _advice_on_attribute(error.obj, error.name)
    elif isinstance(error, TypeError):
        remedy = _advice_on_mark_as_type(error) or _advice_on_missing_base(error)
    return f"{summary}; {remedy}" if remedy else summary


def _advice_on_attribute(owner: object, name: str) -> str:
    """Return what to write instead of `owner.name`, if `owner` is one of our classes or objects."""
    kind = owner if isinstance(owner, type) else type(owner)
    # A class with a `__getattr__` words its own errors.
    if not kind.__module__.startswith("happysim.") or hasattr(kind, "__getattr__"):
        return ""
    own = {known: f".{known}" for known in dir(owner) if not known.startswith("happysim_")}
    for names in (own, setup_keywords()):
        if likely_names(name, names):
            return advice(name, names)
    return f"help({kind.__name__}) lists its attributes"


def _advice_on_mark_as_type(error: TypeError) -> str:
    """Return a remedy if an annotation such as `durable[int]` has raised `error`."""
    if error.__traceback__ is None:
        return ""
    code = FailedCode(error)
    for _, operand in code.operands():
        for mark in (durable, ghost):
            if value_of(operand, code.names) is mark:
                name = mark.__name__
                return f"{name} marks the initial value, as in `term: int = {name}(0)`"
    return ""


def _advice_on_missing_base(error: TypeError) -> str:
    """Return a remedy if the function that raised `error` names a node class without its base."""
    for frame, _ in list(walk_tb(error.__traceback__))[-1:]:
        for name in frame.f_code.co_names:
            kind = frame.f_globals.get(name)
            # A class with a subclass may be a mixin.
            if type(kind) is not type or kind.__bases__ != (object,) or kind.__subclasses__():
                continue
            if any(map(HANDLES.of, vars(kind).values())):
                return f"{name} has handlers, so write `class {name}(Node):`"
    return ""
