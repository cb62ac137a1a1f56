"""Browser pages: a saved run, a history, and the interactive state explorer.

The Python modules produce data, and the HTML, CSS and JavaScript files beside them draw it.
"""
