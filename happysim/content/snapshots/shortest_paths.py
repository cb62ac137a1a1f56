"""Finds the shortest path to each object of a snapshot, whose tree has it at the first one."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator
from typing import NamedTuple

from happysim.content.snapshots import tree
from happysim.content.snapshots.text import attributes_of, has_plain_class
from happysim.content.snapshots.tree import Tree


class Home(NamedTuple):
    """The shortest `path` to an object. If it `is_attribute`, that has only names of attributes."""

    path: str
    is_attribute: bool


class ObjectGraph:
    """The objects of the snapshot tree `root`, in which each part that is an object is a reference.

    Attributes:
        root: The root, or the reference to it.
        objects: By its number, the tree of each object.
        homes: By its number, the home of each. A path of attributes counts as shorter than others.
    """

    def __init__(self, root: Tree) -> None:
        self.objects: list[Tree] = []
        self.root = self._flattened(root)
        self.homes: dict[int, Home] = {}
        self._find_homes()

    def _flattened(self, part: Tree) -> Tree:
        if type(part) is not tuple or part[0] == tree.AGAIN:
            return part
        if part[0] not in tree.NUMBERED:
            return tuple(map(self._flattened, part))
        number = len(self.objects)
        self.objects.append(None)
        flat = [*map(self._flattened, part)]
        if part[0] == tree.INSTANCE and has_plain_class(part):
            del flat[2:4]
        self.objects[number] = tuple(flat)
        return tree.AGAIN, number

    def _find_homes(self) -> None:
        """Search breadth-first: first along attributes alone, and then along all references."""
        attributes = deque([(self.root, "")])
        others = deque[tuple[Tree, str]]()
        while attributes or others:
            is_attribute = bool(attributes)
            part, path = (attributes or others).popleft()
            if type(part) is not tuple:
                continue
            if part[0] == tree.AGAIN:
                if part[1] in self.homes:
                    continue
                self.homes[part[1]] = Home(path, is_attribute)
                part = self.objects[part[1]]
            waiting = attributes if is_attribute and part[0] == tree.INSTANCE else others
            waiting += (
                (each, path + key) for key, each in keyed_parts(part) if type(each) is tuple
            )


def keyed_parts(whole: Tree) -> Iterator[tuple[str, Tree]]:
    """Yield each part of `whole` after its key in a path, such as `.log` or `[0]`."""
    tag, *parts = whole
    if tag == tree.INSTANCE:
        yield from ((f".{name}", value) for name, value in attributes_of(whole))
    elif tag == tree.DICT:
        for index, (key, value) in enumerate(tree.pairs(parts)):
            yield f".keys()[{index}]", key
            yield f".values()[{index}]" if type(key) is tuple else f"[{key!a}]", value
    else:
        # The first part of a tuple is its class.
        first = -1 if tag == tree.TUPLE else 0
        yield from ((f"[{index}]", part) for index, part in enumerate(parts, first))
