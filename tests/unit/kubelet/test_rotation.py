"""When a kubelet renews its certificate."""

from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from harness.tls.pki import Authority
from kubette.kubelet.serving.certificates import ClientCertificates
from kubette.stdx import cluster_time

BEGIN_OF_2030, YEAR_S = 1_893_456_000.0, 365 * 24 * 3600


class SeenEnough(Exception):
    pass


async def test_a_certificate_is_replaced_when_most_of_its_life_is_over(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    authority, now = Authority(tmp_path, "ca"), [BEGIN_OF_2030]
    first, second = (Path(authority.issue("node", years=(year, year + 1)).cert).read_bytes() for year in (2030, 2031))
    config: Any = SimpleNamespace(cert_dir=str(tmp_path), client_key_algorithm="")
    clock: Any = SimpleNamespace(wall=lambda: now[0])
    certificates = ClientCertificates(config, clock)
    certificates.current.write_bytes(first)

    async def sleep(seconds: float) -> None:
        now[0] += seconds

    async def signed(client: Any) -> bytes:
        return second

    def renewed() -> None:
        raise SeenEnough

    monkeypatch.setattr(cluster_time, "sleep", sleep)
    monkeypatch.setattr(certificates, "_request", signed)
    with pytest.raises(SeenEnough):
        await certificates.rotate(config, renewed)
    assert 0.7 <= (now[0] - BEGIN_OF_2030) / YEAR_S <= 0.9
    assert certificates.current.read_bytes() == second
