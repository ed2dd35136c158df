"""The tests of this directory run a whole kubelet in their own process."""

import pytest

from harness.nodes import kubelet_in_process
from kubette.component_base import version


@pytest.fixture
def bare():
    """A node on which the test starts the kubelet itself."""
    with kubelet_in_process.node_without_kubelet() as node:
        yield node


@pytest.fixture
def node(bare):
    bare.start()
    return bare


@pytest.fixture
def release_1_37(monkeypatch):
    """Makes kubelets behave as 1.37. `usefixtures` sets it up before `node`."""
    monkeypatch.setenv(version.VARIABLE, "v1.37.4")
