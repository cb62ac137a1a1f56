"""Cached passes: under pytest, a search whose code has not changed is not repeated.

- `switch.py` decides whether a session uses the cache.
- `entries.py` keeps one file for each search in pytest's cache folder.
- `key_sharing.py` decides when a key can reuse the work of earlier ones.
- `json_values.py` and `stored_reports.py` convert results to JSON, and back.
- `searches.py` caches the searches of properties, and `replays.py` those near a passing trace.

The key is made by `search/search_key/`, and a cached sample's new runs by `runner/top_up.py`.
"""
