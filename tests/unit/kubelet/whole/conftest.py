"""The tests of this directory run a whole kubelet in their own process."""

import pytest

from harness.nodes import kubelet_in_process


@pytest.fixture
def bare():
    """A node on which the test starts the kubelet itself."""
    with kubelet_in_process.node_without_kubelet() as node:
        yield node


@pytest.fixture
def node(bare):
    bare.start()
    return bare
