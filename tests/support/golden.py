"""Compares a text with its file in `tests/trace/render/golden`, which `GOLDEN=write` rewrites."""

from __future__ import annotations

import os
import re
from pathlib import Path

GOLDEN = Path(__file__).parent.parent / "trace" / "render" / "golden"


def assert_golden(name: str, text: str) -> None:
    """Assert that `text` is that of the golden file `name`, apart from line numbers."""
    # The line at which a handler raises changes with every edit of its file.
    seen = re.sub(r"line \d+", "line ...", text) + "\n"
    file = GOLDEN / f"{name}.txt"
    if os.environ.get("GOLDEN") == "write":
        file.write_text(seen, encoding="utf-8")
    assert seen == file.read_text(encoding="utf-8")
