"""Names the first object in which the encodings of two states differ."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import zip_longest

_CONSTANTS = {"N": "None", "T": "True", "F": "False", "-": "a constant", ")": "nothing more"}
_SUSPENDED = ("coroutine", "generator", "async_generator")
_PATH_MAX, _TEXT_MAX = 6, 60


def first_difference(one: bytes, other: bytes) -> str:
    """Describe where the encoded states `one` and `other` first differ. Return "" if nowhere."""
    # For each open object: its class or function, and its latest attribute.
    path: list[list[str]] = []
    for mine, theirs in zip_longest(_tokens(one), _tokens(other), fillvalue=(")", "")):
        if mine != theirs:
            names = [".".join(filter(None, each)) for each in path if each[0] != "tuple"]
            where = " > ".join(names[-_PATH_MAX:]) or "the state"
            return f"{where}: {_shown(*mine)} in one run, {_shown(*theirs)} in the other"
        tag, text = mine
        if tag == "(":
            path.append([text, ""])
        elif tag == ")":
            path.pop()
        elif not path:
            continue
        elif path[-1][0] in _SUSPENDED:
            if tag == "s":
                path[-1] = [f"{text}()", ""]
        elif tag == "w" and not path[-1][0].endswith("()"):
            path[-1][1] = text
        elif tag == "s" and path[-1][0] == "tuple" and len(path) == 1:
            path[-1][0] = text  # a changed global, after its name
    return ""


def _tokens(data: bytes) -> Iterator[tuple[str, str]]:
    """Yield the type tag and the text of each token in `data`, a serialized program state."""
    at = 0
    while at < len(data):
        tag = chr(data[at])
        if tag in _CONSTANTS:
            yield tag, ""
            at += 1
            continue
        number, at = int.from_bytes(data[at + 1 : at + 5]), at + 5
        if tag in "i^":
            yield tag, str(number)
        else:
            held, at = data[at : at + number], at + number
            yield tag, repr(held) if tag == "b" else held.decode("utf-8", "surrogatepass")


def _shown(tag: str, text: str) -> str:
    text = text if len(text) <= _TEXT_MAX else f"{text[:_TEXT_MAX]}..."
    forms = {"s": repr(text), "(": f"a {text}", "k": f"`{text}`", "^": f"object {text}"}
    return _CONSTANTS.get(tag) or forms.get(tag, text)
