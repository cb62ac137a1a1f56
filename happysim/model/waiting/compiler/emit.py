"""Makes a function of the rewritten statements of a method."""

from __future__ import annotations

import ast
import warnings
from types import CellType, CodeType, FunctionType

from happysim.errors import ProtocolError
from happysim.model.waiting.compiler import intrinsics
from happysim.model.waiting.compiler.definitions import OF_PYTEST, future_flags, rewrite_assertions
from happysim.model.waiting.compiler.source import Source
from happysim.model.waiting.compiler.syntax import (
    NOWHERE,
    PREFIX,
    Block,
    template,
    walk_scope,
)
from happysim.sandbox.type_calls import with_redirected_calls

_AS_COROUTINE = """
    try: BODY
    except _hs.StopIteration as _hs_raised: RAISE
"""
_LOGGING_EXCEPT = """
    try: BODY
    except _hs.log_exception():
        _hs_is_leaving = True
        raise
"""


def function_with(source: Source, body: Block) -> FunctionType:
    """Return a function with `body`, and with the globals, closure and names of `source`."""
    original = source.function
    code = original.__code__
    cells = dict(zip(code.co_freevars, original.__closure__ or (), strict=True))
    cells[PREFIX] = CellType(intrinsics)
    module = _module_with(source, list(cells), _with_exceptions_logged(body))
    # Python has warned about the user's code already, and it would about a `break` in `finally`.
    with warnings.catch_warnings(action="ignore"):
        if OF_PYTEST in original.__globals__:
            rewrite_assertions(module)
        try:
            made = compile(module, source.file, "exec", future_flags(code), dont_inherit=True)
        except SyntaxError as error:
            line = max(error.lineno or 0, source.tree.lineno)
            raise ProtocolError(
                f"{source.where(line)}: cannot be compiled to wait ({error.msg}); await the value "
                "in a statement of its own, or move this code into another method"
            ) from None
    for _ in ("outer", "class", "resume"):
        made = next(constant for constant in made.co_consts if isinstance(constant, CodeType))
    made = _renamed(made, made.co_qualname, code.co_qualname).replace(co_name=code.co_name)
    if "type" not in original.__globals__:  # A step may run on a subclass that logs its reads.
        made = with_redirected_calls(made)
    closure = tuple(cells[name] for name in made.co_freevars)
    return FunctionType(made, original.__globals__, closure=closure)


def _module_with(source: Source, free_names: list[str], body: Block) -> ast.Module:
    """Return a module that defines the function. Its class makes private names work."""
    owner = source.owner or "_"
    first = f"{source.self_name}, {source.host_name}"
    text = f"""
        def outer({", ".join(free_names)}):
            {"pass" if owner in free_names else f"global {owner}"}
            class {owner}:
                def resume({first}, _hs_label, _hs_saved, _hs_result, _hs_error):
                    BODY
    """
    start = template("_hs_is_leaving = False\n_hs_unbound = _hs.UNBOUND", NOWHERE)
    # Each entry of a traceback needs a line.
    raising = template("raise _hs.stopped(_hs_raised) from _hs_raised", source.tree)
    body = template(_AS_COROUTINE, NOWHERE, BODY=body, RAISE=raising)
    return ast.Module(template(text, source.tree, BODY=start + body), [])


def _with_exceptions_logged(body: Block) -> Block:
    """Return `body`, in which each exception is logged before an `except` or a `with` gets it."""
    for node in list(walk_scope(*body)):
        if isinstance(node, ast.Try) and node.handlers:
            (logging,) = template(_LOGGING_EXCEPT, node.handlers[0], BODY=[])
            node.handlers[:0] = logging.handlers
        elif isinstance(node, ast.With):
            node.body = template(_LOGGING_EXCEPT, NOWHERE, BODY=node.body)
    return body


def _renamed(code: CodeType, old: str, new: str) -> CodeType:
    """Return `code`, with `new` for `old` in its qualified name and those of its functions."""
    constants = tuple(
        _renamed(constant, old, new) if isinstance(constant, CodeType) else constant
        for constant in code.co_consts
    )
    return code.replace(co_qualname=code.co_qualname.replace(old, new, 1), co_consts=constants)
