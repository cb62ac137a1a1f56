"""The files of cached passes."""

from __future__ import annotations

import os
import time
from types import SimpleNamespace

import pytest

from happysim.faults import Partition
from happysim.front.plugin.cache.entries import UNREADABLE, Entries
from happysim.front.plugin.cache.json_values import JsonValues, NotConvertible
from happysim.search.search_key import SearchKey


def key():
    return SearchKey({"the code": "1"})


@pytest.fixture
def entries(tmp_path):
    return Entries(SimpleNamespace(mkdir=lambda name: tmp_path), time.time_ns())


@pytest.mark.parametrize("content", [b"", b"\xff\x00", b"[]", b"{}", b"null", b"[" * 9999], ids=len)
def test_a_damaged_entry_is_replaced(entries, tmp_path, content):
    entries.store("a", key(), 1)
    (file,) = tmp_path.iterdir()
    file.write_bytes(content)
    assert entries.look_up("a", key).why_missing == UNREADABLE
    entries.remove_pass("a")
    entries.store("a", key(), 2)
    assert entries.look_up("a", key).result == 2


def test_a_full_cache_drops_the_entries_that_were_used_longest_ago(entries, tmp_path, monkeypatch):
    monkeypatch.setattr("happysim.front.plugin.cache.entries._BYTES_MAX", 2 * 4096)
    monkeypatch.setattr("happysim.front.plugin.cache.entries.loaded_extensions", list)
    for name in "abc":
        entries.store(name, key(), name)
    for file in tmp_path.iterdir():
        os.utime(file, (0, 0))
    entries.look_up("a", key)
    entries.store("d", key(), "d")
    entries.prune()
    assert [entries.look_up(name, key).result for name in "abcd"] == ["a", None, None, "d"]


def test_a_record_with_its_own_constructor_is_restored():
    fault = Partition(["a"], ["b"])
    assert JsonValues().decode(JsonValues().encode(fault)) == fault


def test_only_the_records_of_happysim_are_converted():
    with pytest.raises(NotConvertible):
        JsonValues().encode(SimpleNamespace())
    with pytest.raises(NotConvertible):
        JsonValues().decode({"kind": "types:SimpleNamespace", "parts": []})
