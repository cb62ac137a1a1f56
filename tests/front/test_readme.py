"""The README shows what the program shows."""

from __future__ import annotations

from tests.test_docs import ROOT, blocks_of


def test_the_diagram_in_the_readme_is_that_of_its_example(project) -> None:
    blocks = {block.language: block.text for block in blocks_of(ROOT / "README.md")}
    project.write("replicas.py", blocks["python"])
    assert blocks["text"] in project.run("check", "replicas.py").out
