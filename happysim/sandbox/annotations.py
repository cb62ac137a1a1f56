"""Reads signatures and annotations, also if the annotations cannot be evaluated.

From Python 3.14 on, annotations are evaluated when they are first read (PEP 649). So they may name
a class that is defined later, or imported only under `TYPE_CHECKING`. By default, `inspect` then
raises `NameError`. Here, such a name becomes a `ForwardRef`.
"""

from __future__ import annotations

import inspect
import sys
from collections.abc import Callable, Iterator
from types import CodeType, FunctionType
from typing import Any, ForwardRef

if sys.version_info >= (3, 14):
    from annotationlib import Format


def signature(function: Callable[..., Any], *, follow_wrapped: bool = True) -> inspect.Signature:
    """Return the signature of `function`, as `inspect.signature` does."""
    if sys.version_info >= (3, 14):
        return inspect.signature(  # noqa: TID251
            function, follow_wrapped=follow_wrapped, annotation_format=Format.FORWARDREF
        )
    return inspect.signature(function, follow_wrapped=follow_wrapped)  # noqa: TID251


def annotations_of(owner: Callable[..., Any]) -> dict[str, Any]:
    """Return the annotations of the function or class `owner`, with text for unresolved ones."""
    if sys.version_info >= (3, 14):
        found = inspect.get_annotations(owner, format=Format.FORWARDREF)  # noqa: TID251
    else:
        found = inspect.get_annotations(owner)  # noqa: TID251
    return {
        name: hint.__forward_arg__ if isinstance(hint, ForwardRef) else hint
        for name, hint in found.items()
    }


def is_annotation_code(code: CodeType) -> bool:
    """Return whether `code` evaluates the annotations of a class, a function or a module.

    Its function looks like a method, but is not code that the user runs. A walk must not enter it,
    because it names other globals than the user's code does, and its closure holds the class's own
    `__dict__`.
    """
    return code.co_name == "__annotate__"


def methods_of(kind: type) -> Iterator[tuple[str, FunctionType]]:
    """Yield the name and the function of each plain method of `kind`, and of its base classes."""
    for base in kind.__mro__:
        for name, member in vars(base).items():
            if type(member) is FunctionType and not is_annotation_code(member.__code__):
                yield name, member
