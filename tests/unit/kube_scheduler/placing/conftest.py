"""The tests of this directory run a control plane in their own process."""

import pytest

from harness.kube_api import control_plane_in_process


@pytest.fixture
def plane(tmp_path):
    with control_plane_in_process.running(tmp_path) as made:
        yield made
