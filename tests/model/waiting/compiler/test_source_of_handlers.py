"""Handlers that wait are compiled from their source, wherever that is and whoever runs them."""

import linecache
import subprocess
import sys

import pytest

from happysim import ProtocolError, bfs, check
from happysim.cluster.shipping import packed
from happysim.search.search_key import key_of

MODEL = """\
from happysim import Node, World, always

LIMIT = 2

def doubled(value):
    return 2 * value

class Counter(Node):
    count: int = 0

    async def bump(self, host, step):
        await host.sleep(1)
        self.count += doubled(step)

    async def on_start(self, host):
        for _ in range(LIMIT):
            await self.bump(host, 1)

@always(lambda: World.of(Counter("n")))
def is_small(world):
    return world["n"].count < 4
"""


def cell(source, file="<cell 1>", has_lines=True):
    """Run `source` as IPython runs a cell: its lines are only in `linecache`."""
    if has_lines:
        linecache.cache[file] = len(source), None, source.splitlines(keepends=True), file
    defined = {"__name__": "__main__"}
    exec(compile(source, file, "exec"), defined)
    return defined["is_small"]


def test_a_cell_of_a_notebook_can_be_edited_and_run_again():
    assert check(cell(MODEL), by=bfs()).broken
    assert check(cell(MODEL.replace("host, 1)", "host, 0)")), by=bfs()).holds


def test_an_exception_in_a_cell_has_its_line():
    raising = cell(MODEL.replace("self.count += doubled(step)", "assert 0"), "<ipython-input-1-a>")
    assert "(<ipython-input-1-a>, line 13, in bump)" in str(check(raising, by=bfs()))


def test_without_source_the_error_says_where_to_define_the_class():
    with pytest.raises(ProtocolError, match=r"define the class in a \.py file or in a cell"):
        cell(MODEL, "<no lines>", has_lines=False)


def test_a_file_that_has_changed_is_reported(tmp_path):
    file = tmp_path / "model.py"
    file.write_text("\n" + MODEL)
    with pytest.raises(ProtocolError, match="has changed since its import"):
        cell(MODEL, str(file), has_lines=False)


WORKER = """
import sys
from happysim import bfs, check
from happysim.cluster.shipping import Shipment
print(check(Shipment(sys.stdin.buffer.read()).job, by=bfs()).broken)
"""


@pytest.mark.slow
def test_a_worker_needs_no_source_for_a_class_that_is_sent_by_value():
    pytest.importorskip("cloudpickle")
    job = packed(cell(MODEL), without=object())
    done = subprocess.run(
        [sys.executable, "-c", WORKER], input=job, capture_output=True, check=False
    )
    assert done.stdout.strip() == b"True", done.stderr.decode()


def digest_of(source):
    prop = cell(source)
    return key_of(prop.scenario, [prop]).digest


@pytest.mark.parametrize(
    "edit", [("+= doubled", "-= doubled"), ("LIMIT = 2", "LIMIT = 1"), ("2 * value", "3 * value")]
)
def test_the_key_of_a_cached_pass_has_the_body_and_what_it_reads(edit):
    assert digest_of(MODEL) == digest_of(MODEL) != digest_of(MODEL.replace(*edit))
