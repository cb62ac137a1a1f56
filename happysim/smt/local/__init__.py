"""The local state graph of each process, and the evaluation of properties on local states."""
