"""Parsers for history files: EDN, Jepsen logs, JSON, CSV and spreadsheets.

Each gives a `Table` with a row for each entry. `source` loads the text; `detect` picks the parser.
"""
