"""The README leads to every page of the manual. `tests/test_docs.py` runs its examples."""

from __future__ import annotations

import re

from tests.test_docs import ROOT


def test_the_table_of_pages_lists_every_page() -> None:
    _, table = (ROOT / "README.md").read_text(encoding="utf-8").split("## Documentation")
    pages = {path.relative_to(ROOT).as_posix() for path in (ROOT / "docs").rglob("*.md")}
    assert {page for page in pages if f"({page})" not in table} == {"docs/index.md"}


def test_the_table_groups_the_pages_as_the_front_page_does() -> None:
    _, table = (ROOT / "README.md").read_text(encoding="utf-8").split("## Documentation")
    rows = re.findall(r"^\| (\w+) \| (\[.*)", table, re.MULTILINE)
    listed = {topic: re.findall(r"\(docs/([\w-]+)\.md", links) for topic, links in rows}
    front = (ROOT / "docs" / "index.md").read_text(encoding="utf-8")
    trees = re.findall(r":caption: (.*?)\n(.*?)```", front, re.DOTALL)
    assert listed == {topic: re.findall(r"^[\w-]+$", names, re.MULTILINE) for topic, names in trees}
