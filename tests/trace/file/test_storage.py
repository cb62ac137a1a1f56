"""Files of traces: found by name, read as editors leave them, written whole or not at all."""

from __future__ import annotations

import errno
import os
from dataclasses import replace
from pathlib import Path

import pytest

from happysim.front.discovery.source_files import TRACE_FOLDER
from happysim.trace.file.format import TraceError, dumps
from happysim.trace.file.parser import loads
from happysim.trace.file.storage import is_trace, overwrite, read, save

TEXT = """happysim trace 1
property: properties.lock:unfenced
scenario: properties.lock:two_clients
reason: writes [2, 1]

world 2d94d988
deliver c1 -> lock Acquire() @ 8ad9da06
    lock.token = 1
end
"""


def test_a_binary_or_missing_file_is_rejected(tmp_path: Path) -> None:
    latin = tmp_path / "latin.trace"
    latin.write_bytes(b"happysim trace 1\n\xff")
    for path in (latin, tmp_path, tmp_path / "nope.trace", tmp_path / "nope" / "nope.trace"):
        with pytest.raises(TraceError, match=r"cannot be read as a trace"):
            read(path)


def test_a_trace_is_known_by_its_first_words(tmp_path: Path) -> None:
    contents = {"1": TEXT, "2": TEXT.replace("trace 1", "trace 2"), "3": "happy", "4": ""}
    for name, text in contents.items():
        (tmp_path / name).write_text(text)
    found = {name: is_trace(tmp_path / name) for name in (*contents, ".", "nope")}
    assert found == {"1": True, "2": True, "3": False, "4": False, ".": False, "nope": False}


def test_a_trace_is_known_below_pages_of_comments(tmp_path: Path) -> None:
    path = tmp_path / "a.trace"
    path.write_text("# A line of the incident report.\n" * 2000 + TEXT)
    assert is_trace(path)


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_a_trace_is_read_as_editors_leave_it(tmp_path: Path, encoding: str) -> None:
    path = tmp_path / "a.trace"
    path.write_bytes(TEXT.replace("\n", " \r\n").encode(encoding))
    assert is_trace(path)
    assert read(path) == loads(TEXT)


def test_only_the_default_folder_ignores_itself_in_git(tmp_path: Path) -> None:
    for name in TRACE_FOLDER, "traces":
        save(loads(TEXT), tmp_path / name)
    found = {each.parent.name: each.read_text() for each in tmp_path.rglob(".gitignore")}
    assert found == {TRACE_FOLDER: "*\n"}


def test_the_default_folder_ignores_itself_after_a_full_disk(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def write_to_full_disk(*_: object) -> None:
        raise OSError(errno.ENOSPC, "No space left on device")

    folder = tmp_path / TRACE_FOLDER
    with monkeypatch.context() as patches:
        patches.setattr(Path, "replace", write_to_full_disk)
        with pytest.raises(TraceError, match="No space left"):
            save(loads(TEXT), folder)
    save(loads(TEXT), folder)
    assert (folder / ".gitignore").read_text() == "*\n"


def test_a_deleted_gitignore_is_not_written_again(tmp_path: Path) -> None:
    folder = tmp_path / TRACE_FOLDER
    save(loads(TEXT), folder)
    (folder / ".gitignore").unlink()
    save(loads(TEXT), folder)
    assert not (folder / ".gitignore").exists()


def test_a_saved_trace_is_found_by_its_property_and_its_content(tmp_path: Path) -> None:
    trace = loads(TEXT)
    path = save(trace, tmp_path / "a" / "b")
    assert path.parent == tmp_path / "a" / "b" / "lock"
    assert path.name == f"unfenced--{path.stem[-8:]}.trace"
    assert path.read_bytes() == dumps(trace).encode()
    assert read(path) == trace
    other = save(replace(trace, reason="writes [3, 2]"), tmp_path / "a" / "b")
    assert sorted(path.parent.iterdir()) == sorted([path, other])


def test_saving_again_changes_nothing_and_an_edited_file_is_kept(tmp_path: Path) -> None:
    path = save(loads(TEXT), tmp_path)
    os.utime(path, ns=(7, 7))
    assert save(loads(TEXT), tmp_path) == path
    assert path.stat().st_mtime_ns == 7
    path.write_text("by hand")
    with pytest.raises(TraceError, match=r"was edited after it was saved; move or delete it"):
        save(loads(TEXT), tmp_path)
    assert path.read_text() == "by hand"


@pytest.mark.parametrize("error", [KeyboardInterrupt, OSError(28, "No space left on device")])
def test_an_interrupted_save_leaves_nothing_behind(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, error: BaseException
) -> None:
    def interrupted(*_: object) -> None:
        raise error

    monkeypatch.setattr(Path, "replace", interrupted)
    with pytest.raises((KeyboardInterrupt, TraceError)):
        save(loads(TEXT), tmp_path)
    assert not list((tmp_path / "lock").iterdir())


def test_an_unwritable_folder_is_reported(tmp_path: Path) -> None:
    (tmp_path / "file").write_text("")
    with pytest.raises(TraceError, match=r"file/lock/unfenced--\w+\.trace: cannot be written: "):
        save(loads(TEXT), tmp_path / "file")


def test_an_overwritten_trace_keeps_each_comment(tmp_path: Path) -> None:
    path = tmp_path / "a.trace"
    path.write_text("# above\n" + TEXT.replace("\ndeliver", "\n  # inside\ndeliver") + "# below\n")
    old = read(path)
    saved = overwrite(path, old, replace(old, reason="other"))
    assert saved.read_text().startswith("# above\n# inside\n# below\nhappysim trace")
    assert read(saved).reason == "other"


def test_a_comment_does_not_keep_a_run_from_being_saved_again(tmp_path: Path) -> None:
    trace = loads(TEXT)
    path = save(trace, tmp_path)
    path.write_text(f"# ticket 12\n{path.read_text()}")
    assert save(trace, tmp_path) == path
    assert save(replace(trace, setup={"nodes": "cea3"}), tmp_path) == path
    assert path.read_text().startswith("# ticket 12\nhappysim trace")


def test_traces_that_an_update_makes_equal_keep_the_comments_of_both(tmp_path: Path) -> None:
    new = loads(TEXT)
    for reason in ("first", "second"):
        path = save(replace(new, reason=reason), tmp_path)
        path.write_text(f"# {reason}\n{path.read_text()}")
        merged = overwrite(path, read(path), new)
    assert list(merged.parent.iterdir()) == [merged]
    assert merged.read_text().startswith("# first\n# second\nhappysim trace")
