"""The README shows what the program shows."""

from __future__ import annotations

from tests.test_docs import ROOT, blocks_of


def test_the_diagram_in_the_readme_is_that_of_its_example(project) -> None:
    blocks = {each.comment or each.language: each.text for each in blocks_of(ROOT / "README.md")}
    project.write("replicas.py", blocks["file: replicas.py"])
    assert blocks["text"] in project.run("check", "replicas.py").out


def test_the_table_of_pages_lists_every_page() -> None:
    _, table = (ROOT / "README.md").read_text(encoding="utf-8").split("## Documentation")
    pages = {path.relative_to(ROOT).as_posix() for path in (ROOT / "docs").rglob("*.md")}
    assert {page for page in pages if f"({page})" not in table} == {"docs/index.md"}
