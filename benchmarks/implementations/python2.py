"""A proposal id that is greater than None, as in Python 2, for which two libraries were written."""

from collections import namedtuple


class ProposalID(namedtuple("ProposalID", "number uid")):
    def __gt__(self, other):
        return other is None or tuple(self) > tuple(other)

    def __ge__(self, other):
        return self == other or self > other

    def __lt__(self, other):
        return not self >= other

    def __le__(self, other):
        return not self > other
