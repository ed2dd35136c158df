"""The API takes any text as the host of a probe. One that is no name fails the probe, and not the kubelet."""

import pytest

from kubette.kubelet.decisions.probe_state import Result
from kubette.kubelet.probes import handlers


@pytest.mark.parametrize("host", ["a..b", "a" * 64, "a\0b", "[::1]"])
async def test_a_malformed_host_fails_a_probe(host: str) -> None:
    assert await handlers.tcp(host, 1, 1) == handlers.Outcome(Result.FAILURE, f"dial tcp: lookup {host}: no such host")
