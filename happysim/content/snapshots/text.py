"""Renders a snapshot tree as text, whole or attribute by attribute."""

from __future__ import annotations

import random  # noqa: TID251 - only for its class
import re
from collections import Counter, OrderedDict, defaultdict, deque
from functools import lru_cache
from typing import Any

from happysim.content.snapshots import tree
from happysim.content.snapshots.interning import Format
from happysim.content.snapshots.local_classes import CLASS_ATTRIBUTE, has_closure
from happysim.content.snapshots.tree import Tree, pairs
from happysim.content.value_diff import SHORT, UNSET, Edit, How

_PRIVATE = re.compile(r"^_[A-Z]\w*?(?=__\w)")
# A repeated object is written out again if its text is at most this long, and no earlier object has
# that text. Otherwise it is written as its path.
_REPEATED_MAX, _DISPLAYED_MAX = 40, 400
# The attributes of standard classes that only some versions of Python have, with their default.
# That value is not written, so that a state has the same text on every version.
_VERSIONED = {
    "queue.Queue": ("is_shutdown", (tree.BOOL, 0)),
    "asyncio.queues.Queue": ("_is_shutdown", (tree.BOOL, 0)),
    "logging.LoggerAdapter": ("merge_extra", (tree.BOOL, 0)),
    "typing._GenericAlias": ("_paramspec_tvars", (tree.BOOL, 1)),
}


class Texts:
    """Renders the snapshot tree `root` as text.

    `whole` is the text of the object, and `by_path` has that of each attribute, such as
    `.log.size`.
    """

    def __init__(self, root: Tree) -> None:
        self.by_path: dict[str, str] = {}
        # By the number of an object: the text of a later reference to it, and its first path.
        self._again: list[str] = []
        self._paths: list[str] = []
        self._taken: set[str] = set()
        self.whole = self._attribute(root, "")

    def _attribute(self, part: Tree, path: str) -> str:
        is_opened = type(part) is tuple and part[0] == tree.INSTANCE
        text = self._text(part, path, is_opened)
        self.by_path[path] = f"{part[1]}(...)" if is_opened else text
        return text

    def _text(self, part: Tree, path: str, is_opened: bool = False) -> str:
        if type(part) is not tuple:
            return ascii(part)
        tag, *rest = part
        if tag == tree.AGAIN:
            return self._again[int(rest[0])]
        number = len(self._again)
        if tag in tree.NUMBERED:
            self._again.append(f"<self{path}>")
            self._paths.append(path)
        if tag == tree.INSTANCE:
            write = self._attribute if is_opened else self._text
            if omitted := _omitted(rest[0].value):
                rest[1:] = [it for each in pairs(rest[1:]) if each not in omitted for it in each]
            held = zip(_short(rest[1::2]), rest[2::2], strict=True)
            named = [(name, write(each, f"{path}.{name}")) for name, each in held]
            if rest[1:2] == [CLASS_ATTRIBUTE] and not has_closure(rest[2]):
                del named[0]  # The name of such a class says enough.
                self.by_path.pop(f"{path}.{CLASS_ATTRIBUTE}", None)
            text = self._instance(rest[0], named, path)
        else:
            inner = [self._text(each, f"{path}[{at}]") for at, each in enumerate(rest)]
            text = self._other(tag, rest, inner)
        if tag in tree.NUMBERED:
            self._again[number] = self._repeated(text) or self._again[number]
        return text

    def _instance(self, kind: Tree, named: list[tuple[str, str]], path: str) -> str:
        return f"{kind}({', '.join(map('='.join, named))})"

    def _other(self, tag: str, parts: list[Tree], texts: list[str]) -> str:
        return _WRITERS[tag](parts, texts) if tag in _WRITERS else f"{tag}({', '.join(texts)})"

    def _repeated(self, text: str) -> str:
        """Return the text for a later reference to the object with `text`, or "" for its path."""
        if len(text) > _REPEATED_MAX or (text in self._taken and not Format.is_legacy):
            return ""
        self._taken.add(text)
        return f"&{text}"


class DisplayedTexts(Texts):
    """Renders `root` for people. Unlike the text of `Texts`, this is never saved or hashed.

    It omits pydantic's bookkeeping and the internals of functions, and does not mark repeated
    objects. If an attribute holds an object that occurs earlier, `aliases` maps its path to the
    earlier one.
    """

    def __init__(self, root: Tree) -> None:
        self.aliases: dict[str, str] = {}
        # By the text of a container or an object: its tag, and its parts with their paths.
        self._parts: dict[str, tuple[str, list[tuple[str, str]]]] = {}
        # The texts of random generators, whose state is 625 numbers.
        self._generators: set[str] = set()
        super().__init__(root)

    def change(self, new: DisplayedTexts, path: str) -> tuple[str, str] | None:
        """Return the texts of the attribute `path` here and in `new`, if they differ.

        The change of an object that several attributes hold counts only for the first of them.
        """
        was, now = (each.by_path.get(path, UNSET) for each in (self, new))
        is_repeated = path in self.aliases and self.aliases[path] == new.aliases.get(path)
        return None if was == now or is_repeated else (was, now)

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
            gone, added = (_WRITERS[tag]((), [*e.elements()]) for e in (one - two, two - one))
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
        if type(part) is tuple and part[0] == tree.AGAIN:
            self.aliases[path] = self._paths[part[1]]
        return super()._attribute(part, path)

    def _instance(self, kind: Tree, named: list[tuple[str, str]], path: str) -> str:
        hidden = [
            (name, text)
            for name, text in named
            if name == "__pydantic_fields_set__"
            or (name.startswith("__pydantic_") and text in ("None", "{}"))
        ]
        for name, _ in hidden:
            self.by_path.pop(f"{path}.{name}", None)
        named = [each for each in named if each not in hidden]
        whole = super()._instance(kind, named, path)
        self._parts[whole] = str(kind), [(f".{name}", text) for name, text in named]
        return whole

    def _other(self, tag: str, parts: list[Tree], texts: list[str]) -> str:
        if tag == tree.FUNCTION:
            held = ", ".join(each for each in texts[2:] if each not in ("None", "()"))
            return f"{texts[0]}[{held}]" if held else texts[0]
        if tag == tree.REDUCED and parts[2][2:] == (parts[0],):  # The argument of `__new__`.
            texts[2] = "()"
        whole = super()._other(tag, parts, texts)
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

    def _repeated(self, text: str) -> str:
        return text if len(text) <= _DISPLAYED_MAX else ""


@lru_cache(maxsize=4096)
def _omitted(kind: type) -> tuple[tuple[str, Tree], ...]:
    """Return the pairs of a name and a value that the text of an instance of `kind` leaves out."""
    bases = (f"{base.__module__}.{base.__name__}" for base in kind.__mro__)
    return tuple(_VERSIONED[each] for each in bases if each in _VERSIONED)


def _short(names: list[Any]) -> list[str]:
    """Undo the mangling of private `names`, unless that would make two of them equal."""
    whole = [re.sub(r"\W", "_", str(name), flags=re.ASCII) for name in names]
    short = [_PRIVATE.sub("", name) for name in whole]
    return short if len(set(short)) == len(short) else whole


def _tuple(parts: list[Tree], texts: list[str]) -> str:
    name = "" if parts[0].value is tuple else texts[0]
    return f"{name}({', '.join(texts[1:])}{',' if len(texts) == 2 else ''})"


def _class(parts: list[Tree], texts: list[str]) -> str:
    members = (f"{name}={text}" for name, text in zip(parts[1::2], texts[2::2], strict=True))
    return f"<class {texts[0]}: {', '.join(members)}>"


def _reduced(parts: list[Tree], texts: list[str]) -> str:
    kind, _, arguments, state, *items = texts
    inner = [each[1:-1].rstrip(",") for each in (arguments, *items)]
    return f"{kind}({', '.join(filter(None, [*inner, state if parts[3] is not None else '']))})"


def _suspended(parts: list[Tree], texts: list[str]) -> str:
    if not parts:
        return "<ended>"
    code = parts[0].value
    line = next(line for start, end, line in code.co_lines() if start <= max(parts[1], 0) < end)
    # Omit the frame's own names, function and code, whose order depends on the Python version.
    own = {each for name in (code.co_name, code.co_qualname) for each in (name, ascii(name))}
    held = ", ".join(each for each in texts[3:] if each not in own)
    return f"<{code.co_name} +{(line or code.co_firstlineno) - code.co_firstlineno}: {held}>"


_WRITERS: dict[str, Any] = {
    tree.BOOL: lambda parts, _: str(bool(parts[0])),
    tree.FLOAT: lambda parts, _: repr(float.fromhex(parts[0])),
    tree.TUPLE: _tuple,
    tree.LIST: lambda _, texts: f"[{', '.join(texts)}]",
    tree.DICT: lambda _, texts: f"{{{', '.join(map(': '.join, pairs(texts)))}}}",
    tree.SET: lambda _, texts: f"{{{', '.join(texts)}}}" if texts else "set()",
    tree.REDUCED: _reduced,
    tree.CLASS: _class,
    tree.SUSPENDED: _suspended,
    tree.OPAQUE: lambda _, texts: f"<{texts[0]}>",
}
