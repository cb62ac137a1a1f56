"""Renders a snapshot tree for people. Unlike that of `text.py`, this is never saved or hashed."""

from __future__ import annotations

import random  # noqa: TID251 - only for its class
from collections import Counter, OrderedDict, defaultdict, deque
from functools import cached_property

from happysim.content.snapshots import tree
from happysim.content.snapshots.shortest_paths import ObjectGraph, keyed_parts
from happysim.content.snapshots.text import instance_text, written
from happysim.content.snapshots.tree import Constant, Tree, pairs
from happysim.content.value_diff import SHORT, UNSET, Edit, How

# The most characters of an object that is written out again wherever it is referenced.
_REPEATED_MAX = 400
# The attribute in which `connect` keeps an object's pending callbacks. Its timers stand for them.
SCHEDULED = "happysim_scheduled"


class DisplayedTexts:
    """Renders the objects of `graph`, without the internals of pydantic and of functions.

    Each object is written at its shortest path. Elsewhere that path stands for it, as in
    `self.raft`, if it is longer than `repeated_max`, refers to another object by a path, or is the
    owner of a bound method or held by a closure.

    Attributes:
        whole: The text of the root.
        by_path: The text of each attribute, such as `.log.size`.
    """

    def __init__(self, graph: ObjectGraph, repeated_max: int = _REPEATED_MAX) -> None:
        self.by_path: dict[str, str] = {}
        self._graph = graph
        self._repeated_max = repeated_max
        # By the number of an object: its text, or None while that is being written.
        self._texts: dict[int, str | None] = {}
        # The objects whose texts have a path, and the number of paths that have been written.
        self._with_paths: set[int] = set()
        self._paths_written = 0
        self._has_repeats = False
        # By the text of a container or an object: its tag, and its parts with their paths.
        self._parts: dict[str, tuple[str, list[tuple[str, str]]]] = {}
        # The texts of random generators, whose state is 625 numbers.
        self._generators: set[str] = set()
        self.whole = self._attribute(graph.root, "")

    def change(self, new: DisplayedTexts, path: str) -> tuple[str, str] | None:
        """Return the texts of the attribute `path` here and in `new`, if they differ.

        The change of an object that several attributes reach counts only for its shortest path.
        """
        was, now = (each.by_path.get(path, UNSET) for each in (self, new))
        if was == now or self._without_repeats.get(path) == new._without_repeats.get(path):
            return None
        return was, now

    @cached_property
    def _without_repeats(self) -> dict[str, str]:
        return DisplayedTexts(self._graph, 0).by_path if self._has_repeats else self.by_path

    def edits(self, new: DisplayedTexts, path: str, was: str, now: str) -> list[Edit]:
        """Split the change of `path`, from the text `was` here to `now` in `new`, into edits."""
        (tag, old), (other, fresh) = self._parts.get(was, ("", [])), new._parts.get(now, ("", []))
        found = []
        if was != now and was in self._generators and now in new._generators:
            found.append(Edit(path, "Random(...)", "another state"))
        elif tag != other or len(was) + len(now) <= SHORT:
            pass
        elif tag == tree.SET or (tag == tree.LIST and len(old) != len(fresh)):
            one, two = (Counter(text for _, text in each) for each in (old, fresh))
            gone, added = (written(tag, [], [*e.elements()]) for e in (one - two, two - one))
            if one - two:
                found.append(Edit(path, gone, "", How.REMOVED))
            if two - one:
                found.append(Edit(path, "", added, How.ADDED))
        elif tag != tree.TUPLE or len(old) == len(fresh):
            before, after = dict(old), dict(fresh)
            for key in before | after:
                found += self.edits(new, path + key, before.get(key, UNSET), after.get(key, UNSET))
        return found or ([Edit(path, was, now)] if was != now else [])

    def _attribute(self, part: Tree, path: str) -> str:
        text = self.by_path[path] = self._text(part, path)
        if _is_reference(part) and self._graph.homes[part[1]].path == path:
            tag, *parts = self._graph.objects[part[1]]
            if tag == tree.INSTANCE:  # Its attributes have entries of their own.
                self.by_path[path] = f"{parts[0]}(...)"
        return text

    def _text(self, part: Tree, path: str) -> str:
        if type(part) is not tuple:
            return ascii(part)
        if part[0] == tree.AGAIN:
            return self._object(part[1], path)
        if part[0] == tree.METHOD and (owner := self._attribute_path(part[1])):
            function = part[2]
            if type(function) in (Constant, str):
                return f"{owner}.{str(function).rpartition('.')[2]}"
        held = self._attribute_path(part[1]) if part[0] == tree.CELL and part[1:] else ""
        if held and self._graph.objects[part[1][1]][0] == tree.INSTANCE:
            return written(tree.CELL, [part[1]], [held])
        texts = [self._text(each, path + key) for key, each in keyed_parts(part)]
        return self._other(part[0], [*part[1:]], texts)

    def _attribute_path(self, part: Tree) -> str:
        """Return the path of `part` if it is the root or an object in an attribute, or else ""."""
        if not _is_reference(part):
            return ""
        home = self._graph.homes[part[1]]
        return f"self{home.path}" if home.is_attribute else ""

    def _object(self, number: int, path: str) -> str:
        """Return the text for the reference at `path` to the object `number`."""
        home = self._graph.homes[number]
        paths_before = self._paths_written
        if number not in self._texts:
            self._texts[number] = None
            whole = self._graph.objects[number]
            if whole[0] == tree.INSTANCE:
                self._texts[number] = self._instance(whole, home.path, home.is_attribute)
            else:
                self._texts[number] = self._text(whole, home.path)
            if self._paths_written > paths_before:
                self._with_paths.add(number)
        text = self._texts[number]
        self._paths_written += number in self._with_paths
        if text is not None and path == home.path:
            return text
        if text is not None and len(text) <= self._repeated_max and number not in self._with_paths:
            self._has_repeats = True
            return text
        self._paths_written += 1
        return f"self{home.path}"

    def _instance(self, whole: Tree, path: str, is_attribute: bool) -> str:
        write = self._attribute if is_attribute else self._text
        keyed = []
        for key, part in keyed_parts(whole):
            text = write(part, path + key)
            is_empty = key.startswith(".__pydantic_") and text in ("None", "{}")
            if is_empty or key in (".__pydantic_fields_set__", f".{SCHEDULED}"):
                self.by_path.pop(path + key, None)
            else:
                keyed.append((key, text))
        text = instance_text(whole[1], [(key[1:], text) for key, text in keyed])
        self._parts[text] = str(whole[1]), keyed
        return text

    def _other(self, tag: str, parts: list[Tree], texts: list[str]) -> str:
        if tag == tree.FUNCTION:
            held = ", ".join(each for each in texts[2:] if each not in ("None", "()"))
            return f"{texts[0]}[{held}]" if held else texts[0]
        if tag == tree.REDUCED and parts[2][2:] == (parts[0],):  # The argument of `__new__`.
            texts[2] = "()"
        whole = written(tag, parts, texts)
        if tag in (tree.DICT, tree.LIST, tree.SET):
            keyed = pairs(texts) if tag == tree.DICT else enumerate(texts)
            self._parts[whole] = tag, [(f"[{key}]", text) for key, text in keyed]
        elif tag == tree.TUPLE:
            names = getattr(parts[0].value, "_fields", ())
            keys = [f".{name}" for name in names] or [f"[{at}]" for at in range(len(parts) - 1)]
            self._parts[whole] = tag, [*zip(keys, texts[1:], strict=False)]
        elif tag == tree.REDUCED:
            self._open_reduced(whole, parts[0].value, items=texts[4], entries=texts[5])
        return whole

    def _open_reduced(self, whole: str, kind: type, items: str, entries: str) -> None:
        """Record the parts of `whole`, if its class `kind` is like a list or a dict."""
        if issubclass(kind, random.Random):
            self._generators.add(whole)
        elif kind is deque:
            self._parts[whole] = tree.LIST, self._parts[items][1]
        elif kind in (defaultdict, OrderedDict):
            keyed = (self._parts[entry][1] for _, entry in self._parts[entries][1])
            self._parts[whole] = tree.DICT, [(f"[{key}]", text) for (_, key), (_, text) in keyed]


def _is_reference(part: Tree) -> bool:
    return type(part) is tuple and part[0] == tree.AGAIN
