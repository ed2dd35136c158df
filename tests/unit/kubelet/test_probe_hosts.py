"""The API takes any text as the host of a probe or a hook. One that is no name fails them, and not the kubelet."""

import pytest

from kubette.kubelet.containers import lifecycle_hooks
from kubette.kubelet.decisions.probe_state import Result
from kubette.kubelet.probes import handlers

pytestmark = pytest.mark.parametrize("host", ["a..b", "a" * 64, "a\0b", "[::1]"])


async def test_a_malformed_host_fails_a_probe(host: str) -> None:
    assert await handlers.tcp(host, 1, 1) == handlers.Outcome(Result.FAILURE, f"dial tcp: lookup {host}: no such host")


async def test_a_malformed_host_fails_a_hook(host: str) -> None:
    pod = {"metadata": {"name": "web", "namespace": "shop", "uid": "1"}}
    handler = {"httpGet": {"host": host, "port": 1}}
    with pytest.raises(lifecycle_hooks.HookError, match="no such host"):
        await lifecycle_hooks.run(None, "", pod, {"name": "main"}, handler, "127.0.0.1")
