"""Errors about the workers of an executor."""

from happysim.errors import HappysimError


class ClusterError(HappysimError):
    """The workers of an `executor` cannot be reached at all, or run different code.

    Workers need the same versions of happysim and Python as the calling process, the libraries and
    data files that the scenario uses, and for `bfs` access to `disk` under the same path. Your own
    modules are sent with the job. The loss of workers is not an error: their tasks are run again.
    Nor is a Dask worker with other versions, if there are others: it is named and left out.
    """
