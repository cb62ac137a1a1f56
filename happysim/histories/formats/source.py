"""Finds the history in a run's folder, and loads a file within the limits on size and memory."""

from __future__ import annotations

import gzip
import io
import zipfile
import zlib
from contextlib import suppress
from pathlib import Path

from happysim.content.input_files import FILE_MAX, PastLimit, check_size, chunks_of
from happysim.histories.recording import FileError, TooLarge
from happysim.spec.linearizability.limits import Limits

_GZIP = b"\x1f\x8b"
_COPIES = 3  # the bytes, the text, and the text with its line ends converted
# In order of preference: the first ones keep the most information.
_NAMES = (
    "history.edn",
    "history.jsonl",
    "history.json",
    "history.csv",
    "history.txt",
    "jepsen.log",
)


def history_file(path: Path) -> Path:
    """Return `path`, or the history in it if it is the folder of a run or a Jepsen `store`."""
    if not path.is_dir():
        return path
    for folder in (path, path / "latest", path / "store" / "latest"):
        for name in _NAMES:
            for each in (folder / name, folder / f"{name}.gz"):
                if each.is_file():
                    return each
    runs = sorted(each.parent for each in path.glob(f"*/{_NAMES[0]}*"))
    hint = f"name one run, such as {runs[-1]}" if runs else "name the file with the history"
    raise FileError(f"this folder has none of {', '.join(_NAMES)}; {hint}")


def load(path: Path, limits: Limits) -> bytes:
    """Return the bytes of a file, decompressed. Raises `FileError` or `LimitReached`."""
    try:
        return _load(path, limits)
    except PastLimit as error:
        raise TooLarge(f"{error}; split it, or record a shorter run") from None
    except (OSError, EOFError, zlib.error) as error:
        raise FileError(f"cannot be read: {getattr(error, 'strerror', None) or error}") from None


def _load(path: Path, limits: Limits) -> bytes:
    _admit(path.stat().st_size, limits)
    with path.open("rb") as file:
        # A pipe has no size, so it is measured as it is read.
        data = _read(file, limits)
    if data.startswith(_GZIP):
        # Measure first, so that a file beyond the limit takes no memory.
        size = 0
        with gzip.open(io.BytesIO(data)) as unpacked:
            for chunk in chunks_of(unpacked, FILE_MAX):
                size += len(chunk)
                limits.check(size)
        _admit(size, limits)
        with gzip.open(io.BytesIO(data)) as unpacked:
            data = _read(unpacked, limits)
    if data.startswith(b"PK"):
        # The reader of workbooks reports an archive that is damaged.
        with suppress(zipfile.BadZipFile), zipfile.ZipFile(io.BytesIO(data)) as archive:
            _admit(sum(each.file_size for each in archive.infolist()), limits)
    return data


def _read(file: io.BufferedIOBase, limits: Limits) -> bytes:
    data = io.BytesIO()
    for chunk in chunks_of(file, FILE_MAX):
        limits.check()
        data.write(chunk)
    return data.getvalue()


def _admit(size: int, limits: Limits) -> None:
    check_size(size, FILE_MAX)
    limits.check(size * _COPIES)
