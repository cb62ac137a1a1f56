"""Builds HTTP requests for an ASGI app, from its OpenAPI schema or from the command line."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from typing import Any
from urllib.parse import quote, urlencode

from happysim.front.options import UsageError
from happysim.programs.http_clients import Request

_METHODS = ("GET", "POST", "PUT", "PATCH", "DELETE")
_PARAMETER = re.compile(r"\{(\w+)(:\w+)?\}")
_FORMATS = {
    "date": "2024-01-01",
    "date-time": "2024-01-01T00:00:00Z",
    "email": "ann@example.com",
    "uuid": "00000000-0000-4000-8000-000000000001",
}
_DEPTH_MAX = 8


def parse_request(text: str) -> Request:
    """`POST /buy/pear`, perhaps with a body of JSON behind it. Raises `UsageError`."""
    method, path, body = (*text.split(maxsplit=2), "", "", "")[:3]
    if method not in _METHODS or not path.startswith("/"):
        raise UsageError(f"""{text!r} is no request; write 'POST /orders {{"item": "pear"}}'""")
    return Request(method, quote(path, safe="/?&=%+:,"), body)


def requests_of(app: Any) -> list[Request]:
    """One for each route that the app tells of."""
    if not hasattr(app, "openapi"):
        return list(_of_routes(app, ""))
    api = app.openapi()
    return [
        _of_operation(method.upper(), path, operation, api)
        for path, operations in api["paths"].items()
        for method, operation in operations.items()
        if method.upper() in _METHODS
    ]


def _of_routes(router: Any, prefix: str) -> Iterator[Request]:
    for route in getattr(router, "routes", ()):
        path = prefix + _PARAMETER.sub("1", getattr(route, "path", ""))
        methods = getattr(route, "methods", None) or ()
        yield from (
            Request(each, path, "{}" * each.startswith("P")) for each in _METHODS if each in methods
        )
        yield from _of_routes(route, path)


def _of_operation(method: str, path: str, operation: Any, api: Any) -> Request:
    given: dict[str, dict[str, Any]] = {"path": {}, "query": {}}
    for each in operation.get("parameters", ()):
        if each.get("required") and each["in"] in given:
            given[each["in"]][each["name"]] = each.get("example", _example(each["schema"], api))
    path = quote(_PARAMETER.sub(lambda match: str(given["path"].get(match[1], 1)), path))
    query = urlencode(given["query"], doseq=True)
    body = operation.get("requestBody", {}).get("content", {}).get("application/json")
    text = json.dumps(_example(body["schema"], api)) if body else ""
    return Request(method, f"{path}?{query}" if query else path, text)


def _example(schema: Any, api: Any, depth: int = 0) -> Any:
    """A small value that a JSON schema allows."""
    if "$ref" in schema:
        schema = api["components"]["schemas"][schema["$ref"].rpartition("/")[2]]
    named = [schema[key] for key in ("example", "const", "default") if key in schema]
    if values := [*schema.get("examples", ()), *named, *schema.get("enum", ())]:
        return values[0]
    kind = schema.get("type")
    if depth > _DEPTH_MAX or kind == "null":
        return [] if kind == "array" else None
    if kinds := schema.get("anyOf") or schema.get("oneOf") or schema.get("allOf"):
        return _example(kinds[0], api, depth + 1)
    if kind == "object":
        fields = schema.get("properties", {})
        return {
            key: _example(fields.get(key, {}), api, depth + 1) for key in schema.get("required", ())
        }
    if kind == "array":
        return [_example(schema.get("items", {}), api, depth + 1)] * max(
            schema.get("minItems", 1), 1
        )
    if kind in ("integer", "number"):
        least = max(1, schema.get("minimum", 1), schema.get("exclusiveMinimum", 0) + 1)
        return int(min(least, schema.get("maximum", least)))
    return kind == "boolean" or _FORMATS.get(
        schema.get("format"), "a" * max(schema.get("minLength", 1), 1)
    )
