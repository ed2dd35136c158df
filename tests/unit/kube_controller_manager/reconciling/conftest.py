"""The tests of this directory run a control plane in their own process."""

import pytest

from harness.kube_api import control_plane


@pytest.fixture
def plane(tmp_path):
    with control_plane.running(tmp_path) as made:
        yield made
