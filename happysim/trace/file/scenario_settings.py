"""The settings of a scenario that the other digests of `setup.py` leave out.

Those are its words, such as the node that may crash, and the values that it reads from a class, a
module or a table, such as `Settings.writes`.
"""

from __future__ import annotations

import ast
import enum
import inspect
from collections.abc import Iterable, Iterator, Mapping, Sequence
from fractions import Fraction
from types import MemberDescriptorType, ModuleType

from happysim.sandbox.ownership import is_installed

_UNKNOWN = object()
# Values are read to this depth, because a table may contain itself.
_DEPTH_MAX = 4
# The arguments of these functions and methods are messages.
_REPORTING = frozenset({"print", "debug", "info", "warn", "warning", "error", "skip", "fail"})


def settings_in(nodes: Iterable[ast.AST], outer: Mapping[str, object]) -> Iterator[object]:
    """Yield the settings in the syntax `nodes`, parents first. `outer` has the outer variables."""
    skipped: set[ast.AST] = set()
    for node in nodes:
        if isinstance(node, ast.Attribute):
            skipped.add(node.value)  # Only the end of a path is used.
        elif isinstance(node, ast.Subscript) and isinstance(node.slice, ast.Constant):
            skipped.update((node.value, node.slice))
        elif isinstance(node, ast.JoinedStr | ast.Expr):  # a part of a name, or a docstring
            skipped.update(ast.iter_child_nodes(node))
        elif isinstance(node, ast.Assert) and node.msg:
            skipped.update(ast.walk(node.msg))
        elif isinstance(node, ast.Raise) or _is_reporting(node):
            skipped.update(ast.walk(node))
        if node in skipped or isinstance(getattr(node, "ctx", None), ast.Store):
            continue
        if isinstance(node, ast.Constant):
            if isinstance(node.value, str):
                yield node.value
        elif (value := _value_of(node, outer)) is not _UNKNOWN:
            # Runs may change a list that is not named as a constant. `code` has the plain numbers.
            is_variable = isinstance(node, ast.Name)
            is_mutable = isinstance(value, list | set | dict) and not ast.unparse(node).isupper()
            if not (is_variable and (is_mutable or isinstance(value, int | float | Fraction))):
                yield value


def _is_reporting(node: ast.AST) -> bool:
    return isinstance(node, ast.Call) and ast.unparse(node.func).rpartition(".")[2] in _REPORTING


def _value_of(node: ast.AST, outer: Mapping[str, object]) -> object:
    """Return the value of a path such as `config.limits["writes"]`, without running any code."""
    match node:
        case ast.Name():
            return outer.get(node.id, _UNKNOWN)
        case ast.Attribute():
            return _attribute(_value_of(node.value, outer), node.attr)
        case ast.Subscript(slice=ast.Constant(value=key)):
            table = _value_of(node.value, outer)
            if type(table) is list or type(table) is tuple:
                table = dict(enumerate(table))
            if type(table) is dict:
                return table.get(key, _UNKNOWN)
    return _UNKNOWN


def _attribute(owner: object, name: str) -> object:
    if isinstance(owner, ModuleType):
        file = vars(owner).get("__file__")
        if file is None or is_installed(file):  # Its values may depend on the machine.
            return _UNKNOWN
    value = inspect.getattr_static(owner, name, _UNKNOWN)
    if isinstance(value, MemberDescriptorType) or isinstance(owner, tuple | enum.EnumType):
        return getattr(owner, name, _UNKNOWN)
    return value


def words_of(
    setting: object, names: Sequence[str], source: str, depth: int = _DEPTH_MAX
) -> Iterator[str]:
    """Yield the numbers and the words in `setting`.

    A node counts by its position in `names`, so it can be renamed. A longer text counts only if
    it is a literal in `source`, and not a path or a URL, because others may depend on the machine.
    """
    if isinstance(setting, enum.Enum):
        yield setting.name
    elif isinstance(setting, int | float | Fraction):
        yield str(setting)
    elif isinstance(setting, str):
        if setting in names:
            yield f"node {names.index(setting)}"
        elif all(letter in names for letter in setting):  # as in `for name in "abc"`
            yield from (f"node {names.index(letter)}" for letter in setting)
        elif setting.isidentifier() or _is_portable(setting, source):
            yield setting
    elif isinstance(setting, tuple | list | set | frozenset | dict) and depth:
        for member in setting.items() if isinstance(setting, dict) else setting:
            yield from words_of(member, names, source, depth - 1)


def _is_portable(text: str, source: str) -> bool:
    if "/" in text or "\\" in text:
        return False
    return f'"{text}"' in source or f"'{text}'" in source
