"""pydantic and the packages below it. Its compiled validators never change."""

from __future__ import annotations

from happysim.programs.heap.fingerprint_rules import constant
from happysim.programs.library import Library

DECLARED = [
    Library("pydantic", is_framework=True, may_hold_generators=False),
    Library(
        "pydantic_core",
        is_tool=True,
        fingerprint_rules={
            "pydantic_core._pydantic_core.SchemaValidator": constant,
            "pydantic_core._pydantic_core.SchemaSerializer": constant,
        },
    ),
    Library("annotated_types", is_tool=True),
]
