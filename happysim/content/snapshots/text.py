"""Renders a snapshot tree as the text that traces save, whole or attribute by attribute."""

from __future__ import annotations

import re
from functools import lru_cache
from typing import Any

from happysim.content.snapshots import tree
from happysim.content.snapshots.interning import Format
from happysim.content.snapshots.local_classes import CLASS_ATTRIBUTE, has_closure
from happysim.content.snapshots.tree import Tree, pairs

_PRIVATE = re.compile(r"^_[A-Z]\w*?(?=__\w)")
# A repeated object is written out again if its text is at most this long, and no earlier object has
# that text. Otherwise it is written as its path.
_REPEATED_MAX = 40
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
        # By the number of an object: the text of a later reference to it.
        self._again: list[str] = []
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
        if tag == tree.INSTANCE:
            write = self._attribute if is_opened else self._text
            named = [(name, write(each, f"{path}.{name}")) for name, each in attributes_of(part)]
            if has_plain_class(part):
                del named[0]
                self.by_path.pop(f"{path}.{CLASS_ATTRIBUTE}", None)
            text = instance_text(rest[0], named)
        else:
            inner = [self._text(each, f"{path}[{at}]") for at, each in enumerate(rest)]
            text = written(tag, rest, inner)
        if tag in tree.NUMBERED:
            self._again[number] = self._repeated(text) or self._again[number]
        return text

    def _repeated(self, text: str) -> str:
        """Return the text for a later reference to the object with `text`, or "" for its path."""
        if len(text) > _REPEATED_MAX or (text in self._taken and not Format.is_legacy):
            return ""
        self._taken.add(text)
        return f"&{text}"


def attributes_of(instance: Tree) -> list[tuple[str, Tree]]:
    """Return the name and the value of each attribute of `instance` that its text has."""
    _, kind, *flat = instance
    omitted = _omitted(kind.value)
    held = [each for each in pairs(flat) if each not in omitted]
    names = _short([name for name, _ in held])
    return [(name, value) for name, (_, value) in zip(names, held, strict=True)]


def has_plain_class(instance: Tree) -> bool:
    """Return whether the first attribute of `instance` is a copied class whose name says enough."""
    return instance[2:3] == (CLASS_ATTRIBUTE,) and not has_closure(instance[3])


def instance_text(kind: Tree, named: list[tuple[str, str]]) -> str:
    """Return the text of an instance of `kind`, whose attributes are `named` with their texts."""
    return f"{kind}({', '.join(map('='.join, named))})"


def written(tag: str, parts: list[Tree], texts: list[str]) -> str:
    """Return the text of any other tree with `tag`, whose `parts` have these `texts`."""
    return _WRITERS[tag](parts, texts) if tag in _WRITERS else f"{tag}({', '.join(texts)})"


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
