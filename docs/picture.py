"""Draws the README's picture: `make picture`.

It checks the first protocol of the tutorial, and writes the counterexample as SVG to the file that
its argument names. The result is the same on every machine, so a test compares it with the
committed file.
"""

from __future__ import annotations

import linecache
import math
import re
import sys
from html import escape
from pathlib import Path
from types import ModuleType

from happysim import Broken, check, shrink
from happysim.model.choice import Kind
from happysim.search.verdict_run import run_of
from happysim.trace.render.captions import Caption, Look, captions
from happysim.trace.render.timed_facts import senders_of

TUTORIAL = Path(__file__).with_name("tutorial.md")

# Lengths are in pixels.
WIDTH = 890
MARGIN = 24
FIRST_ROW = 104
ROW_HEIGHT = 36
FIRST_COLUMN = 88
COLUMN_WIDTH = 76
EVENT_LEFT = 356
CHANGES_LEFT = 508
DOT_RADIUS = 5

STYLE = """
text { font: 14px ui-monospace, Menlo, Consolas, "DejaVu Sans Mono", monospace; fill: #1f2430 }
.title { font-size: 17px; font-weight: bold }
.node { font-weight: bold; text-anchor: middle }
.dim { font-size: 13px; fill: #5b6472 }
.lifeline { stroke: #c3c9d2; stroke-width: 1.5 }
.step { fill: #1f5fae; color: #1f5fae }
.violation { fill: #b3261e; color: #b3261e }
.violation text { fill: #b3261e; font-weight: bold }
.message { stroke: currentColor; stroke-width: 1.7 }
"""


def find_counterexample() -> Broken:
    """Run the tutorial's first listing, and return the counterexample that the command prints."""
    page = TUTORIAL.read_text(encoding="utf-8")
    source = re.findall(r"```python\n(.*?)```", page, re.DOTALL)[0]
    module = ModuleType("lease")
    sys.modules["lease"] = module  # Type hints are looked up there.
    # happysim reads the source of an `async def` handler.
    linecache.cache["lease.py"] = len(source), None, source.splitlines(keepends=True), "lease.py"
    exec(compile(source, "lease.py", "exec", dont_inherit=True), vars(module))
    verdict = check(module.writes_in_order)
    if not isinstance(verdict, Broken):
        raise SystemExit(f"the first listing of {TUTORIAL} must have a bug, but it is {verdict}")
    return shrink(verdict)


def draw(verdict: Broken) -> str:
    """Return `verdict` as a sequence diagram, with a column for each node."""
    run = run_of(verdict)
    names = [node.name for node in run.worlds[0].nodes()]
    columns = {name: FIRST_COLUMN + index * COLUMN_WIDTH for index, name in enumerate(names)}
    last_step = len(run.schedule)
    bottom = row(last_step) + ROW_HEIGHT // 2
    height = bottom + MARGIN

    size = f'width="{WIDTH}" height="{height}" viewBox="0 0 {WIDTH} {height}"'
    parts = [
        f'<svg xmlns="http://www.w3.org/2000/svg" {size}>',
        f"<style>{STYLE}</style>",
        f'<rect width="{WIDTH}" height="{height}" rx="10" fill="#f8f9fb"/>',
        text(MARGIN, 34, f"{verdict.of.name}: {verdict}", "title"),
    ]
    for name, x in columns.items():
        parts.append(text(x, FIRST_ROW - 28, name, "node"))
        parts.append(f'<path class="lifeline" d="M{x} {FIRST_ROW - 12}V{bottom}"/>')
    for caption, sent_at in zip(captions(run, names, Look()), senders_of(run), strict=True):
        style = "violation" if caption.number == last_step else "step"
        parts += [f'<g class="{style}">', *draw_step(caption, sent_at or 0, columns), "</g>"]
    parts.append("</svg>")
    return "\n".join(parts) + "\n"


def draw_step(caption: Caption, sent_at: int, columns: dict[str, int]) -> list[str]:
    """Return the shapes of one step. If it delivers a message, step `sent_at` has sent that."""
    choice = caption.choice
    x = columns[choice.node]
    y = row(caption.number)
    shapes = [text(MARGIN, y, str(caption.number), "dim"), text(EVENT_LEFT, y, caption.event)]
    if caption.notes:
        shapes.append(text(CHANGES_LEFT, y, ", ".join(caption.notes), "dim"))
    if choice.kind is Kind.DELIVER:
        shapes.append(f'<circle cx="{x}" cy="{y}" r="{DOT_RADIUS}"/>')
        shapes.append(arrow(columns[choice.source], row(sent_at), x, y))
    else:
        shapes.append(f'<path d="M{x} {y - 8}l8 8l-8 8l-8 -8z"/>')
    return shapes


def arrow(from_x: int, from_y: int, to_x: int, to_y: int) -> str:
    """Return an arrow whose tip touches the dot at (`to_x`, `to_y`)."""
    tip = round(math.hypot(to_x - from_x, to_y - from_y)) - DOT_RADIUS
    degrees = math.degrees(math.atan2(to_y - from_y, to_x - from_x))
    place = f"translate({from_x} {from_y}) rotate({degrees:.1f})"
    shaft = f'<path class="message" d="M0 0H{tip - 9}"/>'
    head = f'<path d="M{tip} 0l-11 -4.5v9z"/>'
    return f'<g transform="{place}">{shaft}{head}</g>'


def row(step: int) -> int:
    """Return the height at which the step with this number is drawn. 0 is the initial state."""
    return FIRST_ROW + step * ROW_HEIGHT


def text(x: int, y: int, words: str, style: str = "") -> str:
    """Return a line of text whose middle is at the height `y`."""
    return f'<text x="{x}" y="{y + 5}" class="{style}">{escape(words, quote=False)}</text>'


if __name__ == "__main__":
    (target,) = sys.argv[1:]
    Path(target).write_text(draw(find_counterexample()), encoding="utf-8")
