"""The host's kubeconfig follows a new CA, and a working one is never replaced by a broken one."""

import dataclasses
import datetime

import pytest
import yaml

from kubette.cluster.access import admin_kubeconfig
from kubette.cluster.errors import CommandError
from kubette.kubeadm.certificates import kubeconfigs, pki
from kubette.machines import layout, spec

NOW = datetime.datetime.now(datetime.UTC)
MANIFEST = "- --tls-cert-file=/etc/kubernetes/pki/apiserver.crt\n- --client-ca-file=/etc/kubernetes/pki/ca.crt\n"


class ControlPlane:
    def __init__(self, directory):
        self.cluster_dir = layout.Layout(directory)
        self.cluster_dir.save(dataclasses.replace(spec.plan("own", 1, 0, "v1.36.2"), joined=("controlplane",)))
        self.write("manifests/kube-apiserver.yaml", MANIFEST.encode())

    def write(self, path, content):
        file = self.cluster_dir.machine_root("controlplane") / "etc/kubernetes" / path
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_bytes(content)

    def serve(self, authority, *names):
        self.write("pki/ca.crt", pki.pem(authority.certificate))
        self.write("pki/apiserver.crt", issue(authority, *names)[0])

    def administer(self, authority):
        ca = pki.pem(authority.certificate)
        config = kubeconfigs.with_certificate("https://10.0.0.1:6443", "kubernetes", "admin", ca, *issue(authority))
        self.write("admin.conf", yaml.safe_dump(config).encode())
        return config["users"][0]["user"]

    def on_host(self):
        return yaml.safe_load(admin_kubeconfig.of_cluster(self.cluster_dir, self.cluster_dir.load()).read_text())


def new_key():
    return pki.new_key("ECDSA-P256")


def new_authority():
    return pki.new_authority("kubernetes", new_key(), NOW)


def issue(authority, *names):
    key = new_key()
    leaf = pki.Leaf("leaf", "ca", "admin", (), client=True, server=True, sans=names)
    return pki.pem(pki.sign(leaf, key, authority, NOW)), pki.key_pem(key)


@pytest.fixture
def authority():
    return new_authority()


@pytest.fixture
def plane(tmp_path, authority):
    made = ControlPlane(tmp_path)
    made.serve(authority, "kubernetes", "127.0.0.1")
    made.administer(authority)
    made.on_host()
    return made


def test_a_new_ca_replaces_the_credentials_and_keeps_the_namespace(plane):
    config = plane.on_host()
    config["contexts"][0]["context"]["namespace"] = "mine"
    plane.cluster_dir.kubeconfig.write_text(yaml.safe_dump(config))
    authority = new_authority()
    plane.serve(authority, "kubernetes", "127.0.0.1")
    user = plane.administer(authority)
    config = plane.on_host()
    assert config["users"][0]["user"] == user
    assert config["contexts"][0]["context"]["namespace"] == "mine"


def test_a_certificate_without_the_loopback_address_is_verified_by_name(plane, authority):
    assert "tls-server-name" not in plane.on_host()["clusters"][0]["cluster"]
    plane.serve(authority, "kubernetes")
    assert plane.on_host()["clusters"][0]["cluster"]["tls-server-name"] == "kubernetes"


@pytest.mark.parametrize("content", [None, b"", b"a: b: c", b"[]", b"clusters: []\nusers: 3", b"\xff\xfe\x00"])
def test_a_damaged_admin_conf_replaces_nothing_even_at_a_boot(plane, content):
    before = plane.on_host()
    if content is None:
        plane.administer(new_authority())
    else:
        plane.write("admin.conf", content)
    assert plane.on_host() == before
    admin_kubeconfig.write(plane.cluster_dir, plane.cluster_dir.load())
    assert plane.on_host() == before


def test_a_cluster_without_any_kubeconfig_says_so(tmp_path):
    with pytest.raises(CommandError, match=r"no control plane has a usable /etc/kubernetes/admin\.conf"):
        ControlPlane(tmp_path).on_host()
