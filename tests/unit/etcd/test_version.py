"""As which release members work together."""

import pytest

from kubette.etcd import version


@pytest.mark.parametrize(
    ("current", "servers", "decided"),
    [
        ("", ["3.6.5"], "3.6.0"),
        ("", ["3.6.5", "3.4.23", "3.6.5"], "3.4.0"),
        ("", ["3.6.5", "", "3.6.5"], "3.0.0"),  # until the third is heard of
        ("3.0.0", ["3.6.5", "3.10.1", "3.6.5"], "3.6.0"),
        ("3.4.0", ["3.6.5", "", "3.6.5"], "3.4.0"),  # the silent one may be the reason
        ("3.4.0", ["3.6.5", "3.6.5", "3.6.5"], "3.6.0"),
        ("3.6.0", ["3.6.5", "", "3.4.23"], "3.4.0"),
    ],
)
def test_the_oldest_member_decides(current: str, servers: list[str], decided: str) -> None:
    assert version.decide(current, servers) == decided


@pytest.mark.parametrize(
    ("server", "min_cluster", "fits"),
    [
        ("3.4.23", "3.0.0", True),
        ("2.3.8", "2.3.0", False),
        ("3.8.0", "3.7.0", False),
        ("3.7.0-alpha", "3.0.0", True),
        ("3.x.0", "3.0.0", False),
    ],
)
def test_who_can_be_in_one_cluster_with_us(server: str, min_cluster: str, fits: bool) -> None:
    assert version.is_compatible(server, min_cluster, "3.6.5") is fits
