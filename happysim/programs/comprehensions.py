"""Treats a comprehension as a part of the function around it, on every version of Python.

Python 3.11 runs a list, set or dict comprehension in a frame of its own. Later versions inline it
(PEP 709). A generator expression has its own frame on all of them.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from types import FrameType
from typing import Any

COMPREHENSIONS = frozenset({"<listcomp>", "<setcomp>", "<dictcomp>"})


def qualified_function_name(frame: FrameType) -> str:
    """Return the qualified name of the function that `frame` runs, or of the one around it."""
    code = frame.f_code
    if code.co_name not in COMPREHENSIONS:
        return code.co_qualname
    parts = code.co_qualname.split(".")
    while parts and (parts[-1] in COMPREHENSIONS or parts[-1] == "<locals>"):
        parts.pop()
    return ".".join(parts) or "<module>"


def function_name(frame: FrameType, has_old_names: bool = False) -> str:
    """Return the name of the function that `frame` runs, or of the one around its comprehension.

    With `has_old_names`, a comprehension keeps its own name, as in traces of earlier releases.
    """
    name = frame.f_code.co_name
    if has_old_names or name not in COMPREHENSIONS:
        return name
    return qualified_function_name(frame).rpartition(".")[2]


def function_variables(
    inner_first: Iterable[FrameType], read: Callable[[FrameType], dict[str, Any]]
) -> Iterator[dict[str, Any]]:
    """Yield the variables of each function in a stack, with those of its active comprehensions.

    `read` returns the variables of one frame.
    """
    variables: dict[str, Any] = {}
    # A comprehension's variable hides an outer one of its name, even before it has a value.
    hidden: set[str] = set()
    for frame in inner_first:
        code = frame.f_code
        variables |= {name: value for name, value in read(frame).items() if name not in hidden}
        if code.co_name in COMPREHENSIONS:
            hidden.update(code.co_varnames, code.co_cellvars)
        else:
            yield variables
            variables, hidden = {}, set()
