"""A real PostgreSQL server as a process of a world.

Each entry imports only those before it:

- `values`, `captions`: results as Python values, and requests and replies as text.
- `sql_text`, `fidelity`: the traits that a statement's text reveals, such as a use of the clock.
- `backend`: one server process, which runs only while it is asked to.
- `bootstrap`: the functions that replace nondeterministic ones.
- `cluster`: the postmaster and its files.
- `catalog`: the schema, and how the rows are saved and loaded.
- `session`: one connection's state and timeouts.
- `database`: runs inputs, and keeps track of the sessions that wait.
- `snapshots`: the identity of a state.
- `engine`: the `Engine` interface, and going back to a snapshot.
- `setup_script`: a setup that is given as SQL.

The drivers' side is `libraries/postgres/`.
"""
