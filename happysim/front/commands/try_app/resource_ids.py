"""Guesses from names which route creates the resource that a field refers to, and finds its id."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Sequence
from typing import Any
from urllib.parse import parse_qsl

from happysim.front.commands.try_app.example_values import words_of
from happysim.front.commands.try_app.routes import Route
from happysim.programs.http_clients import JSON, Request

Keys = tuple[str | int, ...]
_ID_WORDS = frozenset({"id", "ids", "uuid", "pk", "slug", "key", "code", "number", "sku"})
_CREATES = frozenset({"create", "new", "add", "open", "insert", "register", "signup"})
# Fields with these words name a user, whatever the route that creates users is called.
_USER_WORDS = frozenset({"owner", "author", "sender", "recipient", "receiver", "assignee"})
_USER = "user"


def creators_of(name: str, route: Route, routes: Sequence[Route]) -> list[Route]:
    """Return the `routes` that may create the resource that the field `name` refers to.

    The field belongs to `route`. The likeliest route comes first.
    """
    words = words_of(name)
    is_in_path, is_id = name in route.parameters, bool(_ID_WORDS.intersection(words[-1:]))
    nouns = {_stem(each) for each in words if each not in _ID_WORDS}
    nouns |= {_USER} if nouns & _USER_WORDS else set()
    # `username` and `product_name` refer to an item too.
    nouns |= {each.removesuffix("name") for each in nouns}
    if not is_in_path and not is_id and not name.lower().endswith("name"):
        return []
    before = route.before(name) if is_in_path else ""
    near = {*map(_stem, words_of(before.rpartition("/")[2]))}

    def likelihood(other: Route) -> int:
        noun = noun_of(other)
        is_alike = other.body[1] is not None and other.body == route.body
        return (
            (4 if is_in_path and other.shape == before else 0)
            + (2 if noun in nouns else 0)
            + (2 if noun in near else 0)
            + (1 if is_in_path and is_id and (is_alike or not other.parameters) else 0)
        )

    posts = [each for each in routes if each.method == "POST" and each is not route]
    ranked = sorted(posts, key=lambda each: (-likelihood(each), len(each.parameters)))
    # A route like `POST /cards/{id}/redeem` acts on an item, and a sibling does not create it.
    return [
        each
        for each in ranked
        if likelihood(each) and not (is_in_path and each.shape.startswith(f"{before}/{{}}"))
    ]


def noun_of(route: Route) -> str:
    """Return what `route` creates: `account` for `POST /accounts` and `POST /account/create`."""
    words = words_of(route.shape)
    if words[-1:] in (["register"], ["signup"]):
        return _USER
    return next((_stem(each) for each in reversed(words) if each not in _CREATES), "")


def nouns_of(request: Request) -> set[str]:
    """Return the stems of the words in the path of `request`, and in its fields that are ids."""
    ids = re.findall(r"\w+(?:_id|Id)s?\b", request.body)
    words = (word for each in (request.path, *ids) for word in words_of(each))
    return {_stem(each) for each in words if each[2:] and each not in _ID_WORDS | _CREATES}


def _stem(word: str) -> str:
    """Return a stem that a noun shares with its plural."""
    return word.rstrip("eisy") or word


def fields_of(request: Request) -> dict[str, Any]:
    """Return the fields in the body of `request`."""
    body = request.resolved({}).body
    if request.content_type != JSON:
        return dict(parse_qsl(body))
    value = json.loads(body or "{}")
    return value if isinstance(value, dict) else {}


def leaves_of(value: Any, keys: Keys = ()) -> Iterator[tuple[Keys, str | int]]:
    """Yield the texts and whole numbers in a JSON value, with the keys that lead to them."""
    if isinstance(value, dict | list):
        for key, each in value.items() if isinstance(value, dict) else enumerate(value):
            yield from leaves_of(each, (*keys, key))
    elif type(value) in (str, int) and value != "":
        yield keys, value


def find_id(name: str, noun: str, schema: Any, value: Any) -> tuple[Keys, str | int] | None:
    """Find the id of a new resource of kind `noun` in its JSON `value`.

    The id is for the field `name`, and has to fit `schema`. Returns the keys that lead to it and
    the id, or None.
    """
    wanted = words_of(name)
    is_id = wanted[-1:] in (["id"], ["ids"])

    def rank(keys: Keys) -> int:
        words = words_of(str(keys[-1])) if keys else ["id"]
        is_own = all(_stem(each) == noun for each in words[:-1])
        tests = (
            words == wanted,
            is_own and words[-1:] == wanted[-1:],
            is_own and words[-1:] == ["id"] and not name.lower().endswith("name"),
            is_own and is_id and bool(_ID_WORDS.intersection(words[-1:])),
            len(words) == 1 and _stem(words[0]) == noun,
        )
        return next((at for at, test in enumerate(tests) if test), -1)

    is_number = schema.get("type") == "integer"
    fitting = [
        (keys, each)
        for keys, each in leaves_of(value)
        if rank(keys) >= 0 and (not is_number or str(each).isdigit())
    ]
    return min(fitting, key=lambda each: (len(each[0]), rank(each[0])), default=None)


def find_row(value: Any, texts: set[str]) -> tuple[Keys, Any] | None:
    """Find the last object or list in the JSON `value` that directly contains one of `texts`.

    Returns the keys that lead to it and the object or list, or None.
    """
    found = [keys[:-1] for keys, each in leaves_of(value) if keys and each in texts]
    if not found:
        return None
    for key in found[-1]:
        value = value[key]
    return found[-1], value
