"""Parsers for history files: EDN, Jepsen logs, JSON, CSV and spreadsheets.

Each gives one `Record` per entry, with its line number. `detect` picks the parser.
"""
