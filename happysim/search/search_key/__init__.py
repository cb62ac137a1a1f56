"""The key of a cached pass: a digest of everything that a search can reach, by value.

Call `key_of` just before the search, with the test's fixtures and patches in place, and store the
pass under that key, unless the search has read outside data (`sandbox/outside_reads.py`). The key
reads `scenario.worlds`, so pass the scenario that will be searched.

A key that is too wide only costs time, but one that is too narrow gives a wrong verdict. So it also
has whole files, and code whose reads could not be observed has no key.

- `key.py`: the roots of the key, and its saved form.
- `value_walk.py`: digests of values. `object_state.py` has the rules for particular classes.
- `code_walk.py`: follows functions, classes and modules.
- `computed_names.py`: the reads of modules that the walk cannot follow.
- `installed.py`: the code that is keyed by its files and its patches.
- `code_files.py`: the files of the user's code and of extensions.
- `outside_data.py`: the reads that cannot be observed.
"""

from happysim.search.search_key.key import SearchKey, key_of
from happysim.search.search_key.outside_data import CannotKey

__all__ = ["CannotKey", "SearchKey", "key_of"]
