"""A checkpoint file is read only if it is whole, and each kind of damage has its message."""

from __future__ import annotations

import zlib

import pytest

from happysim.errors import CheckpointError
from happysim.search.checkpoint.file import read_head
from tests.support.kernels import one_kernel

pytestmark = one_kernel
HEAD = b'{"search": {"a": 1}}'
DAMAGED = "the file is damaged, or the end of it is missing"


def content(head=HEAD, states=b"", version=b"2", more=0):
    body = b"happysim checkpoint %s\n" % version
    body += (len(head) + more).to_bytes(8, "little") + head + states
    return body + zlib.crc32(body).to_bytes(4, "little")


@pytest.mark.parametrize(("version", "size"), [(b"1", 0), (b"2", 2**20)])
def test_the_head_and_the_place_of_the_states_are_returned(tmp_path, version, size):
    (tmp_path / "file").write_bytes(content(states=bytes(size), version=version))
    assert read_head(str(tmp_path / "file")) == ({"search": {"a": 1}}, 22 + 8 + len(HEAD))


@pytest.mark.parametrize(
    ("data", "text"),
    [
        (b"", "this is not a happysim checkpoint"),
        (b"happysim trace 1\n", "this is not a happysim checkpoint"),
        (b"h", "a checkpoint of version ?; this happysim reads 1 and 2"),
        (content(version=b"3"), "a checkpoint of version 3; this happysim reads 1 and 2"),
        (content()[:22], DAMAGED),
        (content()[:-1], DAMAGED),
        (content().replace(b'"a"', b'"b"'), DAMAGED),
        (content(more=1), "its header is longer than the file"),
        (content(b""), "its header cannot be read"),
        (content(b"[]"), "its header cannot be read"),
        (content(b'{"search": 1}'), "its header cannot be read"),
    ],
    ids=range(11),
)
def test_a_damaged_file_is_rejected(tmp_path, data, text):
    path = tmp_path / "file"
    path.write_bytes(data)
    with pytest.raises(CheckpointError) as caught:
        read_head(str(path))
    assert str(caught.value) == f"{path}: {text}"
