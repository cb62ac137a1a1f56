"""A second lowering of handlers that wait, in which a loop of retries has finitely many states.

It has every run of the real lowering, and some more. So a finished search of it is a proof, but a
failed check is only an *alarm*. Only `search/state_sets/retries/` uses it.

- `named_calls.py`: a call is named by its content, so that a retry has the number of its attempt.
- `crowds.py`: any number of identical runs of a callee are one message that repeats.
- `runs.py`: what makes two runs identical.
- `rules.py`: the options and the numberings that all nodes of one search share.
"""
