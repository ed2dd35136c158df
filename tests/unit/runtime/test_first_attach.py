"""Which containers wait with their output for a client."""

import pytest

from kubette.cri import api_pb2
from kubette.runtime.streams import first_attach

OF_KUBECTL_RUN = {"stdin": True, "stdin_once": True}


def test_a_stand_in_waits_for_kubectl_run_and_a_real_image_does_not():
    config = api_pb2.ContainerConfig(**OF_KUBECTL_RUN)
    assert first_attach.compute_wait_s(config, is_stand_in=True) > 0
    assert first_attach.compute_wait_s(config, is_stand_in=False) == 0


@pytest.mark.parametrize("change", [{"stdin": False}, {"stdin_once": False}, {"metadata": {"attempt": 1}}])
def test_a_container_that_expects_no_client_does_not_wait(change):
    config = api_pb2.ContainerConfig(**OF_KUBECTL_RUN | change)
    assert first_attach.compute_wait_s(config, is_stand_in=True) == 0
