"""A guided run may try a notice of an earlier connection, whose number is in use again."""

import pytest

from happysim.model.tcp.connections import Endpoint
from happysim.model.tcp.notices import CLOSE_NOTICE, HALF_OPEN_NOTICE, RESET_NOTICE


@pytest.mark.parametrize("notice", [CLOSE_NOTICE, HALF_OPEN_NOTICE, RESET_NOTICE])
def test_a_notice_does_not_end_a_connection_that_is_open(notice):
    endpoint = Endpoint("a", None, numbered=())
    number = endpoint.send("b")
    endpoint.receive("b", notice, number)
    assert endpoint.send("b") == number
