"""`Routines`: the compiled `async def` methods of one node class."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from types import CodeType, FunctionType
from typing import Any

from happysim.errors import ProtocolError
from happysim.model.waiting.compiler.definitions import is_version_of
from happysim.model.waiting.compiler.observations import observations_of
from happysim.model.waiting.compiler.routines import Routine, compile_routine
from happysim.model.waiting.methods import REPLACED, functions_of, is_coroutine
from happysim.model.waiting.tasks import Frame
from happysim.sandbox.class_cache import cache_by_node_class
from happysim.sandbox.cpython import closure_of, nested_code
from happysim.sandbox.function_marks import FunctionMark

_ROUTINE: FunctionMark[Any] = FunctionMark("happysim_routine", default=None)


class Routines(dict[int, Routine]):
    """Gives the routine for the index of a method. Indexes follow the order of definition.

    Those of the `used` methods are compiled at once, so that their errors come with the class. Any
    other is compiled if it is ever awaited or started.
    """

    def __init__(self, kind: type, used: Collection[FunctionType]) -> None:
        super().__init__()
        functions = (function for _, function in functions_of(kind) if is_coroutine(function))
        self.functions = list(dict.fromkeys(functions))
        self.names = [function.__name__ for function in self.functions]
        # No address is kept, because the key of a cached pass has all of this.
        self._by_code_name: dict[str, list[int]] = {}
        for index, function in enumerate(self.functions):
            if takes_host(function):
                self._by_code_name.setdefault(function.__code__.co_name, []).append(index)
            if function in used and takes_host(function):
                self.__missing__(index)

    def __missing__(self, index: int) -> Routine:
        function = self.functions[index]
        routine: Routine | None = _ROUTINE.of(function)
        # `functools.wraps` copies the mark to another function.
        if routine is None or not is_version_of(function.__code__, routine.original):
            routine = compile_routine(function)
            _ROUTINE.put(function, routine)
        self[index] = routine
        return routine

    def index_of(self, code: CodeType, variables: Mapping[str, Any]) -> int | None:
        """Return the index of the method that a coroutine runs, from its `code` and `variables`.

        Raises `ProtocolError` if that method was compiled from other code.
        """
        is_replaced = False
        for index in self._by_code_name.get(code.co_name, ()):
            function = self.functions[index]
            if function.__code__ is not code:
                is_replaced |= function.__code__.co_qualname == code.co_qualname
                continue
            original = self[index].original
            if original is not code and not is_version_of(code, original):
                is_replaced = True
                continue
            if not code.co_freevars:
                return index
            # One decorator gives the same code to each method.
            if all(variables.get(name) is value for name, value in closure_of(function).items()):
                return index
        if is_replaced:
            raise ProtocolError(f"{code.co_qualname}: {REPLACED}")
        return None

    def indexes_of(self, method: object, kind: type) -> list[int]:
        """Return the indexes of `method` of the class `kind`, and of the methods that it overrides.

        A decorator may give several methods one `__name__`, so the function itself is looked up.
        """
        function = getattr(method, "__func__", method)
        methods = _methods_of(kind)
        names = {name for name, layer in methods if layer is function}
        if isinstance(method, type):  # A remote method that is read from its class.
            names.add(method.__name__)
        layers = {layer for name, layer in methods if name in names}
        return [index for index, layer in enumerate(self.functions) if layer in layers]

    def local_names(self, frame: Frame) -> tuple[str, ...]:
        """Return the user's name or code for each value that `frame` has saved, or else ""."""
        if frame.label < 0:
            return ("",) * len(frame.saved)
        texts = self[frame.routine].points[frame.label].texts
        # The exceptions that it is handling may follow its locals.
        return texts + ("",) * (len(frame.saved) - len(texts))

    @staticmethod
    def observes_identity(kind: type) -> bool:
        """Return whether the code of the class `kind` can tell equal immutable values apart."""
        return observations_of(kind).identity

    def inner_code(self, index: int) -> list[CodeType]:
        """Return the code of method `index`, and that of the functions which are written in it."""
        return list(nested_code(self[index].resume.__code__))


@cache_by_node_class
def _methods_of(kind: type) -> list[tuple[str, FunctionType]]:
    return list(functions_of(kind))


def takes_host(function: FunctionType) -> bool:
    """Return whether the method `function` has a parameter after `self`, which may be the host."""
    return function.__code__.co_argcount >= 2
