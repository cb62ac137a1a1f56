"""Properties that use `assert`: recognizing a failed assertion, and explaining it."""
