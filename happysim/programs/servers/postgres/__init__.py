"""A real PostgreSQL server as a process of a world.

Each entry imports only those before it:

- `values`, `captions`: results as Python values, and requests and replies as text.
- `sql_text`: what the words of a statement reveal, such as a use of the clock.
- `backend`: one server process, which runs only while it is asked to.
- `cluster`: the postmaster, its files, and the functions that replace nondeterministic ones.
- `catalog`: the schema, and how the rows are saved and loaded.
- `session`: one connection's state and timeouts.
- `database`: runs inputs, and keeps track of the sessions that wait.
- `snapshots`: the identity of a state.
- `engine`: the `Engine` interface, and going back to a snapshot.
- `script`: a setup that is given as SQL.

The drivers' side is `libraries/postgres/`.
"""
