"""Digests of the loaded source files, by which a checkpoint notices that code has changed."""

from __future__ import annotations

import os
import sys
from collections.abc import Mapping
from hashlib import blake2b
from pathlib import Path


def digests_of_modules(known: Mapping[str, str]) -> dict[str, str]:
    """Return a digest of the file of each loaded module, except for the standard library.

    A module in `known` is not read again, because its file may have changed since it was loaded.
    """
    found = dict(known)
    for name, module in list(sys.modules.items()):
        path = getattr(module, "__file__", None)
        if name in found or not path or name.partition(".")[0] in sys.stdlib_module_names:
            continue
        try:
            found[name] = _digest_of_file(path, getattr(module, "__spec__", None))
        except OSError:
            continue  # it may be in an archive; without its digest, everything is checked again
    return found


# Maps a path to the import spec that loaded the file, its `stat` values, and its digest.
_digests_of_files: dict[str, tuple[object, tuple[int, ...], str]] = {}


def _digest_of_file(path: str, spec: object) -> str:
    """Return the digest of `path`. It is cached until the file is modified or imported again."""
    status = os.stat(path)  # noqa: PTH116 - a `Path` takes longer than the call
    stamp = status.st_ino, status.st_size, status.st_mtime_ns, status.st_ctime_ns
    known = _digests_of_files.get(path)
    if known is None or spec is None or known[0] is not spec or known[1] != stamp:
        digest = blake2b(Path(path).read_bytes(), digest_size=16).hexdigest()
        known = _digests_of_files[path] = spec, stamp, digest
    return known[2]
