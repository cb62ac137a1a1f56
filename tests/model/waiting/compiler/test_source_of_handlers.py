"""Handlers that wait are compiled from their source, wherever that is and whoever runs them."""

import linecache
import subprocess
import sys

import pytest

from happysim import Node, ProtocolError, World, bfs, check
from happysim.cluster.shipping import packed
from happysim.model.waiting.compiler import language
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


def imported(text, file, compiled_as):
    """Import `text` as the module in `file`, from bytecode that names the file `compiled_as`."""
    defined = {"__name__": "__main__", "__file__": str(file)}
    exec(compile(text, str(compiled_as), "exec"), defined)
    return defined["is_small"]


@pytest.mark.parametrize("original", ["edited.py", "gone.py"])
def test_a_copied_or_moved_file_is_checked_and_not_its_original(tmp_path, original):
    (tmp_path / "edited.py").write_text(MODEL.replace("host, 1)", "host, 0)"))
    (tmp_path / "copy.py").write_text(MODEL)
    assert check(imported(MODEL, tmp_path / "copy.py", tmp_path / original), by=bfs()).broken


def test_an_edit_that_keeps_the_lines_is_not_taken_for_the_imported_code(tmp_path):
    file = tmp_path / "model.py"
    file.write_text(MODEL.replace("+= doubled", "-= doubled"))
    with pytest.raises(ProtocolError, match=r"has changed since its import.*@typechecked"):
        imported(MODEL, file, file)


def test_future_annotations_are_not_evaluated():
    local = "def double(value: Missing): return 2 * value\n        self.count += double(step)"
    model = MODEL.replace("self.count += doubled(step)", local)
    verdict = check(cell(f"from __future__ import annotations\n{model}"), by=bfs())
    assert verdict.broken
    assert "NameError" not in str(verdict)


@pytest.mark.skipif(sys.version_info < (3, 15), reason="this syntax is new in Python 3.15")
@pytest.mark.parametrize(
    "form", ["[*ITEMS for x in 'ab']", "{*ITEMS for x in 'ab'}", "{**ITEMS for x in 'ab'}"]
)
def test_a_comprehension_that_waits_may_unpack(form):
    items = form.replace("ITEMS", "{x: await host.sleep(1), x * 2: 0}")
    model = MODEL.replace("+= doubled(step)", f"= len({items})").replace("< 4", "in (0, 4)")
    assert check(cell(model), by=bfs()).holds


def test_syntax_that_the_compiler_does_not_know_is_rejected(monkeypatch):
    monkeypatch.setattr(language, "_KNOWN", language._KNOWN - {"AugAssign"})
    with pytest.raises(ProtocolError, match=r"line 13, .*\(AugAssign\); move it into a plain"):
        cell(MODEL)


@pytest.mark.parametrize("name", ["bump", "on_start"])
def test_a_method_that_is_replaced_in_place_is_not_run_in_its_old_form(name):
    class Sleeper(Node):
        async def bump(self, host):
            await host.sleep(1)

        async def on_start(self, host):
            await self.bump(host)

    async def bump(self, host):
        await host.sleep(2)

    if name == "bump":
        Sleeper.bump.__code__ = bump.__code__
    else:
        Sleeper.on_start = bump
    with pytest.raises(ProtocolError, match=r"%autoreload; call importlib\.reload"):
        World.of(Sleeper("n"))
