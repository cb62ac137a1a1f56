"""The callers of a model, which `no_deadlock` expects to end if it has no `done`.

A caller is a script, or a node whose handlers wait and that is a client or only calls. The source
shows which of them are meant to run forever.
"""

from __future__ import annotations

import ast
from collections.abc import Collection, Iterable, Iterator
from inspect import iscoroutinefunction, isgeneratorfunction
from types import FunctionType

from happysim.model.client_role import only_calls, role_of
from happysim.model.node import Node
from happysim.model.waiting.methods import functions_of
from happysim.sandbox.ownership import Owner, owner_of_file
from happysim.sandbox.reachable_code import ReachableCode
from happysim.sandbox.source_files import definitions_of
from happysim.step.script_process import ScriptProcess
from happysim.worlds.world import World


def callers_in(world: World) -> frozenset[str]:
    """Return the names of all callers in `world`."""
    classes = world.node_classes
    nodes = (name for name, kinds in classes.items() if all(map(_is_caller, kinds)))
    return frozenset([*nodes, *_scripts_in(world)])


def finite_callers_in(world: World) -> frozenset[str]:
    """Return the names of the callers in `world` in whose source each loop has an exit."""
    scripts = _scripts_in(world)
    found = set()
    for name in callers_in(world):
        if name in scripts:
            reached = ReachableCode([scripts[name].script.function]).functions
            functions = list(filter(isgeneratorfunction, reached))
        else:
            kinds = world.node_classes[name]
            functions = [function for kind in kinds for function in _coroutines_of(kind)]
        if functions and _all_can_end(functions):
            found.add(name)
    return frozenset(found)


def have_ended(callers: Collection[str], world: World) -> bool:
    """Return whether `world` is terminal, or no script and no handler of the `callers` goes on."""
    nodes = (name for name in world.node_classes if name in callers)
    is_busy = any(world[name].awaiting for name in nodes) or world.has_running_script(callers)
    return not is_busy or world.is_terminal


def _is_caller(kind: type[Node]) -> bool:
    return kind.happysim_routines is not None and (role_of(kind).is_client or only_calls(kind))


def _scripts_in(world: World) -> dict[str, ScriptProcess]:
    processes = (world.tables if isinstance(world, World) else world.initial_tables).processes
    return {process.name: process for process in processes if isinstance(process, ScriptProcess)}


def _coroutines_of(kind: type[Node]) -> Iterator[FunctionType]:
    """Return the user's `async def` functions that the methods of `kind` are, or may call."""
    methods = [
        function
        for _, function in functions_of(kind)
        if owner_of_file(function.__code__.co_filename) is not Owner.ENGINE
    ]
    return filter(iscoroutinefunction, ReachableCode(methods).functions)


def _all_can_end(functions: Iterable[FunctionType]) -> bool:
    """Return whether all `functions` have a source, and no endless loop."""
    for function in functions:
        definitions = definitions_of(function.__code__, function.__globals__)
        parts = (part for definition in definitions for part in ast.walk(definition))
        if not definitions or any(map(_is_endless_loop, parts)):
            return False
    return True


def _is_endless_loop(node: ast.AST) -> bool:
    match node:
        case ast.While(ast.Constant()):
            return not any(map(_leaves_loop, node.body))
        case ast.For(iter=ast.Call(ast.Name("count" | "cycle"))):
            return not any(map(_leaves_loop, node.body))
        case ast.For(iter=ast.Call(ast.Attribute(attr="count" | "cycle"))):
            return not any(map(_leaves_loop, node.body))
    return False


def _leaves_loop(node: ast.AST) -> bool:
    """Return whether `node` has a `return`, or a `break` of the loop around it."""
    if isinstance(node, ast.Return | ast.Break):
        return True
    if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef):
        return False
    if isinstance(node, ast.While | ast.For | ast.AsyncFor):
        return any(isinstance(part, ast.Return) for part in ast.walk(node))
    return any(map(_leaves_loop, ast.iter_child_nodes(node)))
