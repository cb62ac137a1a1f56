"""Finds the literal texts of the user's code in a message. The rest of the message is values.

A *phrase* is a string literal, with `{}` for each field if it is an f-string or a format string.
A literal that the code uses as data is not one: an operand of a comparison, a key that it looks up,
or an item of a constant collection that it loops over.
"""

from __future__ import annotations

import ast
import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from functools import lru_cache
from itertools import islice
from types import CodeType, FunctionType
from typing import Any

from happysim.sandbox.cpython import closure_of, names_in
from happysim.sandbox.ownership import is_installed
from happysim.spec.identity.sites import sites_of, tree_of

# The code of some functions, each with the outer variables that it can read.
Scopes = Mapping[CodeType, Mapping[str, Any]]

FIELD = "{}"
_FIELDS = re.compile(r"\{[^{}\s]*\}|%(?:\(\w+\))?[\d.]*[sdrfg]")
# Two words in a row, which a name or a command such as "set x" does not have.
PROSE = re.compile(r"[^\W\d_]{2} [^\W\d_]{2}")
_COLLECTIONS = (ast.List, ast.Tuple, ast.Set, ast.Dict)
# At most so many functions are read for a property that was not observed.
_FUNCTIONS_MAX = 30
# A larger table holds data, and not messages or checks.
_TABLE_SIZE_MAX = 100


@dataclass
class Literals:
    """The literals of some code.

    Attributes:
        phrases: The texts that it may write into a message.
        labels: The classes that it calls and its enum members, for a message that has no phrase.
        data: The texts that it uses as data.
        stored: The words that nodes store. They are values, unless one is the whole message.
        variables: The variables whose value it may write into a message.
        tables: The variables in which it looks something up.
        attribute_tables: The variables that list attributes, which it checks one by one.
    """

    phrases: set[str] = field(default_factory=set)
    labels: set[str] = field(default_factory=set)
    data: set[str] = field(default_factory=set)
    stored: set[str] = field(default_factory=set)
    variables: set[str] = field(default_factory=set)
    tables: set[str] = field(default_factory=set)
    attribute_tables: set[str] = field(default_factory=set)

    def found_in(self, message: str, names: Collection[str]) -> tuple[str, ...]:
        """Return the phrases in `message`, or else its labels. `names` are those of nodes."""
        message = " ".join(message.split())
        values = {*self.data, *self.stored, *names}
        for texts in (self.phrases, self.labels):
            found = [text for text in texts - values if _occurs(text, message)]
            if found:
                return tuple(sorted(found))
        return (message,) if message in self.stored.difference(names) else ()

    def read(self, node: ast.AST) -> None:
        """Add the literals in `node`."""
        parts: Iterable[ast.AST] = ast.iter_child_nodes(node)
        match node:
            case ast.Constant(value=str() as text):
                self.phrases.add(_phrase(text))
            case ast.JoinedStr():
                texts = (getattr(part, "value", None) for part in node.values)
                self.phrases.add(_phrase("".join(t if type(t) is str else FIELD for t in texts)))
                parts = [part.value for part in node.values if type(part) is ast.FormattedValue]
                # In `{owner or "nobody"}`, the text stands for a value.
                parts = [part for part in parts if not isinstance(part, ast.BoolOp)]
            case ast.Name(id=name):
                self.variables.add(name)
            case ast.Call(func=ast.Name(id=name)) | ast.Attribute(attr=name) if name[0].isupper():
                self.labels.add(name)
            case ast.For() if _loops_over_attributes(node):
                self.phrases.update(_texts_in(node.iter))
                self.attribute_tables.update(_variables_in(node.iter))
                parts = [*node.body, *node.orelse]
            case ast.Subscript(value=table, slice=key):
                parts = self._read_lookup(table, key)
            case ast.Call(func=ast.Attribute(value=table, attr="get"), args=[key, *_]):
                parts = self._read_lookup(table, key)
            case ast.Call(func=ast.Attribute(attr="join")):  # One item has no separator.
                parts = node.args
            case _ if _is_data(node):
                self.data.update(_texts_in(node))
                parts = []
        for part in parts:
            self.read(part)

    def _read_lookup(self, table: ast.expr, key: ast.expr) -> list[ast.expr]:
        """Note a lookup of `key` in `table`, and return the expressions that it may give."""
        self.data.update(_texts_in(key))
        if isinstance(table, ast.Name):
            self.tables.add(table.id)
        if isinstance(table, ast.Dict):
            return table.values
        return table.elts if isinstance(table, ast.List | ast.Tuple) else [table]


def _loops_over_attributes(loop: ast.For) -> bool:
    """Return whether `loop` passes its variable to `getattr`, so that each item is a check."""
    for node in ast.walk(loop):
        match node:
            case ast.Call(func=ast.Name(id="getattr"), args=[_, ast.Name(id=name), *_]):
                if name in _variables_in(loop.target):
                    return True
    return False


def _is_data(node: ast.AST) -> bool:
    if not isinstance(node, _COLLECTIONS):
        return isinstance(node, ast.Compare | ast.pattern)
    leaves = [part for part in ast.walk(node) if not isinstance(part, (*_COLLECTIONS, ast.Load))]
    return len(leaves) > 1 and all(isinstance(leaf, ast.Constant) for leaf in leaves)


def _texts_in(node: ast.AST) -> Iterator[str]:
    for part in ast.walk(node):
        if isinstance(part, ast.Constant) and isinstance(part.value, str):
            yield part.value


def _variables_in(node: ast.AST) -> set[str]:
    return {part.id for part in ast.walk(node) if isinstance(part, ast.Name)}


def _phrase(text: str) -> str:
    return " ".join(_FIELDS.sub(FIELD, headline(text)).split())


def headline(message: str) -> str:
    """Return the first line of `message`, with the second one if the first is only a heading."""
    first, *others = message.strip().split("\n")
    return f"{first} {others[0]}" if others and first.rstrip().endswith(":") else first


def _occurs(phrase: str, message: str) -> bool:
    """Return whether `phrase` has letters, and `message` has its parts in their order."""
    if not any(map(str.isalpha, phrase)):
        return False
    if FIELD not in phrase:
        whole = rf"(?:\b|(?!\w)){re.escape(phrase)}(?:\b|(?<!\w))"
        return phrase in message and re.search(whole, message) is not None
    rest = message
    for part in filter(None, map(str.strip, phrase.split(FIELD))):
        _, found, rest = rest.partition(part)
        if not found:
            return False
    return True


def literals_of(scopes: Scopes, files: Iterable[str] = ()) -> Literals:
    """Return the literals of `scopes`, with those of the constants that they read.

    The code in `files` adds the messages that it stores in an attribute that `scopes` read.
    """
    total = Literals()
    for code, outer in scopes.items():
        own = _literals_in(code, code.co_filename)
        total.phrases |= own.phrases
        total.labels |= own.labels
        total.data |= own.data
        for name in own.variables.difference(code.co_varnames):
            total.phrases.update(_phrases_of_value(outer.get(name), name in own.tables))
        for name in own.attribute_tables.difference(code.co_varnames):
            for entry in _entries(outer.get(name)):
                total.phrases.update(cell for cell in entry if type(cell) is str)
        for file in {code.co_filename, *files}:
            for phrase in _stored_phrases(code, file):
                (total.phrases if PROSE.search(phrase) else total.stored).add(phrase)
    return total


@lru_cache(maxsize=1024)
def _literals_in(code: CodeType, file: str) -> Literals:
    literals = Literals()
    if sites := sites_of(code):
        body = sites.definition.body
        for node in body if isinstance(body, list) else [body]:
            is_docstring = isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant)
            if not is_docstring:
                literals.read(node)
    return literals


def _phrases_of_value(value: object, is_looked_up: bool) -> Iterator[str]:
    """Yield the phrases in an outer variable: a text, a table of texts, or a table of checks."""
    if type(value) is str:
        yield _phrase(value)
    for _, name in _functions_in(value):
        yield _phrase(name)
    if is_looked_up:
        for _, member in _entries(value):
            if type(member) is str and PROSE.search(member):
                yield _phrase(member)


@lru_cache(maxsize=1024)
def _stored_phrases(reader: CodeType, file: str) -> frozenset[str]:
    """Return the phrases that the code in `file` stores in the attributes that `reader` names."""
    tree = None if is_installed(file) else tree_of(file)
    stored = _stored_by_attribute(tree) if tree else {}
    return frozenset().union(*(stored[name].phrases for name in names_in(reader) & stored.keys()))


@lru_cache(maxsize=32)
def _stored_by_attribute(tree: ast.Module) -> dict[str, Literals]:
    stored: dict[str, Literals] = {}
    for node in ast.walk(tree):
        match node:
            case (
                ast.Assign(targets=[ast.Attribute(attr=name)], value=value)
                | ast.AugAssign(target=ast.Attribute(attr=name), value=value)
                | ast.Call(ast.Attribute(ast.Attribute(attr=name), "append" | "add"), [value])
            ):
                stored.setdefault(name, Literals()).read(value)
    return stored


def scopes_named_by(root: object) -> Scopes:
    """Return the scopes of the function or the methods of `root`, and of the helpers they name."""
    scopes: dict[CodeType, Mapping[str, Any]] = {}
    waiting = [*_functions_in(dict(vars(root)) if isinstance(root, type) else root)]
    while waiting and len(scopes) < _FUNCTIONS_MAX:
        function, _ = waiting.pop(0)
        code = function.__code__
        if code in scopes:
            continue
        scopes[code] = function.__globals__
        used = [*closure_of(function).values()]
        if not is_installed(code.co_filename):
            used += map(function.__globals__.get, sorted(names_in(code)))
        for value in used:
            waiting += _functions_in(value)
    return scopes


def _entries(table: object) -> Iterable[tuple[object, object]]:
    if type(table) is dict:
        return islice(table.items(), _TABLE_SIZE_MAX)
    if type(table) is list or type(table) is tuple:
        return enumerate(table[:_TABLE_SIZE_MAX])
    return ()


def _functions_in(value: object) -> Iterator[tuple[FunctionType, str]]:
    """Yield the function `value`, or those in a table of checks, each with its key or its name."""
    for key, member in [(None, value), *_entries(value)]:
        row = [key, *member] if type(member) is tuple else [key, member]
        label = next((cell for cell in row if type(cell) is str), None)
        for cell in row:
            if type(cell) is FunctionType:
                yield cell, label or cell.__name__
