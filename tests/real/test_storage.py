"""Stored fields survive any crash, and files that have lost writes are reported."""

import json
import shutil
import sqlite3
import sys
import tempfile
import zlib
from collections import defaultdict, deque
from contextlib import closing, contextmanager
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from happysim import DiskFull, Kind, Put, SpawnError, _files, adopt
from happysim.content.freeze import freeze, thaw
from happysim.real import commit_file, storage
from happysim.real.change_tracker import ChangeTracker
from happysim.real.encoding import Encoding
from happysim.real.storage import Storage
from tests.support.tables import combinations

VALUES = st.recursive(
    st.sampled_from([None, 0, 1, True, 1.0, "", "\udc80", b"\xff", Kind.FIRE, 2**70]),
    lambda inner: (
        st.lists(inner, max_size=4)
        | st.builds(Put, inner, inner)
        | st.dictionaries(st.integers(0, 2), inner)
    ),
    max_leaves=8,
)
FILES = ["n.sqlite", "n.sqlite-wal", "n.commit"]


class Fields:
    """The durable fields `a` and `b`, used as a node uses them."""

    def __init__(self, files):
        self.files = files
        stored = files.read("Node", "ab")
        self.values = {name: thaw(stored.get(name)) for name in "ab"}
        self.changes = ChangeTracker(self.values, "ab")
        files.rewrite(self.changes.whole())

    def write(self, **values):
        self.values.update(values)
        self.changes.sync("test")
        self.files.write(self.changes.edits, self.changes.whole)
        self.changes.edits.clear()


@contextmanager
def opened(folder):
    with closing(Storage(Path(folder, "n.sqlite"), Encoding())) as files:
        yield Fields(files)


def read(folder):
    with opened(folder) as fields:
        return fields.values


@pytest.fixture
def crashed(tmp_path):
    """The folder of a node that was killed after it had acknowledged `a = 20`."""
    with opened(tmp_path / "live") as fields:
        fields.write(b="in the main file")
    with opened(tmp_path / "live") as fields:
        for number in range(1, 21):
            fields.write(a=number)
        return Path(shutil.copytree(tmp_path / "live", tmp_path / "crashed"))


@pytest.mark.slow
@settings(max_examples=20, deadline=None)
@given(st.lists(st.lists(VALUES, max_size=3), min_size=2, max_size=5))
def test_the_last_of_any_writes_is_read(values):
    with tempfile.TemporaryDirectory() as folder:
        with opened(folder) as fields:
            for each in values:
                fields.write(a=Put("key", each))
        assert freeze(read(folder)["a"]) == freeze(Put("key", values[-1]))


def test_rarer_values_are_read_as_they_were_written():
    def values():
        return [bytearray(b"a"), defaultdict(list, a=[1]), deque([1], 2), {1}, Kind.FIRE]

    frozen = freeze([values(), adopt(values())])
    assert Encoding().read(json.loads(json.dumps(Encoding().written(frozen)))) == frozen


def test_appends_are_incremental_and_overwritten_data_is_compacted(tmp_path):
    def sizes():
        with closing(sqlite3.connect(tmp_path / "n.sqlite")) as file:
            return [size for (size,) in file.execute("SELECT length(data) FROM writes")]

    with opened(tmp_path) as fields:
        for count in range(1, 21):
            fields.write(a=["x" * 1000] * count)
    assert [size // 1000 for size in sizes()] == [0] + [1] * 20
    with opened(tmp_path) as fields:
        for count in range(30):
            fields.write(b=f"{count:100000}")
    assert sum(sizes()) < 700_000
    assert read(tmp_path) == {"a": ["x" * 1000] * 20, "b": f"{29:100000}"}


def test_a_write_that_finds_the_disk_full_leaves_nothing_and_can_be_repeated(tmp_path):
    with opened(tmp_path / "live") as fields:
        fields.write(a=[1], b="")
        fields.files._file.execute("PRAGMA max_page_count=4")
        with pytest.raises(DiskFull, match="No acknowledged write is lost"):
            fields.write(a=[1, 2], b="x" * 100_000)
        shutil.copytree(tmp_path / "live", tmp_path / "crashed")
        fields.files._file.execute("PRAGMA max_page_count=1000")
        fields.write(a=[1, 2, 3])
    assert read(tmp_path / "crashed") == {"a": [1], "b": ""}
    assert read(tmp_path / "live") == {"a": [1, 2, 3], "b": "x" * 100_000}


def format_1(folder):
    """Write a folder as version 0.1 did."""
    folder.mkdir()
    edits = [
        ("a", [[], None, [["list", ["happysim.model.map_operations:Put", "k", 1]]]]),
        ("a", [[1, 2], None, [2]]),
        ("a", [[], 2, ["last"]]),
        ("b", [[], None, ["text"]]),
    ]
    with closing(sqlite3.connect(folder / "n.sqlite")) as file, file:
        file.execute("PRAGMA journal_mode=WAL")
        file.execute("PRAGMA user_version=1")
        file.execute("CREATE TABLE edits (number INTEGER PRIMARY KEY, field, edit, checksum)")
        for name, edit in edits:
            row = name, json.dumps(edit), zlib.crc32(f"{name} {json.dumps(edit)}".encode())
            file.execute("INSERT INTO edits VALUES (NULL, ?, ?, ?)", row)
    return {"a": [Put("k", 2), "last"], "b": "text"}


@pytest.mark.parametrize(
    ("room", "age"), combinations([0, 10, 4_096, 20_000], ["new", "format 1", "crashed"])
)
def test_a_start_without_room_is_not_damage_and_loses_nothing(age, room, crashed, tmp_path):
    resource = pytest.importorskip("resource")
    folder, expected = tmp_path / "folder", {"a": None, "b": None}
    if age == "format 1":
        expected = format_1(folder)
    elif age == "crashed":
        folder, expected = crashed, {"a": 20, "b": "in the main file"}
    before = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (room, before[1]))
    try:
        with pytest.raises((DiskFull, SpawnError)) as raised, opened(folder) as fields:
            fields.write(b="x" * 100_000)
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, before)
    assert "is damaged" not in str(raised.value)
    assert "space" in str(raised.value)
    assert read(folder) == expected


@pytest.mark.slow
@pytest.mark.parametrize("is_new", [True, False])
def test_a_kill_at_any_line_of_a_start_a_migration_or_a_write_is_harmless(is_new, tmp_path):
    """A killed process leaves the files as they are, so a copy stands for each kill."""
    live, seen, acknowledged = tmp_path / "live", {}, []
    first = {"a": None, "b": None} if is_new else format_1(live)
    live.mkdir(exist_ok=True)

    files_of_code = (storage.__file__, commit_file.__file__, _files.__file__)

    def note(frame, *_):
        if frame.f_code.co_filename not in files_of_code:
            return None
        files = tuple((each.name, each.read_bytes()) for each in sorted(live.iterdir()))
        seen[files] = len(acknowledged)
        return note

    tracer = sys.gettrace()
    sys.settrace(note)
    try:
        with opened(live) as fields:
            for value in ("x" * 300_000, "after a rewrite", "last"):
                fields.write(b=value)
                acknowledged.append(value)
    finally:
        sys.settrace(tracer)
    assert len(seen) >= 10
    values = [first["b"], *acknowledged]
    for number, (files, count) in enumerate(seen.items()):
        copy = tmp_path / str(number)
        copy.mkdir()
        for name, data in files:
            (copy / name).write_bytes(data)
        found = read(copy)
        assert found["a"] == first["a"]
        assert found["b"] in values[count : count + 2]


def test_a_migration_that_is_killed_inside_its_transaction_is_repeated(tmp_path):
    expected = format_1(tmp_path / "live")
    with closing(Storage(tmp_path / "live/n.sqlite", Encoding())) as files:
        Fields(files)
        shutil.copytree(tmp_path / "live", tmp_path / "crashed")
    log = (tmp_path / "crashed/n.sqlite-wal").read_bytes()
    for size in range(0, len(log), 1_500):
        copy = Path(shutil.copytree(tmp_path / "crashed", tmp_path / str(size)))
        (copy / "n.sqlite-wal").write_bytes(log[:size])
        (copy / "n.commit").write_bytes(commit_file.MIGRATING.packed())
        assert read(copy) == expected


@pytest.mark.parametrize(("how", "name"), combinations(["emptied", "removed", "halved"], FILES))
def test_a_file_that_has_lost_data_is_reported_at_every_start(name, how, crashed):
    data = (crashed / name).read_bytes()
    (crashed / name).write_bytes(data[: len(data) // 2])
    if how == "emptied":
        (crashed / name).write_bytes(b"")
    elif how == "removed":
        (crashed / name).unlink()
    elif name == "n.sqlite":  # The log has a newer version of each page.
        assert read(crashed) == {"a": 20, "b": "in the main file"}
        return
    for _ in range(2):
        with pytest.raises(SpawnError, match=r"n\.\w+ is (damaged|missing)"):
            read(crashed)


def test_the_database_of_another_run_is_reported(crashed, tmp_path):
    with opened(tmp_path / "other") as fields:
        for number in range(30):
            fields.write(a=-number)
    shutil.copy(crashed / "n.commit", tmp_path / "other")
    with pytest.raises(SpawnError, match="is not the one that was acknowledged"):
        read(tmp_path / "other")


def test_an_emptied_file_of_format_1_is_reported(tmp_path):
    (tmp_path / "n.sqlite").touch()
    with pytest.raises(SpawnError, match=r"n\.sqlite is damaged: it is empty"):
        read(tmp_path)


def test_a_file_that_is_in_use_changed_or_newer_is_rejected(tmp_path):
    with opened(tmp_path) as fields:
        fields.write(a="for n1")
        with pytest.raises(SpawnError, match="in use"):
            read(tmp_path)
    path = tmp_path / "n.sqlite"
    path.write_bytes(path.read_bytes().replace(b"for n1", b"for n2"))
    with pytest.raises(SpawnError, match="checksum of write 2"):
        read(tmp_path)
    with closing(sqlite3.connect(path)) as file:
        file.execute("PRAGMA user_version=3")
    with pytest.raises(SpawnError, match="upgrade happysim"):
        read(tmp_path)
