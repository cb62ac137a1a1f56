"""Finds the formatting that keeps only a part of a random id, as `f"{request_id:.3}"` does."""

from __future__ import annotations

import re
from string import Formatter
from typing import Any

from happysim.model.adoption.unique_ids import holds_id, mirrored

# In a template of `%`: a precision that cuts text, and not the digits of a float.
_PERCENT_CUT = re.compile(r"%(\([^%]*\))?[-+ #*\d]*\.[*\d]*[hlL]?[srab]")
# In a field of `str.format`: such a precision, or one that an argument supplies.
_SPEC_CUT = re.compile(r"\.\d+s?$|\{")
_INDEX = re.compile(r"\[\d+\]")


def spec_cuts(value: Any, spec: Any = "", *_: Any) -> bool:
    """Return whether `format(value, spec)` has a part of an id that is not an id itself."""
    if type(value) not in (str, int) or type(spec) is not str or mirrored(value) == value:
        return False
    try:
        return bool(mirrored(format(value, spec)) != format(mirrored(value), spec))
    except (OverflowError, ValueError):  # The instruction raises that too.
        return False


def percent_cuts(template: Any, values: Any) -> bool:
    """Return whether `template % values` may cut an id."""
    if type(template) is bytes:
        template = template.decode("latin-1")
    return type(template) is str and bool(_PERCENT_CUT.search(template)) and holds_id(values)


def template_cuts(template: Any, *values: Any) -> bool:
    """Return whether `template.format(*values)` may cut an id, or take one character of it."""
    try:
        fields = list(Formatter().parse(template))
    except (TypeError, ValueError):  # The call raises that too.
        return False
    has_index = any(_INDEX.search(name or "") for _, name, _, _ in fields)
    has_precision = any(_SPEC_CUT.search(spec or "") for _, _, spec, _ in fields)
    return (has_index or has_precision) and holds_id(values)
