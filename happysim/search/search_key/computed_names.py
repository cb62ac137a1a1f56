"""Escape analysis of modules: refuses the key if the user's code may read one by a computed name.

The key has the attributes of a module that code names. `module.name` is such a read, also through
a local alias. A module *escapes* if code uses it in any other way, or if data holds it. It may then
arrive at any `getattr`, so an escape and reflection count together, wherever each of them is.

Of a trusted module (`installed.py`), the key has only the attributes that the function which loads
it names. So no function may let one escape, even without reflection.
"""

from __future__ import annotations

import dis
import sys
from collections import defaultdict
from collections.abc import Iterator, Sequence
from contextlib import suppress
from functools import lru_cache
from importlib.util import resolve_name
from itertools import chain
from types import BuiltinFunctionType, CodeType, FunctionType, ModuleType

from happysim.sandbox.cpython import imports_in, instructions, names_in, nested_code
from happysim.sandbox.other_tools import namespace_of
from happysim.search.search_key.installed import is_trusted
from happysim.search.search_key.outside_data import CannotKey

# With these, code can read an attribute whose name it has computed.
REFLECTION = frozenset(
    {"getattr", "hasattr", "vars", "dir", "__dict__", "__getattribute__", "getattr_static"}
    | {"attrgetter", "methodcaller", "getmembers", "getmembers_static"}
)
# These find a module, or a variable of one, by a text.
_LOOKUPS = frozenset(
    {"builtins.globals", "builtins.eval", "builtins.exec"}
    | {"importlib.import_module", "pkgutil.resolve_name"}
)
_SKIPPED = frozenset({"EXTENDED_ARG", "PUSH_NULL", "PRECALL", "NOT_TAKEN"})
_ATTRIBUTE_READS = ("LOAD_ATTR", "LOAD_METHOD")
_GLOBAL_READS = ("LOAD_GLOBAL", "LOAD_NAME")
_LOCAL_STORES = ("STORE_FAST", "STORE_DEREF")
# The instructions that use up a module, without reading from it or keeping it.
_HARMLESS_USES = ("STORE_ATTR", "DELETE_ATTR", "POP_JUMP", "TO_BOOL", "IS_OP")
# In an `assert` that pytest has rewritten, the functions of this global describe each value.
_ASSERT_HELPERS = "@pytest_ar"
# Its variables begin so. Each `assert` uses the same ones, and ends by setting them all to None.
_ASSERT_VARIABLES = "@py_assert"

_Steps = Sequence[dis.Instruction]


class ComputedNames:
    """Collects the escapes of modules in the user's code and data."""

    def __init__(self) -> None:
        self._escapes: list[str] = []
        self._holds_reflection = False

    def add_function(self, function: FunctionType) -> None:
        """Note the escapes in the user's `function`. Raises `CannotKey`."""
        for module in _ModuleUses(function).escapes():
            if is_trusted(module.__name__):
                raise CannotKey(f"may read the module {module.__name__} by a computed name")
            self._add_escape(module, f"{function.__module__}.{function.__qualname__}")

    def add_definition(self, definition: object, holder: str) -> None:
        """Note that the user's part `holder` has a module, a function or a class as a value.

        Raises `CannotKey` if that `definition` looks names up.
        """
        if isinstance(definition, ModuleType):
            self._add_escape(definition, holder)
        elif isinstance(definition, FunctionType | BuiltinFunctionType | type):
            _reject_lookup(definition)
            self._holds_reflection |= definition.__name__ in REFLECTION

    def _add_escape(self, module: ModuleType, place: str) -> None:
        self._escapes.append(f"the module {module.__name__}, which {place} has as a value")

    def check(self, names_reflection: bool) -> None:
        """Raise `CannotKey` if a module escapes, and code has or `names_reflection`."""
        if self._escapes and (names_reflection or self._holds_reflection):
            raise CannotKey(f"a computed name may read {self._escapes[0]}")


def _reject_lookup(value: object) -> None:
    if type(value) is FunctionType or type(value) is BuiltinFunctionType:
        name = f"{value.__module__}.{value.__name__}"
        if name in _LOOKUPS:
            raise CannotKey(f"uses {name.removeprefix('builtins.')}")


class _ModuleUses:
    """Follows the modules that `function` loads, through their attributes and its variables."""

    def __init__(self, function: FunctionType) -> None:
        self._code = function.__code__
        self._globals = function.__globals__
        # The modules that each local variable may hold, anywhere in the function.
        self._aliases: defaultdict[str, dict[ModuleType, None]] = defaultdict(dict)

    def escapes(self) -> list[ModuleType]:
        """Return the modules that escape. Raises `CannotKey` at a read by a computed name."""
        named = (self._globals.get(name) for name in names_in(self._code))
        if not imports_in(self._code) and not any(issubclass(type(it), ModuleType) for it in named):
            return []
        while True:
            known = self._count_aliases()
            found = [module for code in nested_code(self._code) for module in self._escapes(code)]
            if self._count_aliases() == known:
                return found

    def _count_aliases(self) -> int:
        return sum(map(len, self._aliases.values()))

    def _escapes(self, code: CodeType) -> Iterator[ModuleType]:
        steps = _steps_of(code)
        imported: object = None
        for index, step in enumerate(steps):
            if _clears_variable_of_assert(steps, index):
                self._aliases.pop(_variables_of(step)[0], None)
            loaded: list[object] = []
            if step.opname in _GLOBAL_READS:
                loaded = [self._globals.get(step.argval)]
            elif step.opname == "IMPORT_NAME":
                imported = self._imported(steps, index)
                if steps[index + 1].opname != "IMPORT_FROM":
                    loaded = [imported]
            elif step.opname == "IMPORT_FROM":
                loaded = [_attribute(imported, step.argval)]
                if steps[index + 1].opname == "SWAP":  # as in `import a.b.c as d`
                    imported = loaded.pop()
            elif step.opname == "LOAD_DEREF":
                loaded = [*self._aliases[step.argval]]
            elif "LOAD_FAST" in step.opname:
                *buried, top = self._locals_loaded(step, code)
                yield from chain.from_iterable(buried)
                loaded = [*top]
            for value in loaded:
                yield from self._follow(value, steps, index)

    def _locals_loaded(self, step: dis.Instruction, code: CodeType) -> list[list[ModuleType]]:
        """Return the modules that each local variable which `step` loads may hold."""
        names = _variables_of(step)
        if step.opname.startswith("STORE"):
            names = names[1:]
        # Since Python 3.13, such a step also loads the cells for a closure.
        cells = (*code.co_cellvars, *code.co_freevars)
        return [[] if name in cells else [*self._aliases[name]] for name in names]

    def _imported(self, steps: _Steps, index: int) -> object:
        """Return the result of the import at `index`, or None if it has failed."""
        level, members, step = steps[index - 2 : index + 1]
        with suppress(ImportError):  # It is relative, outside a package.
            name = resolve_name("." * level.argval + step.argval, self._globals.get("__package__"))
            return sys.modules.get(name if members.argval else name.partition(".")[0])
        return None

    def _follow(self, value: object, steps: _Steps, index: int) -> Iterator[ModuleType]:
        """Follow the `value` that the step at `index` loads. Yield its module that escapes."""
        use = index + 1
        while issubclass(type(value), ModuleType) and steps[use].opname in _ATTRIBUTE_READS:
            assert isinstance(value, ModuleType)
            if steps[use].argval in ("__dict__", "__getattribute__"):
                raise CannotKey(f"may read the module {value.__name__} by a computed name")
            value = _attribute(value, steps[use].argval)
            use += 1
        _reject_lookup(value)
        if not issubclass(type(value), ModuleType):
            return
        assert isinstance(value, ModuleType)
        if steps[use].opname.startswith(_LOCAL_STORES):
            self._aliases[_variables_of(steps[use])[0]][value] = None
        elif not _is_harmless(value, steps[max(0, index - 2) : index], steps[use : use + 3]):
            yield value


@lru_cache(maxsize=4096)
def _steps_of(code: CodeType) -> _Steps:
    return [step for step in instructions(code) if step.opname not in _SKIPPED]


def _variables_of(step: dis.Instruction) -> tuple[str, ...]:
    """Return the variables of `step`. Since Python 3.13, one instruction may have two."""
    return step.argval if isinstance(step.argval, tuple) else (step.argval,)


def _clears_variable_of_assert(steps: _Steps, index: int) -> bool:
    """Return whether the step at `index` is in the `a = b = None` at the end of an `assert`."""
    step = steps[index]
    if not step.opname.startswith("STORE_FAST"):
        return False
    is_of_assert = _variables_of(step)[0].startswith(_ASSERT_VARIABLES)
    return is_of_assert and steps[index - 1].opname.startswith(("LOAD_CONST", "COPY", "STORE_FAST"))


def _attribute(module: object, name: str) -> object:
    """Return the attribute `name` of a `module`, without running any code, or else None."""
    if not issubclass(type(module), ModuleType):
        return None
    assert isinstance(module, ModuleType)
    return namespace_of(module).get(name)


def _is_harmless(module: ModuleType, before: _Steps, after: _Steps) -> bool:
    """Return whether `module` cannot escape between the instructions `before` and `after` it."""
    if after[0].opname.startswith(_HARMLESS_USES):
        return True
    if [step.opname for step in after[:2]] == ["LOAD_CONST", "IS_OP"]:
        return True
    if before and before[0].argval == _ASSERT_HELPERS:
        return True
    is_in_getattr = before and (before[-1].opname, before[-1].argval) == ("LOAD_GLOBAL", "getattr")
    return bool(is_in_getattr) and _has_literal_name(module, after)


def _has_literal_name(module: ModuleType, arguments: _Steps) -> bool:
    """Return whether the further `arguments` of a `getattr` name a plain attribute of `module`."""
    name, *rest = arguments
    if name.opname != "LOAD_CONST" or name.argval in REFLECTION:
        return False
    value = _attribute(module, name.argval)
    _reject_lookup(value)
    if issubclass(type(value), ModuleType):
        return False
    if rest[0].opname in ("LOAD_CONST", "LOAD_FAST", "LOAD_FAST_BORROW", "LOAD_GLOBAL"):
        return (rest[1].opname, rest[1].argval) == ("CALL", 3)
    return (rest[0].opname, rest[0].argval) == ("CALL", 2)
