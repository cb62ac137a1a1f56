"""The ways in which code can read data that no key covers, such as a file or a database."""

from __future__ import annotations

from happysim.spec.determinism.scenario_sandbox import DRIVERS


class CannotKey(Exception):
    """The search has no key, so its pass must not be cached. The message gives the reason."""


def _words(text: str) -> frozenset[str]:
    return frozenset(text.split())


# The kinds in `World.of(allows=...)` through which handlers can get outside data.
KINDS_OF_IO = _words("files network processes threads")
# The methods of a `pathlib.Path` that read the disk.
_PATH_READS = _words(
    "open read_text read_bytes exists stat lstat is_file is_dir is_symlink iterdir glob rglob walk "
    "readlink resolve samefile owner info cwd home absolute expanduser"
)
# By package: a class whose objects are plain data, and those of its methods that read the disk.
READING_METHODS = {
    "pathlib": ("Path", _PATH_READS),
    "configparser": ("ConfigParser", _words("read")),
}
# With these attributes, code gets at variables that it does not name.
FRAME_READS = _words("__globals__ f_globals f_locals")
# Functions that read any environment variable.
ENVIRONMENT_READS = _words("getenv getenvb expandvars expanduser getuser")
# The functions of `time` and `datetime` that read a clock. A property gets the real one.
CLOCK_READS = _words(
    "time time_ns monotonic monotonic_ns perf_counter perf_counter_ns gmtime localtime now utcnow "
    "today"
)

# Modules, with their submodules, of which any function or class may read outside data, or run code
# that is chosen by its name. Those in C are listed without their leading underscore.
_MODULES = DRIVERS | _words(
    "ctypes dbm filecmp fileinput ftplib genericpath glob http.client imaplib "
    "importlib frozen_importlib frozen_importlib_external linecache mailbox mmap multiprocessing "
    "netrc nt pkgutil poplib posix pydoc runpy shelve shutil smtplib socket sqlite3 ssl subprocess "
    "tarfile tempfile urllib.request winreg xml xmlrpc zipfile zipimport "
    "apsw cffi cffi_backend duckdb grpc h5py lmdb lxml MySQLdb plyvel polars pyarrow pyodbc zmq"
)
# Their functions that only compute, or that the sandbox intercepts.
_HARMLESS = _words("fspath urandom getpid strerror htons htonl ntohs ntohl inet_aton inet_ntoa")
# Such functions and classes in other packages.
_NAMES = {
    "argparse": _words("ArgumentParser"),
    "asyncio": _words(
        "open_connection open_unix_connection create_subprocess_exec create_subprocess_shell"
    ),
    "builtins": _words("eval exec input __import__"),
    "bz2": _words("open BZ2File"),
    "codecs": _words("open"),
    "gc": _words("get_objects get_referrers"),
    "gzip": _words("open GzipFile"),
    "inspect": _words("getmodule getsource getsourcelines"),
    "io": _words("open open_code FileIO"),
    "lzma": _words("open LZMAFile"),
    "ntpath": _words("abspath realpath lexists islink"),
    "numpy": _words("load loadtxt genfromtxt fromfile fromregex memmap"),
    "os": _words("walk fwalk popen fdopen"),
    "posixpath": _words("abspath realpath lexists islink"),
    "tokenize": _words("open"),
}


def reads_outside_data(module: str, name: str) -> bool:
    """Return whether the function or class `name` of `module` may read data that no key covers."""
    module = module.lstrip("_")
    package = module.partition(".")[0]
    if module in _MODULES or package in _MODULES:
        return name not in _HARMLESS
    if package in READING_METHODS:
        _, methods = READING_METHODS[package]
        return name.rpartition(".")[2] in methods
    return name in _NAMES.get(package, ())
