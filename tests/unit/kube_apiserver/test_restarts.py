"""What servers that come and go on one etcd do to the objects that they share."""

from pathlib import Path

import pytest

from harness.kube_api import api_in_process
from harness.kube_api.memory_etcd import MemoryEtcd
from harness.tls import pki

pytestmark = pytest.mark.slow

CORE = "/api/v1/namespaces/default"
RANGE = "/apis/networking.k8s.io/v1/servicecidrs/kubernetes"
BATCH = "/apis/apiregistration.k8s.io/v1/apiservices/v1.batch"
AUTHENTICATION = "/api/v1/namespaces/kube-system/configmaps/extension-apiserver-authentication"
WITHOUT_ROLES = "--authorization-mode=AlwaysAllow"


async def addresses(api):
    endpoints = (await api("GET", f"{CORE}/endpoints/kubernetes")).body
    found = [one["ip"] for one in endpoints["subsets"][0]["addresses"]]
    in_slice = (await api("GET", "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices/kubernetes")).body
    assert [one["addresses"][0] for one in in_slice["endpoints"]] == found
    return found


async def test_a_server_adds_its_address_and_settings_and_withdraws_the_address(tmp_path):
    etcd = MemoryEtcd()
    authority = pki.Authority(tmp_path, "clients")
    flags = [
        WITHOUT_ROLES,
        "--advertise-address=192.0.2.11",
        "--service-cluster-ip-range=10.96.0.0/16,fd00::/112",
        "--runtime-config=batch/v1=false",
        f"--client-ca-file={authority.cert}",
    ]
    async with api_in_process.running(tmp_path, [WITHOUT_ROLES], etcd) as first:
        assert (await first("GET", BATCH)).status == 200
        assert (await first("GET", "/version", Authorization="")).status == 401
        async with api_in_process.running(tmp_path, flags, etcd) as second:
            assert await addresses(first) == ["192.0.2.10", "192.0.2.11"]
        assert (await second("GET", "/readyz/shutdown")).status == 500
        assert await addresses(first) == ["192.0.2.10"]
        assert (await first("GET", RANGE)).body["spec"] == {"cidrs": ["10.96.0.0/16", "fd00::/112"]}
        assert (await first("GET", BATCH)).status == 404
        assert (await first("GET", AUTHENTICATION)).body["data"]["client-ca-file"] == Path(authority.cert).read_text()


async def test_another_range_in_the_flag_is_reported_and_not_stored(tmp_path):
    etcd = MemoryEtcd()
    stored = {"metadata": {"name": "kubernetes"}, "spec": {"cidrs": ["10.96.0.0/20"]}}
    async with api_in_process.serving(tmp_path, etcd=etcd) as api:
        await api("POST", RANGE.removesuffix("/kubernetes"), stored)
    flags = [WITHOUT_ROLES, "--kubernetes-service-node-port=30443", "--enable-priority-and-fairness=false"]
    async with api_in_process.running(tmp_path, flags, etcd) as api:
        assert (await api("GET", RANGE)).body["spec"] == stored["spec"]
        events = (await api("GET", f"{CORE}/events")).body["items"]
        assert [event["reason"] for event in events] == ["KubernetesDefaultServiceCIDRInconsistent"]
        service = (await api("GET", f"{CORE}/services/kubernetes")).body["spec"]
        assert (service["type"], service["ports"][0]["nodePort"]) == ("NodePort", 30443)
