"""The routes of an ASGI app, and the HTTP requests that are generated or parsed for them."""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import quote, urlencode

from happysim.front.commands.try_app.example_values import ExampleValues, Style
from happysim.front.options import UsageError
from happysim.programs.http_clients import JSON, Request

_METHODS = ("GET", "POST", "PUT", "PATCH", "DELETE")
_PARAMETER = re.compile(r"\{(\w+)(:\w+)?\}")
_FORM = "application/x-www-form-urlencoded"
# The brackets of a placeholder such as `<<0>>` are not escaped in a URL.
_KEPT = "<>"
# An update writes the example values of this item number.
_UPDATED = 8


@dataclass(frozen=True, eq=False)
class Route:
    """One endpoint of the app: an `operation` of the OpenAPI document `api`.

    `given` is the request to send if the user has supplied one, so that none is generated.
    """

    method: str
    path: str
    operation: Any = field(default_factory=dict)
    api: Any = None
    given: Request | None = None

    @property
    def parameters(self) -> list[str]:
        """The names of the parameters in its path."""
        return [each[1] for each in _PARAMETER.finditer(self.path)]

    @property
    def body(self) -> tuple[str, Any]:
        """The content type and the schema of its body; the schema is None if it has no body."""
        content = self.operation.get("requestBody", {}).get("content", {})
        kind = next((each for each in (JSON, _FORM) if each in content), JSON)
        return kind, content[kind].get("schema", {}) if kind in content else None

    @property
    def is_update(self) -> bool:
        return self.method in ("PUT", "PATCH")

    def halves(self, request: Request) -> tuple[Request, ...]:
        """Split the optional fields of `request` between two requests, if it has at least two.

        Both keep the required fields. Otherwise the result is empty.
        """
        kind, schema = self.body
        if kind != JSON or schema is None or not isinstance(body := json.loads(request.body), dict):
            return ()
        required = (
            ExampleValues(self.api, Style(), 0, lambda *_: None).resolved(schema).get("required")
        )
        optional = [name for name in body if name not in (required or ())]
        parts = ({k: v for k, v in body.items() if k not in optional[at::2]} for at in (1, 0))
        return tuple(request._replace(body=json.dumps(each)) for each in parts if optional[1:])

    def before(self, parameter: str) -> str:
        """Return the path up to `parameter`, without the names of parameters and a final slash."""
        return _shape(self.path[: self.path.index(f"{{{parameter}")])

    @property
    def shape(self) -> str:
        """Its path without the names of parameters and without a final slash."""
        return _shape(self.path)

    def request(self, style: Style, item: int, refer: Callable[[str, Any], Any]) -> Request:
        """Generate a request for this route, with example values in the given `style`.

        Different `item` numbers give different values. `refer(name, schema)` returns the value of a
        field that refers to another resource, and None for other fields.
        """
        if self.given is not None:
            return self.given
        examples = ExampleValues(self.api, style, item, refer)
        given: dict[str, dict[str, Any]] = {"path": {}, "query": {}, "header": {}}
        for each in self.operation.get("parameters", ()):
            if each.get("required") and each["in"] in given:
                schema = {key: each[key] for key in ("example",) if key in each} | each.get(
                    "schema", {}
                )
                # Only in a body is `id` a value that the client chooses.
                value = refer(each["name"], examples.resolved(schema))
                name = "" if each["name"] == "id" else each["name"]
                given[each["in"]][each["name"]] = value or examples.of(schema, name)

        def parameter(match: re.Match[str]) -> str:
            return str(given["path"].get(match[1]) or refer(match[1], {}) or 1)

        path = quote(_PARAMETER.sub(parameter, self.path), safe=f"/@{_KEPT}")
        query = urlencode(given["query"], doseq=True, safe=_KEPT)
        kind, schema = self.body
        body = "{}" if self.api is None and self.method.startswith("P") else ""
        if schema is not None:

            def in_body(name: str, schema: Any) -> Any:
                return given["path"].get(name) or refer(name, schema)

            is_known = "<<" in path
            # An update must not collide with the unique fields of the item that a POST creates.
            number = item or (_UPDATED if self.is_update and is_known else 0)
            value = ExampleValues(self.api, style, number, in_body).of(schema)
            body = json.dumps(value) if kind == JSON else urlencode(value, doseq=True, safe=_KEPT)
        headers = tuple(f"{name}: {value}" for name, value in given["header"].items())
        return Request(self.method, f"{path}?{query}" if query else path, body, kind, headers)


def parse_request(text: str) -> Request:
    """Parse a request such as `POST /buy/pear`, with an optional JSON body. Raises `UsageError`."""
    method, path, body = (*text.split(maxsplit=2), "", "", "")[:3]
    if method not in _METHODS or not path.startswith("/"):
        raise UsageError(f"""{text!r} is not a request; write 'POST /orders {{"item": "pear"}}'""")
    return Request(method, quote(path, safe="/?&=%+:,"), body)


def routes_of(app: Any) -> list[Route]:
    """Return the routes of a FastAPI or Starlette app."""
    if not hasattr(app, "openapi"):
        return list(_of_router(app, ""))
    api = app.openapi()
    return [
        Route(method.upper(), path, operation, api)
        for path, operations in api["paths"].items()
        for method, operation in operations.items()
        if method.upper() in _METHODS
    ]


def _of_router(router: Any, prefix: str) -> Iterator[Route]:
    for route in getattr(router, "routes", ()):
        path = prefix + getattr(route, "path", "")
        methods = getattr(route, "methods", None) or ()
        yield from (Route(each, path) for each in _METHODS if each in methods)
        yield from _of_router(route, path)


def _shape(path: str) -> str:
    return _PARAMETER.sub("{}", path).rstrip("/")
