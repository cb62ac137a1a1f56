"""Tools for abstract models in the style of TLA+: refinement checks and unordered dicts."""

from happysim.content.unordered_dict import UnorderedDict
from happysim.spec.refinement import refines

__all__ = ["UnorderedDict", "refines"]
