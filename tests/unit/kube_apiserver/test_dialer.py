"""How long the API server waits for a kubelet, a pod or a Service that does not accept its connection."""

import asyncio

import pytest

from kubette.kube_apiserver.proxying.kubelet_location import Location
from kubette.kube_apiserver.proxying.node_proxy import Dialer, DialError
from kubette.program_options.kube_apiserver import options


@pytest.mark.looptime
@pytest.mark.parametrize(
    ("flags", "is_kubelet", "waited_s"), [([], True, 30), ([], False, 30), (["--kubelet-timeout=2s"], True, 2)]
)
async def test_a_silent_backend_gets_upstreams_time_unless_the_flag_is_set(monkeypatch, flags, is_kubelet, waited_s):
    loop = asyncio.get_running_loop()
    monkeypatch.setattr(asyncio, "open_connection", lambda *_, **__: loop.create_future())
    dialer = Dialer(options.flag_set().parse(flags))
    began = loop.time()
    with pytest.raises(DialError, match="dial tcp node01:10250: i/o timeout"):
        await dialer.open(Location("http", "node01", 10250, "/"), is_kubelet)
    assert loop.time() - began == pytest.approx(waited_s)
