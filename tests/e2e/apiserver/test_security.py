"""Who may do what: anonymous users, RBAC, service accounts, nodes; and etcd, which wants a certificate."""

import json
import ssl
import urllib.error
import urllib.request

import pytest

from harness.clusters import real_etcdctl
from harness.clusters.cluster import Cluster
from harness.kube_api import api
from harness.processes.eventually import eventually
from harness.processes.kubectl import Kubectl

KUBELET_KUBECONFIG = {"kubeadm": "/etc/kubernetes/kubelet.conf", "systemd": "/var/lib/kubelet/kubeconfig"}
ETCD_AUTHORITY = {"kubeadm": "/etc/kubernetes/pki/etcd/ca.crt", "systemd": "/etc/etcd/ca.crt"}
# What the API server shows to kubelets, .crt and .key.
KUBELET_CLIENT = {
    "kubeadm": "/etc/kubernetes/pki/apiserver-kubelet-client",
    "systemd": "/var/lib/kubernetes/kube-api-server",
}


def answer(cluster: Cluster, path: str, token: str = "") -> tuple[int, str]:
    """What the API server says to somebody without a client certificate."""
    request = urllib.request.Request(f"https://127.0.0.1:{cluster.api_port}{path}")
    if token:
        request.add_header("Authorization", f"Bearer {token}")
    context = ssl.create_default_context(cadata=api.authority(cluster.kubeconfig))
    try:
        with urllib.request.urlopen(request, timeout=10, context=context) as response:
            return response.status, response.read().decode()
    except urllib.error.HTTPError as error:
        with error:
            return error.code, error.read().decode()


def test_an_anonymous_user_sees_the_health_and_the_version_and_nothing_else(cluster: Cluster) -> None:
    assert answer(cluster, "/livez") == (200, "ok")
    assert json.loads(answer(cluster, "/version")[1])["gitVersion"] == "v1.38.0"
    code, body = answer(cluster, "/api/v1/pods")
    assert code == 403
    assert (
        json.loads(body)["message"]
        == 'pods is forbidden: User "system:anonymous" cannot list resource "pods" in API group "" at the cluster scope'
    )
    code, body = answer(cluster, "/api/v1/nodes", token="not-a-token")
    assert (code, json.loads(body)["reason"]) == (401, "Unauthorized")


def test_rbac_denies_in_upstreams_words_and_a_binding_allows(cluster: Cluster, kubectl: Kubectl) -> None:
    kubectl("create", "serviceaccount", "reader")
    user = f"system:serviceaccount:{kubectl.namespace}:reader"
    as_reader = (f"--as={user}",)
    text = f'User "{user}" cannot list resource "pods" in API group "" in the namespace "{kubectl.namespace}"'
    assert f"Error from server (Forbidden): pods is forbidden: {text}" in kubectl.refused("get", "pods", *as_reader)
    assert 'cannot create resource "deployments" in API group "apps"' in kubectl.refused(
        "create", "deployment", "x", "--image=nginx", *as_reader
    )
    assert kubectl.run("auth", "can-i", "list", "pods", *as_reader).stdout == "no\n"
    kubectl("create", "role", "reads", "--verb=get,list,watch", "--resource=pods")
    kubectl("create", "rolebinding", "reads", "--role=reads", f"--serviceaccount={kubectl.namespace}:reader")
    eventually(lambda: kubectl.run("auth", "can-i", "list", "pods", *as_reader).stdout, lambda said: said == "yes\n")
    kubectl("get", "pods", *as_reader)
    token = kubectl("create", "token", "reader").strip()
    assert answer(cluster, f"/api/v1/namespaces/{kubectl.namespace}/pods", token)[0] == 200
    code, body = answer(cluster, f"/api/v1/namespaces/{kubectl.namespace}/secrets", token)
    assert (code, json.loads(body)["reason"]) == (403, "Forbidden")


@pytest.mark.any_style
def test_nobody_binds_a_role_that_is_more_than_his_own(kubectl: Kubectl) -> None:
    kubectl("create", "serviceaccount", "climber")
    kubectl("create", "role", "binds", "--verb=create", "--resource=rolebindings.rbac.authorization.k8s.io")
    kubectl("create", "rolebinding", "binds", "--role=binds", f"--serviceaccount={kubectl.namespace}:climber")
    user = f"system:serviceaccount:{kubectl.namespace}:climber"
    eventually(
        lambda: kubectl.run("auth", "can-i", "create", "rolebindings", f"--as={user}").stdout,
        lambda said: said == "yes\n",
    )
    denied = kubectl.refused(
        "create",
        "rolebinding",
        "more",
        "--clusterrole=cluster-admin",
        f"--serviceaccount={kubectl.namespace}:climber",
        f"--as={user}",
    )
    assert "is attempting to grant RBAC permissions not currently held" in denied


def test_a_pod_speaks_to_the_api_server_as_its_service_account(kubectl: Kubectl) -> None:
    kubectl("run", "inside", "--image=busybox", "--", "sleep", "1000")
    kubectl.wait("condition=Ready", "pod/inside")
    folder = "/var/run/secrets/kubernetes.io/serviceaccount"
    ask = (
        f'curl -s --cacert {folder}/ca.crt -H "Authorization: Bearer $(cat {folder}/token)" '
        "https://kubernetes.default.svc"
    )
    # The pod may be there before its node knows the way to the cluster's DNS.
    eventually(lambda: kubectl.exec("inside", f"{ask}/livez"), lambda said: said == "ok")
    status = json.loads(kubectl.exec("inside", f"{ask}/api/v1/secrets"))
    assert (
        f'User "system:serviceaccount:{kubectl.namespace}:default" cannot list resource "secrets"' in status["message"]
    )


def test_a_node_changes_itself_and_no_other(style: str, cluster: Cluster) -> None:
    command = f"kubectl --kubeconfig={KUBELET_KUBECONFIG[style]} label node {{}} touched=yes"
    # kubectl reads the node before it changes it, and a kubelet may not even read another one.
    assert "cannot read 'node02', only its own Node object" in cluster.refused("node01", command.format("node02"))
    assert "labeled" in cluster.typed("node01", command.format("node01"))


def test_etcd_refuses_a_client_without_certificate(style: str, cluster: Cluster) -> None:
    etcdctl = real_etcdctl.copy(cluster, "controlplane")
    trusting = (
        f"ETCDCTL_API=3 {etcdctl} --endpoints=https://127.0.0.1:2379 --cacert={ETCD_AUTHORITY[style]} "
        "--command-timeout=3s --dial-timeout=3s"
    )
    of_another_authority = f"--cert={KUBELET_CLIENT[style]}.crt --key={KUBELET_CLIENT[style]}.key"
    for shown in ("", of_another_authority):
        assert "registry" not in cluster.refused("controlplane", f"{trusting} {shown} get / --prefix --keys-only")


def test_the_kubelet_refuses_strangers(style: str, cluster: Cluster) -> None:
    ask = "curl -sk {} -o /dev/null -w '%{{http_code}}' https://192.168.56.12:10250/pods"
    assert cluster.typed("controlplane", ask.format("")) == "401"
    certificate = f"--cert {KUBELET_CLIENT[style]}.crt --key {KUBELET_CLIENT[style]}.key"
    assert cluster.typed("controlplane", ask.format(certificate)) == "200"
