"""Which address families a Service gets, in clusters with one family and with both."""

import pytest

from kubette.kube_apiserver.allocators import families

V4 = ["IPv4"]
V6 = ["IPv6"]
DUAL = ["IPv4", "IPv6"]
PREFER = {"ipFamilyPolicy": "PreferDualStack"}
REQUIRE = {"ipFamilyPolicy": "RequireDualStack"}
TWO = {"clusterIP": "10.0.0.9", "clusterIPs": ["10.0.0.9", "fd00::9"], "ipFamilies": DUAL}


@pytest.mark.parametrize(
    ("cluster", "spec", "expected"),
    [
        (V6, {}, V6),
        (DUAL, {}, V4),
        (V4, PREFER, V4),
        (DUAL, {**PREFER, "ipFamilies": V6}, ["IPv6", "IPv4"]),
        (DUAL, {"clusterIP": "fd00::9", "clusterIPs": ["fd00::9"]}, V6),
        (V4, {"clusterIP": "None", "clusterIPs": ["None"]}, DUAL),
        (V4, {"clusterIP": "None", "clusterIPs": ["None"], "selector": {"app": "web"}}, V4),
    ],
)
def test_a_new_service_gets_its_families(cluster, spec, expected):
    service = {"spec": dict(spec)}
    assert families.settle(service, None, cluster) == []
    assert service["spec"]["ipFamilies"] == expected


@pytest.mark.parametrize(
    ("cluster", "spec", "before", "cause"),
    [
        (V4, REQUIRE, None, "this cluster is not configured for dual-stack services"),
        (V4, {"ipFamilies": V6}, None, "not configured on this cluster"),
        (DUAL, {"ipFamilies": DUAL}, None, "when multiple IP families are specified"),
        (DUAL, {**TWO, **REQUIRE, "ipFamilies": V6}, None, "expected an IPv6 value"),
        (DUAL, {**TWO, "ipFamilies": V4}, {**TWO, **REQUIRE}, "must be 'SingleStack' to release"),
    ],
)
def test_a_wish_that_cannot_be_met_is_refused(cluster, spec, before, cause):
    (error,) = families.settle({"spec": dict(spec)}, before and {"spec": before}, cluster)
    assert cause in str(error)


def test_a_service_that_only_prefers_both_families_stays_as_it_is_when_the_cluster_gains_one():
    spec = {**PREFER, "clusterIP": "10.0.0.9", "clusterIPs": ["10.0.0.9"], "ipFamilies": V4}
    service = {"spec": dict(spec)}
    assert families.settle(service, {"spec": spec}, DUAL) == []
    assert service["spec"] == spec
