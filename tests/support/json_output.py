"""Parses the output of `--json` strictly, and validates it against the schema in the package."""

from __future__ import annotations

import json
from functools import cache
from importlib.resources import files
from typing import Any, NoReturn

from jsonschema import Draft202012Validator


def strict_json(text: str) -> Any:
    """Parse `text`, which must be one JSON value without NaN or lone surrogates."""

    def reject(word: str) -> NoReturn:
        raise AssertionError(f"{word} is not JSON")

    value = json.loads(text, parse_constant=reject)
    json.dumps(value, ensure_ascii=False).encode()
    return value


def document_of(text: str) -> dict[str, Any]:
    """Return the document in `text`. Each of its fields must be described by the schema."""
    document: dict[str, Any] = strict_json(text)
    _validator().validate(document)
    return document


@cache
def _validator() -> Draft202012Validator:
    def closed(schema: dict[str, Any]) -> dict[str, Any]:
        return {"additionalProperties": False, **schema} if "required" in schema else schema

    text = files("happysim").joinpath("output.schema.json").read_text(encoding="utf-8")
    return Draft202012Validator(json.loads(text, object_hook=closed))
