"""The user interfaces: the command line, the pytest plugin and the browser pages.

`cli` and `pytest_plugin` are the entry points, with their parts in `commands/` and `plugin/`.
`discovery/` finds properties, `reporting/` prints results, and `web/` builds pages. No other
package imports pytest, rich or argparse.
"""
