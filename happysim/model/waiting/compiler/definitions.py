"""Finds the text from which a method was imported.

A file may have been edited, moved or copied since, and cached bytecode may name another copy. So a
text counts only if compiling it gives the method's own code again.
"""

from __future__ import annotations
import __future__

import ast
import sys
import warnings
from collections.abc import Iterator
from functools import lru_cache
from importlib.machinery import SourceFileLoader
from types import CodeType, FunctionType
from typing import NamedTuple

from happysim.errors import ProtocolError
from happysim.sandbox.loaded_sources import SUBSTITUTED_TREES
from happysim.sandbox.source_files import source_of
from happysim.sandbox.type_calls import with_redirected_calls

# A global that pytest's rewritten `assert` statements use.
OF_PYTEST = "@pytest_ar"


class Definition(NamedTuple):
    """An `async def` in `file`, and the name of the innermost class around it, or ""."""

    tree: ast.AsyncFunctionDef
    owner: str
    file: str


def definition_of(function: FunctionType) -> Definition:
    """Return the definition of the `async def` `function`, or raise `ProtocolError`."""
    code = function.__code__
    if code.co_filename in SUBSTITUTED_TREES:
        tree = SUBSTITUTED_TREES[code.co_filename]
        if found := _definition_in(tree, code, code.co_filename):
            return found
    has_text = False
    for file, text in _texts_of(function):
        has_text = True
        found = _definition_in(_parsed(text), code, file)
        if found and (_is_source_of(function, text) or _is_instrumented(function)):
            return found
    start = f"{code.co_qualname}: an `async def` method of a node is compiled from its source"
    if has_text:
        raise ProtocolError(
            f"{start}, but its code differs from that in {code.co_filename}. If the file has "
            "changed since its import, import it again. If a decorator rewrites the method, as "
            "typeguard's @typechecked does, remove that"
        )
    raise ProtocolError(
        f"{start}, and {code.co_filename} has none; define the class in a .py file or in a cell of "
        "a notebook, without a cell magic such as %%time"
    )


@lru_cache(maxsize=1024)
def is_version_of(code: CodeType, original: CodeType) -> bool:
    """Return whether `code` is `original`, in which we may have redirected the calls of `type`."""
    return code == original or code == with_redirected_calls(original)


def future_flags(code: CodeType) -> int:
    """Return the flags for `compile` that repeat the `__future__` imports of `code`."""
    return code.co_flags & __future__.annotations.compiler_flag


def rewrite_assertions(module: ast.Module) -> None:
    """Rewrite each `assert` in `module` as pytest does, so that it explains its failure."""
    sys.modules["_pytest.assertion.rewrite"].rewrite_asserts(module, b"")


def _texts_of(function: FunctionType) -> Iterator[tuple[str, str]]:
    """Yield each file that may define `function`, with its cached and then its present text."""
    files = [function.__code__.co_filename]
    own = function.__globals__.get("__file__")
    if isinstance(own, str) and own.endswith(".py") and not files[0].startswith("<"):
        files.append(own)
    for file in dict.fromkeys(files):
        for refreshes in (False, True):
            if text := source_of(file, function.__globals__, refreshes=refreshes):
                yield file, text


@lru_cache(maxsize=8)
def _parsed(text: str) -> ast.Module:
    """Return the tree of the module `text`. Python has shown its warnings already."""
    try:
        with warnings.catch_warnings(action="ignore"):
            return ast.parse(text)
    except SyntaxError:  # The file is being edited.
        return ast.Module([], [])


def _definition_in(node: ast.AST, code: CodeType, file: str, owner: str = "") -> Definition | None:
    """Return the `async def` in `node` that has the name and the first line of `code`, if any."""
    if isinstance(node, ast.AsyncFunctionDef):
        first = node.decorator_list[0] if node.decorator_list else node
        if (first.lineno, node.name) == (code.co_firstlineno, code.co_name):
            return Definition(node, owner, file)
    elif isinstance(node, ast.ClassDef):
        owner = node.name
    for child in ast.iter_child_nodes(node):
        if isinstance(child, ast.expr):
            continue
        if found := _definition_in(child, code, file, owner):
            return found
    return None


def _is_source_of(function: FunctionType, text: str) -> bool:
    """Return whether compiling the module `text` gives the code of `function`."""
    code = function.__code__
    rewritings = (False, True) if OF_PYTEST in function.__globals__ else (False,)
    return any(
        made.co_firstlineno == code.co_firstlineno and is_version_of(code, made)
        for is_cell in (False, True)
        for is_rewritten in rewritings
        for made in _code_in(text, future_flags(code), is_rewritten, is_cell)
    )


@lru_cache(maxsize=16)
def _code_in(text: str, flags: int, is_rewritten: bool, is_cell: bool) -> list[CodeType]:
    """Return all code objects of the module `text`, whose assertions pytest may have rewritten.

    A notebook compiles each statement of a cell alone, which changes calls of imported names.
    """
    flags |= ast.PyCF_ALLOW_TOP_LEVEL_AWAIT
    with warnings.catch_warnings(action="ignore"):
        tree = ast.parse(text)
        if is_rewritten:
            rewrite_assertions(tree)
        units = [ast.Module([statement], []) for statement in tree.body] if is_cell else [tree]
        try:
            found = [compile(unit, "", "exec", flags, dont_inherit=True) for unit in units]
        except SyntaxError:  # The file is being edited.
            return []
    for code in found:
        found += [constant for constant in code.co_consts if isinstance(constant, CodeType)]
    return found


def _is_instrumented(function: FunctionType) -> bool:
    """Return whether an import hook has rewritten `function` in a way that we cannot repeat."""
    if "_call_assertion_pass" in function.__code__.co_names:  # An option of pytest adds this.
        return True
    loader = type(function.__globals__.get("__loader__"))
    is_known = loader is SourceFileLoader or loader.__module__.startswith("_pytest.")
    return hasattr(loader, "get_data") and not is_known
