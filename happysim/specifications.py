"""For abstract models in the style of TLA+: refinement, and dicts without an order."""

from happysim.content.unordered_dict import UnorderedDict
from happysim.spec.refinement import refines

__all__ = ["UnorderedDict", "refines"]
