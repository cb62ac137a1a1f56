"""Sphinx settings for the manual: `make docs`."""

import sys
from pathlib import Path

import happysim

sys.path.insert(0, str(Path(__file__).parent))

project = "happysim"
release = happysim.__version__

extensions = ["myst_parser", "sphinx.ext.autodoc", "sphinx.ext.napoleon", "reference_pages"]
myst_heading_anchors = 3
default_role = "literal"  # docstrings put code in single backticks
# An annotation such as `Role` names a class of several protocols. It is then not linked.
suppress_warnings = ["ref.python"]
smartquotes = False  # it would turn --flag into a dash

autodoc_member_order = "bysource"
autodoc_inherit_docstrings = False
napoleon_use_ivar = True
python_maximum_signature_line_length = 90
toc_object_entries_show_parents = "hide"

html_theme = "furo"
html_title = f"happysim {release}"
html_static_path = ["diagrams.css"]
html_css_files = ["diagrams.css"]
html_show_copyright = False
html_copy_source = False
