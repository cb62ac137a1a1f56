"""Published job queues, each with the `store`, `submit` and `work` of the manual's recipe."""
