"""Generates example values that satisfy a JSON schema, for the fields of requests."""

from __future__ import annotations

import math
import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from string import ascii_letters, ascii_lowercase, digits
from typing import Any, NamedTuple

_DEPTH_MAX = 8
# Example strings, by the schema's format or else by a word in the field's name. `{}` becomes a
# digit that differs between items.
_FORMATS = {
    "date": "2030-01-0{}",
    "date-time": "2030-01-0{}T00:00:00Z",
    "time": "0{}:00:00",
    "duration": "PT{}H",
    "email": "ann{}@example.com",
    "uuid": "00000000-0000-4000-8000-00000000000{}",
    "uuid4": "00000000-0000-4000-8000-00000000000{}",
    "uri": "https://example.com/{}",
    "url": "https://example.com/{}",
    "ipv4": "192.0.2.{}",
    "password": "Passw0rd-{}!x",
    "phone": "+1202555010{}",
}
# One element of a regular expression that has no groups, and how often it has to occur.
_ATOM = re.compile(r"(\[(?:\\.|[^]])+\]|\\.|[^\^$()])(?:\{(\d+)[,\d]*\}|([*?])|\+)?")


class Style(NamedTuple):
    """Settings for generating example values.

    Several are tried, because the app may validate more than its schema says.
    """

    has_optional: bool = False
    uses_examples: bool = True
    number: int = 1
    length: int = 1


@dataclass(frozen=True)
class ExampleValues:
    """Generates field values for the OpenAPI document `api`.

    Different `item` numbers give different values. `refer` returns the value of a field that refers
    to another resource, or None for other fields.
    """

    api: Any
    style: Style
    item: int
    refer: Callable[[str, Any], Any]

    def of(self, schema: Any, name: str = "", depth: int = 0) -> Any:
        """Return a small value that satisfies `schema`, for the field `name`."""
        schema = self.resolved(schema)
        kind = schema.get("type")
        if depth > _DEPTH_MAX or kind == "null":
            return [] if kind == "array" else None
        if kind == "array":
            count = max(schema.get("minItems", 1), 1)
            return [self.of(schema.get("items", {}), name, depth + 1)] * count
        if kind == "object":
            return dict(self._fields(schema, depth))
        if (referred := self.refer(name, schema)) is not None:
            return referred
        if values := self._listed(schema):
            return values[0]
        if kind in ("integer", "number"):
            return self._number(schema, name)
        return kind == "boolean" or self._text(schema, name)

    def resolved(self, schema: Any) -> Any:
        """Return `schema` with `$ref` resolved, and a union replaced by its first non-null type."""
        for _ in range(_DEPTH_MAX):
            kinds = schema.get("anyOf") or schema.get("oneOf") or schema.get("allOf")
            if "$ref" in schema:
                inner = self.api["components"]["schemas"][schema["$ref"].rpartition("/")[2]]
            elif kinds:
                inner = next((each for each in kinds if each.get("type") != "null"), kinds[0])
            else:
                break
            outer = schema.keys() - {"$ref", "anyOf", "oneOf", "allOf"}
            schema = inner | {key: schema[key] for key in outer}
        return schema

    def _fields(self, schema: Any, depth: int) -> Iterator[tuple[str, Any]]:
        fields, required = schema.get("properties", {}), schema.get("required", ())
        whole = next((each for each in self._listed(schema) if isinstance(each, dict)), {})
        for name in dict.fromkeys([*fields, *required]):
            field = self.resolved(fields.get(name, {}))
            if name in whole:
                field = {"example": whole[name]} | field
            if name in required or (self.style.has_optional and self._is_filled(name, field)):
                yield name, self.of(field, name, depth + 1)

    def _is_filled(self, name: str, field: Any) -> bool:
        """Return whether an example request should set the optional field `name`.

        `field` is its schema. Flags and invented ids are left out, because they do harm.
        """
        if words_of(name)[-1:] in (["id"], ["ids"]):
            return self.refer(name, field) is not None
        is_plain = field.get("type") in ("string", "integer", "number")
        return is_plain and not field.get("default") and not field.get("readOnly")

    def _listed(self, schema: Any) -> list[Any]:
        given = [*schema.get("examples", ()), *(schema[k] for k in ("example",) if k in schema)]
        fixed = [schema["const"]] if "const" in schema else schema.get("enum", [])
        default = [schema["default"]] if schema.get("default") else []
        return [*(given if self.style.uses_examples else ()), *default, *fixed]

    def _number(self, schema: Any, name: str) -> float:
        # An id that the client chooses must not collide with an existing row.
        wanted = 1000 + self.item if name == "id" else self.style.number
        least = max(schema.get("minimum", -math.inf), schema.get("exclusiveMinimum", -math.inf) + 1)
        most = min(schema.get("maximum", math.inf), schema.get("exclusiveMaximum", math.inf) - 1)
        if least > most:  # The interval contains no integer.
            return float(least + most) / 2
        value, step = min(max(wanted, least), most), schema.get("multipleOf")
        value = math.ceil(value / step) * step if step else value
        return int(value) if value == int(value) else float(value)

    def _text(self, schema: Any, name: str) -> str:
        hints = [schema.get("format"), *words_of(name)]
        letter = ascii_lowercase[self.item % len(ascii_lowercase)]
        length = max(schema.get("minLength", 1), self.style.length)
        texts = [_FORMATS[each].format(self.item % 9 + 1) for each in hints if each in _FORMATS]
        texts.append(letter * min(length, schema.get("maxLength", length)))
        if pattern := schema.get("pattern"):
            texts += "1", _matching(pattern, self.item)
        return next((each for each in texts if _is_allowed(each, schema)), texts[-1])


def words_of(name: str) -> list[str]:
    """Split `fromAccount_id` or `/update-user` into lower-case words."""
    return [each.lower() for each in re.findall(r"[A-Z]+(?![a-z])|[A-Z]?[a-z0-9]+", name)]


def _is_allowed(text: str, schema: Any) -> bool:
    is_sized = schema.get("minLength", 0) <= len(text) <= schema.get("maxLength", math.inf)
    return is_sized and _matches(schema.get("pattern", ""), text)


def _matches(pattern: str, text: str) -> bool:
    try:
        return re.search(pattern, text) is not None
    except re.error:  # pydantic accepts patterns that Python's `re` does not.
        return False


def _matching(pattern: str, item: int) -> str:
    """Return a text that matches the first alternative of a simple regular expression.

    Different `item` numbers select different characters.
    """
    first = re.sub(r"\|[^()]*|\?:", "", pattern)
    text = ""
    for atom, count, optional in _ATOM.findall(first):
        options = [each for each in f"{ascii_letters}{digits}-_.@+ /:#" if _matches(atom, each)]
        if options and not optional:
            text += options[item % len(options)] * int(count or 1)
    return text
