"""What the next runtime finds when one is killed while it creates a sandbox."""

from types import SimpleNamespace

import pytest

from kubette.cri import api_pb2
from kubette.runtime.config import Settings
from kubette.runtime.pods.sandboxes import Sandboxes
from kubette.stdx.clock import SYSTEM_CLOCK


class Killed(BaseException):
    pass


def die(*_):
    raise Killed


async def test_a_network_namespace_is_recorded_before_it_exists(tmp_path):
    settings = Settings(root=tmp_path / "root", state=tmp_path / "state")
    network = SimpleNamespace(namespace_path=lambda _: "/run/netns/cni-1", make_namespace=die)
    init = SimpleNamespace(end=die)  # A killed runtime takes nothing back.
    config = api_pb2.PodSandboxConfig(metadata={"name": "web", "uid": "1", "namespace": "default"})
    with pytest.raises(Killed):
        await Sandboxes(settings, network, init, SYSTEM_CLOCK).run(config, "")

    (found,) = Sandboxes(settings, network, init, SYSTEM_CLOCK).store
    assert found.status.network_namespace == "/run/netns/cni-1"
