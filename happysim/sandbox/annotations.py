"""Reads signatures and annotations, also if the annotations cannot be evaluated.

From Python 3.14 on, annotations are evaluated when they are first read (PEP 649). So they may name
a class that is defined later, or imported only under `TYPE_CHECKING`. By default, `inspect` then
raises `NameError`. Here, such a name becomes a `ForwardRef`.
"""

from __future__ import annotations

import inspect
import sys
from collections.abc import Callable, Mapping
from typing import Any, ForwardRef

if sys.version_info >= (3, 14):
    from annotationlib import Format

# The attributes in which Python 3.14 keeps the function that evaluates annotations, and its result.
_LAZY_ANNOTATIONS = frozenset(
    {"__annotate__", "__annotate_func__", "__annotations_cache__", "__conditional_annotations__"}
)


def signature(function: Callable[..., Any], *, follow_wrapped: bool = True) -> inspect.Signature:
    """Return the signature of `function`, as `inspect.signature` does."""
    if sys.version_info >= (3, 14):
        return inspect.signature(  # noqa: TID251
            function, follow_wrapped=follow_wrapped, annotation_format=Format.FORWARDREF
        )
    return inspect.signature(function, follow_wrapped=follow_wrapped)  # noqa: TID251


def annotations_of(kind: type) -> dict[str, Any]:
    """Return the annotations in the body of the class `kind`, with text for an unresolved one."""
    if sys.version_info < (3, 14):
        return inspect.get_annotations(kind)  # noqa: TID251
    found = inspect.get_annotations(kind, format=Format.FORWARDREF)  # noqa: TID251
    return {
        name: hint.__forward_arg__ if isinstance(hint, ForwardRef) else hint
        for name, hint in found.items()
    }


def members_of(owner: Any) -> Mapping[str, Any]:
    """Return `vars(owner)` without what Python keeps there for lazy annotations.

    The function that evaluates them looks like a method, but is not code that the user runs. Its
    closure holds the class's own `__dict__`.
    """
    members: Mapping[str, Any] = vars(owner)
    if _LAZY_ANNOTATIONS.isdisjoint(members):
        return members
    return {name: member for name, member in members.items() if name not in _LAZY_ANNOTATIONS}
