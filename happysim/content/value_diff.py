"""A structural diff of frozen values: which element, key or field has changed, and how."""

from __future__ import annotations

import enum
from collections import Counter, OrderedDict, defaultdict, deque
from collections.abc import Hashable, Iterable, Iterator, Sequence
from difflib import SequenceMatcher
from typing import Any, NamedTuple

from happysim.content.codec import field_names
from happysim.content.describe import in_python as text_of
from happysim.content.plain_text import unescaped

# Two values whose texts together are no longer than this are easy to compare by eye.
SHORT = 32
# A longer text is shortened in the middle.
_TEXT_MAX = 160
# The characters of context to keep around the difference between two long texts.
_CONTEXT = 12
# The longest sequences to align, because alignment takes quadratic time.
_ALIGNED_MAX = 400
UNSET = "unset"
# The number of header items before the elements in the frozen form of each class.
_SEQUENCES = {list: 1, tuple: 1, deque: 2}
_MAPPINGS = {dict: 1, OrderedDict: 1, Counter: 1, defaultdict: 2}


class How(enum.Enum):
    """The kind of an `Edit`: a replacement, an addition, a removal or a first assignment."""

    REPLACED = enum.auto()
    ADDED = enum.auto()
    REMOVED = enum.auto()
    # There was no such variable before.
    ASSIGNED = enum.auto()


class Edit(NamedTuple):
    """One change at a `path` such as `votes['n1'].term`.

    `before` and `after` are the texts of the values, or of the elements that were removed or added.
    `position` is the index of those elements in a sequence, unless they are at its end.
    """

    path: str
    before: str
    after: str
    how: How = How.REPLACED
    position: int | None = None

    def text(self, becomes: str = "->", dots: str = "...") -> str:
        """Return the edit as `primary[2]: False -> True` or `log: + [3]`.

        `becomes` is the arrow, and `dots` marks where a long value is shortened.
        """
        path = unescaped(self.path)
        texts = _differing(unescaped(self.before), unescaped(self.after), dots)
        before, after = (_cut(each, dots) for each in texts)
        if self.how is How.ASSIGNED:
            return f"{path} = {after}"
        if self.how is How.REPLACED:
            return f"{path}: {before} {becomes} {after}"
        elements = f"+ {after}" if self.how is How.ADDED else f"- {before}"
        return f"{path}: {elements}{'' if self.position is None else f' at {self.position}'}"


def edits(path: str, before: Hashable, after: Hashable) -> list[Edit]:
    """Return the differences between two frozen values of the variable `path`."""
    if before == after:
        return []
    found = _inner_edits(path, before, after)
    is_one_value = len(found) == 1 and found[0].how is How.REPLACED and UNSET not in found[0][1:3]
    if is_one_value:
        return found
    whole = Edit(path, text_of(before), text_of(after))
    return found if found and len(whole.before) + len(whole.after) > SHORT else [whole]


def _inner_edits(path: str, before: Any, after: Any) -> list[Edit]:
    """Return the edits inside `before` and `after`; [] unless both are one type of container."""
    if type(before) is not tuple or type(after) is not tuple or before[0] is not after[0]:
        return []
    kind = before[0]
    if kind in _SEQUENCES:
        skipped = _SEQUENCES[kind]
        return [*_of_sequences(path, before[skipped:], after[skipped:])]
    if kind in _MAPPINGS:
        skipped = _MAPPINGS[kind]
        return _of_mappings(path, _as_dict(before[skipped:]), _as_dict(after[skipped:]))
    if kind in (set, frozenset):
        return [*_of_sets(path, before[1:], after[1:])]
    if hasattr(kind, "__thaw__"):
        is_long = len(text_of(before)) + len(text_of(after)) > 2 * SHORT
        return _inner_edits(path, before[1], after[1]) if is_long else []
    is_record = hasattr(kind, "__dataclass_fields__")
    names = field_names(kind) if is_record else getattr(kind, "_fields", ())
    fields = zip(names, before[1:], after[1:], strict=False)
    return [each for name, was, now in fields for each in edits(f"{path}.{name}", was, now)]


def _as_dict(flat: Sequence[Hashable]) -> dict[Hashable, Hashable]:
    return dict(zip(flat[::2], flat[1::2], strict=True))


def _of_mappings(path: str, before: dict[Any, Any], after: dict[Any, Any]) -> list[Edit]:
    found: list[Edit] = []
    for key in {**before, **after}:
        if key not in before or key not in after:
            was, now = (text_of(each[key]) if key in each else UNSET for each in (before, after))
            found.append(Edit(f"{path}[{text_of(key)}]", was, now))
        elif before[key] != after[key]:
            found += edits(f"{path}[{text_of(key)}]", before[key], after[key])
    orders = ([key for key in each if key in before and key in after] for each in (before, after))
    was_order, now_order = orders
    if was_order != now_order:
        found.append(Edit(f"list({path})", _listed(before), _listed(after)))
    return found


def _of_sets(path: str, before: Sequence[Hashable], after: Sequence[Hashable]) -> Iterator[Edit]:
    common = set(before) & set(after)
    if gone := [each for each in before if each not in common]:
        yield Edit(path, text_of((set, *gone)), "", How.REMOVED)
    if new := [each for each in after if each not in common]:
        yield Edit(path, "", text_of((set, *new)), How.ADDED)


def _of_sequences(path: str, before: Sequence[Any], after: Sequence[Any]) -> Iterator[Edit]:
    for was, now in _spans(before, after):
        if len(was) == len(now):
            for old, new in zip(was, now, strict=True):
                yield from edits(f"{path}[{new}]", before[old], after[new])
            continue
        gone, added = _listed(before[was.start : was.stop]), _listed(after[now.start : now.stop])
        if was and now:
            yield Edit(
                f"{path}[{was.start}:{was.stop}]" if len(was) < len(before) else path, gone, added
            )
        elif now:
            yield Edit(path, "", added, How.ADDED, now.start if now.stop < len(after) else None)
        else:
            yield Edit(path, gone, "", How.REMOVED, was.start if was.stop < len(before) else None)


def _spans(before: Sequence[Any], after: Sequence[Any]) -> list[tuple[range, range]]:
    """Return the ranges of indices that differ, each in `before` and in `after`."""
    head = common_length(before, after)
    tail = common_length(before[head:][::-1], after[head:][::-1])
    was, now = range(head, len(before) - tail), range(head, len(after) - tail)
    if not (was and now) or len(was) + len(now) > _ALIGNED_MAX:
        return [(was, now)]
    middles = before[head : was.stop], after[head : now.stop]
    aligned = [
        (range(head + start, head + stop), range(head + other, head + other_stop))
        for word, start, stop, other, other_stop in SequenceMatcher(
            None, *middles, autojunk=False
        ).get_opcodes()
        if word != "equal"
    ]
    # Elements that were assigned in place could also be read as a removal and an insertion.
    in_place = sum(one != other for one, other in zip(*middles, strict=False))
    is_in_place = len(was) == len(now) and in_place <= sum(max(map(len, each)) for each in aligned)
    return [(was, now)] if is_in_place else aligned


def common_length(one: Sequence[Any], other: Sequence[Any]) -> int:
    """Return how many elements two sequences have in common at their start."""
    pairs = enumerate(zip(one, other, strict=False))
    return next((at for at, (mine, theirs) in pairs if mine != theirs), min(len(one), len(other)))


def _listed(elements: Iterable[Hashable]) -> str:
    return text_of((list, *elements))


def _differing(before: str, after: str, dots: str) -> tuple[str, str]:
    """Replace a long common prefix and suffix of `before` and `after` by `dots`."""
    head = common_length(before, after)
    tail = common_length(before[head:][::-1], after[head:][::-1])
    head, tail = (each - _CONTEXT if each > 3 * _CONTEXT else 0 for each in (head, tail))
    left, right = dots if head else "", dots if tail else ""
    was, now = (f"{left}{each[head : len(each) - tail]}{right}" for each in (before, after))
    return was, now


def _cut(text: str, dots: str) -> str:
    if len(text) <= _TEXT_MAX:
        return text
    return f"{text[: _TEXT_MAX * 2 // 3]}{dots}{text[-_TEXT_MAX // 3 :]}"
