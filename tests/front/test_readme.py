"""The README and the manual's front page. `tests/test_docs.py` runs their examples."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from tests.test_docs import ROOT, links_of, python

DOCS = ROOT / "docs"


def test_the_readme_links_to_few_pages() -> None:
    pages = {link.partition("#")[0] for link in links_of(ROOT / "README.md")}
    assert "docs/index.md" in pages
    assert len(pages) <= 14, "list a new page in docs/index.md instead"


@pytest.mark.slow
def test_the_picture_shows_the_counterexample_that_the_tutorial_gives_today(tmp_path: Path) -> None:
    code, output = python(tmp_path, [str(DOCS / "picture.py"), "drawn.svg"])
    assert code == 0, output
    drawn = (tmp_path / "drawn.svg").read_text(encoding="utf-8")
    assert "the store took [2, 1]" in drawn
    committed = (DOCS / "images" / "counterexample.svg").read_text(encoding="utf-8")
    assert drawn == committed, "run `make picture`, and look at the result"


def test_the_front_page_lists_every_page_in_the_order_of_the_sidebar() -> None:
    front = (DOCS / "index.md").read_text(encoding="utf-8")
    # GitHub shows the lists of links. Sphinx builds its sidebar from the toctrees.
    listed = re.findall(r"^- \[.*?\]\((.*?)\.md\)", front, re.MULTILINE)
    in_toctrees = re.findall(r"^[\w/-]+$", front.partition("{toctree}")[2], re.MULTILINE)
    assert listed == [name for name in in_toctrees if not name.startswith("reference/")]
    pages = {path.relative_to(DOCS).with_suffix("").as_posix() for path in DOCS.rglob("*.md")}
    assert set(listed) == pages - {"index"}
