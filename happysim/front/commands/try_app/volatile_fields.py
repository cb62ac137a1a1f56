"""Compares HTTP responses, ignoring the fields that differ from run to run.

Such "volatile" fields are tokens, timestamps, durations and the like.
"""

from __future__ import annotations

import json
import re
from collections import defaultdict
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, field
from typing import Any

from happysim.model.note import assumption
from happysim.programs.http_clients import Request

Answers = tuple[str, ...]
# A field is volatile if it has this many values across runs with the same request order.
_VOLATILE_VALUES = 3
_MASK = "…"
# The placeholder that the clients write for a value that they know to be volatile.
_NUMBERED = re.compile(r"…\d+…")
_BARE_MASK = re.compile(r'("(?:\\.|[^"\\])*")|…')
_SHOWN_MAX, _SHOWN_BEFORE = 70, 25
_Path = tuple[str, ...]
# Special elements of a path. `_ANY` is any element of a list, or any value of an object whose keys
# are volatile. `_KEYS` is the keys of an object.
_ANY, _KEYS = "[]", "{}"


class _Object(list[tuple[str, Any]]):
    """A JSON object as a list of pairs, because masking can make two keys equal."""


@dataclass
class VolatileFields:
    """The JSON paths, by request, of the response fields that differ from run to run."""

    paths: dict[Request, set[_Path]] = field(default_factory=lambda: defaultdict(set))

    @property
    def count(self) -> int:
        return sum(map(len, self.paths.values()))

    def learn(self, requests: Sequence[Request], runs: Collection[Answers]) -> None:
        """Add the fields whose values vary among `runs`, each the responses to `requests`."""
        for at, request in enumerate(requests):
            known = self.paths[request]
            while True:
                values: dict[_Path, set[str]] = defaultdict(set)
                for answers in runs:
                    found: dict[_Path, list[str]] = defaultdict(list)
                    _canonical(_parsed(answers[at]), (), known, found)
                    for path, each in found.items():
                        values[path].add(repr(sorted(each)))
                new = {path for path, each in values.items() if len(each) >= _VOLATILE_VALUES}
                if new <= known:
                    break
                known |= new

    def masked(self, requests: Sequence[Request], answers: Answers) -> Answers:
        """Return `answers`, the responses to `requests`, with their volatile fields masked."""
        return tuple(
            f"{text[:4]}{_canonical(_parsed(text), (), self.paths[request], defaultdict(list))}"
            if self.paths[request] or _MASK in text
            else text
            for request, text in zip(requests, answers, strict=True)
        )

    def difference(
        self, requests: Sequence[Request], allowed: Iterable[Answers], answers: Answers
    ) -> list[str]:
        """Describe how `answers` differ from the closest of the `allowed` response sequences.

        Returns a line for each of `requests` whose response differs, so none if `answers` are
        allowed.
        """
        answers = self.masked(requests, answers)
        others = sorted(self.masked(requests, each) for each in allowed)
        nearest = min(others, key=lambda each: sum(map(str.__ne__, each, answers)))
        return [
            "{} {} got {}, expected {}".format(*request.resolved({})[:2], *_excerpts(got, expected))
            for request, got, expected in zip(requests, answers, nearest, strict=True)
            if got != expected
        ]

    def shared(self, requests: Sequence[Request], answers: Answers) -> int:
        """Count the generated values, such as ids, that the first two responses have in common.

        `answers` are the responses to `requests`.
        """
        values = []
        for request, text in zip(requests[:2], answers, strict=False):
            found: dict[_Path, list[str]] = defaultdict(list)
            _canonical(_parsed(text), (), self.paths[request], found)
            leaves = (each for path in self.paths[request] for each in found[path])
            # Two numbers, such as durations, may be equal by chance.
            values.append({*_NUMBERED.findall(text), *(e for e in leaves if e.startswith('"'))})
        return len(values[0] & values[1])

    def note(self) -> str:
        """Return a note that lists the fields that are not compared, or "" if there are none."""
        paths = (path for each in self.paths.values() for path in each)
        names = {next((k for k in reversed(each) if k not in (_ANY, _KEYS)), "") for each in paths}
        listed = ", ".join(sorted(each or "a whole body" for each in names))
        text = f"not compared, because they differ from run to run: {listed}"
        return listed and assumption(text, f"not compared: {listed}")


def _parsed(answer: str) -> Any:
    body = _NUMBERED.sub(_MASK, answer[4:])
    try:
        # The clients have masked some numbers, which are no longer JSON.
        return json.loads(
            _BARE_MASK.sub(lambda each: each[1] or f'"{_MASK}"', body), object_pairs_hook=_Object
        )
    except ValueError:
        return body


def _canonical(value: Any, path: _Path, masks: set[_Path], found: dict[_Path, list[str]]) -> str:
    """Return `value` as JSON text, with a placeholder at each of the JSON paths in `masks`.

    `value` lies at `path` in a response. Its leaves are added to `found`, by path.
    """
    if isinstance(value, _Object):
        found[*path, _KEYS].append(repr(sorted(key for key, _ in value)))
        pairs = [(_MASK if (*path, _KEYS) in masks else key, each) for key, each in value]
        parts = [
            f'"{key}":{_canonical(each, (*path, _ANY if key == _MASK else key), masks, found)}'
            for key, each in pairs
        ]
        return f"{{{','.join(sorted(parts) if _MASK in dict(pairs) else parts)}}}"
    if isinstance(value, list):
        parts = [_canonical(each, (*path, _ANY), masks, found) for each in value]
        # The list may be sorted by a volatile field, so its order is not compared.
        return f"[{','.join(sorted(parts) if any(_MASK in each for each in parts) else parts)}]"
    text = json.dumps(value, ensure_ascii=False)
    found[path].append(text)
    return _MASK if path in masks else text


def _excerpts(*texts: str) -> list[str]:
    """Shorten two answers to the part in which they first differ."""
    same = next(
        (at for at, (a, b) in enumerate(zip(*texts, strict=False)) if a != b), min(map(len, texts))
    )
    start = same - _SHOWN_BEFORE if same > _SHOWN_MAX - _SHOWN_BEFORE else 0
    head = f"{texts[0][:4]}..." if start else ""
    end = start + _SHOWN_MAX
    return [f"{head}{each[start:end]}{'...' if len(each) > end else ''}" for each in texts]
