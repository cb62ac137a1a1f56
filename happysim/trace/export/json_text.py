"""Writes JSON that strict parsers accept, whatever strings and numbers the user's code made."""

from __future__ import annotations

import json
import math
from collections.abc import Mapping
from typing import Any


def json_text(value: Any, indent: int | None = 2) -> str:
    r"""Return `value` as JSON in ASCII, on one line if `indent` is None.

    JSON has no NaN or infinity, so they become strings. Many parsers reject a lone surrogate, so it
    becomes the six characters of its Python escape, such as `\ud800`.
    """
    return json.dumps(_strict(value), indent=indent, allow_nan=False)


def _strict(value: Any) -> Any:
    if isinstance(value, str):
        return value.encode("utf-8", "backslashreplace").decode()
    if isinstance(value, float) and not math.isfinite(value):
        return repr(value)
    if isinstance(value, Mapping):
        return {_strict(key): _strict(each) for key, each in value.items()}
    if isinstance(value, list | tuple):
        return [_strict(each) for each in value]
    return value
