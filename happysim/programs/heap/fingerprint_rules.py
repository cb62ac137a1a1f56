"""Hashing rules for classes of the standard library and of happysim.

A class needs a rule if its attributes hold too much, such as an address, or too little, because its
state is in C. The rules of third-party classes are in `libraries/`.
"""

from __future__ import annotations

import _random
import asyncio
import gc
import io
import re
import sys
import weakref
from functools import cache, partial
from operator import attrgetter, itemgetter
from types import FunctionType
from typing import Any

from happysim.programs.heap.fingerprint import Opaque, register_rules
from happysim.programs.heap.isolated_modules import is_isolated
from happysim.programs.library import LIBRARIES, FingerprintRule
from happysim.sandbox.cpython import attributes_of, behind_proxy, dict_of, is_in_c, local_values

_ADDRESS = re.compile(r"\b(0x)?[0-9a-f]{9,}\b")
_HASHES = ("_hashlib.HASH", "_hashlib.HMAC", "_blake2.blake2b", "_blake2.blake2s")
_OF_DIALECT = "delimiter doublequote escapechar lineterminator quotechar quoting"
_OF_REAL_THREADS = (
    *("_ident", "_native_id", "_handle", "_os_thread_handle", "_tstate_lock", "_is_stopped"),
    *("_stderr", "_invoke_excepthook", "_happysim_hash"),
)


def constant(value: Any) -> None:
    """Return None, so that a fingerprint includes only the class of `value`.

    This is the hashing rule for objects that never change, or are hashed elsewhere.
    """


def attributes_except(*names: str) -> FingerprintRule:
    """Return a rule that hashes all attributes of an object except `names`."""

    def parts(value: Any) -> Any:
        held = attributes_of(value)
        return {name: held[name] for name in sorted(held) if name not in names}

    return parts


def _of_class(kind: type) -> Any:
    """Return the name of the class `kind`, and also its attributes if a run has defined it."""
    name = f"{kind.__module__}.{kind.__qualname__}"
    is_made = is_isolated(kind.__module__) and type(kind) is type and not is_in_c(kind)
    home = sys.modules.get(kind.__module__)
    if "<locals>" not in name and (not is_made or hasattr(home, kind.__qualname__.split(".")[0])):
        return name
    held = [(key, each) for key, each in vars(kind).items() if key != "__annotate_func__"]
    return name, [
        (key, each)
        for key, each in held
        if isinstance(each, FunctionType) or not key.startswith(("__", "_abc_"))
    ]


def _of_cache(cached: Any) -> Any:
    """Return the objects that the `lru_cache` `cached` holds, without its lazy annotations."""
    own = vars(cached)
    attributes = {name: each for name, each in own.items() if name != "__annotate__"}
    return [attributes if each is own else each for each in gc.get_referents(cached)]


def cancel_messages(held: list[Any]) -> list[Any]:
    """Return each future among `held` that has a cancellation message, with that message."""
    futures = [each for each in held if issubclass(type(each), asyncio.Future)]
    return [
        (each, _ADDRESS.sub("", message) if type(message) is str else message)
        for each in futures
        if (message := each._cancel_message) is not None
    ]


def values_keyed_by(owner: Any) -> list[Any]:
    """Return the values that any `WeakKeyDictionary` stores under the key `owner`.

    For example, anyio's `RunVar` keeps its values under the event loop.
    """
    found = []
    for reference in weakref.getweakrefs(owner):
        callback = reference.__callback__
        if getattr(callback, "__qualname__", "").startswith("WeakKeyDictionary."):
            table = callback.__defaults__[0]()
            if table is not None and reference in table.data:
                found.append(table.data[reference])
    return found


def _of_mock(mock: Any) -> Any:
    """Return the attributes of `mock`, and the magic methods and properties in its own class."""
    own = vars(type(mock)).items()
    special = [(key, each) for key, each in own if type(each).__name__ not in ("MagicProxy", "str")]
    return sorted(dict_of(mock).items()), sorted(special, key=itemgetter(0))


def _of_proxy(proxy: Any) -> Any:
    target = behind_proxy(proxy)
    return None if target is None else weakref.ref(target)


def _of_hash(made: Any) -> Any:
    return made.name, made.digest() if made.digest_size else made.digest(32)


def _of_generator(made: Any) -> Any:
    return hash(_random.Random.getstate(made)), dict_of(made)


def _of_redirection(made: Any) -> Any:
    older = made._old_targets
    if older and isinstance(older[0], io.TextIOWrapper):  # the real stream
        older = older[1:]
    return made._new_target, older


def _of_main_thread(local: Any) -> Any:
    """Return the values that the `threading.local` `local` has in the program's main thread.

    Those of the other threads are hashed with their stacks.
    """
    threads = getattr(asyncio._get_running_loop(), "threads", None)
    read = partial(local_values, [local])
    main = threads and next((each for each in threads.all if not each.number), None)
    return main.strand.ask(read) if main else read()


def _of_buffer(buffer: Any) -> Any:
    if buffer.pending:
        raise Opaque("ssl.MemoryBIO")
    return buffer.eof


@cache
def register_all_rules() -> None:
    """Register the rules for the standard library, for happysim, and for all `LIBRARIES`."""
    constants = (
        "happysim.programs.net.network.Network",
        "happysim.programs.shims.time_and_random.ProgramSandbox",
        "happysim.programs.states.instance.Instance",
        "happysim.programs.states.isolation.Isolation",
        "happysim.programs.config.ProgramConfig",
        "happysim.programs.threads.locks.Locks",
        "happysim.programs.threads.strand.Strand",
        "happysim.programs.threads.switching.ThreadScheduler",
        "_json.Scanner",
        "_queue.SimpleQueue",
        "_thread._ThreadHandle",
        "functools._lru_list_elem",
        "os._Environ",
        "ssl.SSLContext",
    )
    register_rules(
        {
            **dict.fromkeys(constants, constant),
            **dict.fromkeys(_HASHES, _of_hash),
            "_random.Random": _of_generator,
            "random.SystemRandom": constant,
            "unittest.mock.NonCallableMock": _of_mock,
            "builtins.type": _of_class,
            "builtins.super": gc.get_referents,
            "weakref.ProxyType": _of_proxy,
            "weakref.CallableProxyType": _of_proxy,
            "builtins.memoryview": lambda view: (bytes(view), view.readonly or view.obj),
            "builtins.mappingproxy": dict,
            "builtins.staticmethod": lambda method: method.__func__,
            "builtins.classmethod": lambda method: method.__func__,
            "builtins.property": lambda made: (made.fget, made.fset, made.fdel),
            "builtins.traceback": constant,
            "_contextvars.Token": lambda token: (token.var.name, token.old_value),
            "Token.MISSING": constant,
            "_ssl.MemoryBIO": _of_buffer,
            "_csv.writer": gc.get_referents,
            "_csv.Dialect": attrgetter(*_OF_DIALECT.split()),
            "_struct.Struct": lambda form: form.format,
            "_thread.RLock": lambda lock: lock._is_owned(),
            "_thread._local": _of_main_thread,
            "contextlib._RedirectStream": _of_redirection,
            "functools._lru_cache_wrapper": _of_cache,
            "functools._HashedSeq": list,
            "builtins.getset_descriptor": repr,
            "builtins.member_descriptor": repr,
            "types.UnionType": repr,
            "typing.Union": repr,  # the same class from Python 3.14 on
            "itertools.count": repr,
            "pathlib.PurePath": str,
            "pathlib._local.PurePath": str,
            "re.Pattern": lambda pattern: (pattern.pattern, pattern.flags),
            "re.Match": lambda match: (match.re, match.string, match.span()),
            "sqlite3.Row": lambda row: (row.keys(), tuple(row)),
            "happysim.programs.heap.patches.Environment": lambda variables: variables.parts(),
            "happysim.programs.net.node_messages.Mail": lambda mail: mail.parts(),
            "asyncio.exceptions.CancelledError": lambda error: _ADDRESS.sub("", str(error)),
            "threading.Thread": attributes_except(*_OF_REAL_THREADS),
            "concurrent.futures._base.Future": attributes_except("_happysim_hash"),
            "typing._BaseGenericAlias": repr,
        }
    )
    for library in LIBRARIES.values():
        register_rules(library.fingerprint_rules)
