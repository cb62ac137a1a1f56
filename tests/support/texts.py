"""The characters of generated texts."""

from hypothesis import strategies as st

# The same as the default of `st.text`, which takes seconds to compute in a new checkout.
CHARACTERS = st.characters(exclude_categories=["Cs"])
