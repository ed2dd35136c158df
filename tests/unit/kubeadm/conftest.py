"""kubeadm asks for the address that leads out; a laptop that is offline has none,
nor have tests that run side by side.
"""

from collections.abc import Iterator

import pytest

from kubette.component_base import logs
from kubette.kubeadm.host import local_address


@pytest.fixture(scope="module", autouse=True)
def default_route() -> Iterator[None]:
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(local_address, "default", lambda *_: "192.0.2.10")
        yield


@pytest.fixture(autouse=True)
def own_verbosity() -> Iterator[None]:
    """`-v` of one test's command line is not the next one's."""
    yield
    logs.set_verbosity(0)
