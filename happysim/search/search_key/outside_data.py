"""The reads of outside data that `sandbox/outside_reads.py` cannot observe.

They happen in compiled code, or have happened before the search and are memoized. A file, socket or
connection that is already open needs no entry, because its state cannot be read for the key.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from pathlib import Path

from happysim.sandbox.outside_reads import UNAUDITED
from happysim.sandbox.recorders import READERS_OF_METRICS


class CannotKey(Exception):
    """The search has no key, so its pass must not be cached. The message gives the reason."""


def _words(text: str) -> frozenset[str]:
    return frozenset(text.split())


# The kinds in `World.of(allows=...)` through which handlers can get outside data.
KINDS_OF_IO = _words("files network processes threads")
# With these attributes, code gets at variables that it does not name.
FRAME_READS = _words("__globals__ f_globals f_locals")
# Likewise for modules.
MODULE_LOOKUPS = _words("modules __import__ getmodule")

# Modules with their submodules. Those in C are listed without their leading underscore.
_COMPILED_READERS = _words(
    "ctypes dbm gdbm grp pwd multiprocessing.connection apsw cffi cffi_backend duckdb grpc h5py "
    "lmdb lxml MySQLdb plyvel polars psycopg psycopg2 pyarrow pyodbc zmq"
)
_MEMOIZING_READERS = _words("fileinput linecache mimetypes")
_READERS = _COMPILED_READERS | _MEMOIZING_READERS
_LOOKUPS = _words("builtins.__import__ inspect.getmodule pydoc.locate")
# The symbols through which C, C++ and Rust get at files, the environment or other processes.
_READING_SYMBOLS = re.compile(
    rb"(?:open|openat|opendir|stat|access|getenv|connect|system|CreateFile|GetEnvironmentVariable)"
    rb"(?:64|_2|_s|A|W)*\0|basic_filebuf|basic_ifstream"
)
# The packages of Python whose results depend only on their arguments, but for `_IMPURE_BUILTINS`.
_PURE_PACKAGES = _words(
    "abc base64 binascii bisect blake2 builtins collections copy copyreg dataclasses decimal enum "
    "fractions functools hashlib heapq itertools json math operator re reprlib statistics string "
    "logging struct thread types typing zlib"
)
_IMPURE_BUILTINS = _words("eval exec input")
# The values of metrics are not in a key.
_METRIC_PACKAGES = _words("opentelemetry prometheus_client")


def is_unobservable(module: str, name: str) -> bool:
    """Return whether the function or class `name` of `module` may read without being observed."""
    module = module.lstrip("_")
    package = module.partition(".")[0]
    return module in _READERS or package in _READERS or f"{module}.{name}" in _LOOKUPS


def is_unaudited(function: object) -> bool:
    """Return whether the reads of `function` are observed only if it is called via its module."""
    return any(function is reader for reader in UNAUDITED.values())


def reader_of_metrics(packages: Iterable[str], names: Iterable[str]) -> str:
    """Return one of `names` by which code that uses `packages` may read a metric, or ""."""
    if _METRIC_PACKAGES.isdisjoint(packages):
        return ""
    return min(READERS_OF_METRICS.intersection(names), default="")


def may_read(extension: str) -> bool:
    """Return whether the compiled code in the file `extension` links to a way to read."""
    return _READING_SYMBOLS.search(Path(extension).read_bytes()) is not None


def are_pure(packages: Iterable[str], names: Iterable[str]) -> bool:
    """Return whether code can read nothing if it uses only the `names` and Python's `packages`."""
    are_known = all(package.lstrip("_") in _PURE_PACKAGES for package in packages)
    return are_known and _IMPURE_BUILTINS.isdisjoint(names)
