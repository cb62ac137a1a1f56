"""The history of the clients' operations, as a part of a world."""
