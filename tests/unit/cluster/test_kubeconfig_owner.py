"""Only a cluster's own entries in a kubeconfig are replaced or removed."""

import base64
import datetime
import shutil
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec

from kubette.cli import down
from kubette.cluster import config
from kubette.cluster.access import kubeconfig_file
from kubette.cluster.errors import CommandError
from kubette.cluster.operations.session import NoClusterError
from kubette.kubeadm.certificates import pki
from kubette.machines import layout
from kubette.machines.host import ownership


@pytest.fixture
def path(tmp_path, monkeypatch) -> Path:
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("KUBETTE_HOME", str(tmp_path / "home"))
    monkeypatch.setenv("KUBECONFIG", f"{tmp_path}/config:{tmp_path}/second")
    monkeypatch.setattr(kubeconfig_file, "LOCK_PAUSE_S", 0)
    return tmp_path / "config"


def encoded(certificate: x509.Certificate) -> str:
    return base64.b64encode(certificate.public_bytes(serialization.Encoding.PEM)).decode()


def entries() -> dict:
    now = datetime.datetime.now(datetime.UTC)
    key = ec.generate_private_key(ec.SECP256R1())
    authority = pki.new_authority("kubernetes", key, now)
    admin = pki.sign(pki.Leaf("admin", "ca", "admin", ("system:masters",), client=True), key, authority, now)
    cluster = {"certificate-authority-data": encoded(authority.certificate)}
    user = {"client-certificate-data": encoded(admin), "client-key-data": "Sw=="}
    return kubeconfig_file.for_host({"clusters": [{"cluster": cluster}], "users": [{"user": user}]}, "dev", 6443)


def create(path: Path, write=kubeconfig_file.add) -> layout.Layout:
    cluster_dir = layout.of("a")
    ownership.claim(cluster_dir.root)
    cluster_dir.save(config.plan(config.ClusterConfig(name="a", context="dev")))
    kubeconfig_file.write(cluster_dir.kubeconfig, entries())
    write(path, kubeconfig_file.read(cluster_dir.kubeconfig))
    return cluster_dir


def remaining(path: Path) -> list[str]:
    return [section for section in kubeconfig_file.SECTIONS if kubeconfig_file.read(path)[section]]


with_and_without_mark = pytest.mark.parametrize("write", [kubeconfig_file.add, kubeconfig_file.write])


@pytest.mark.parametrize("file", ["config", "second"])
@pytest.mark.parametrize(("kind", "key"), [("cluster", "server"), ("user", "token"), ("context", "cluster")])
def test_a_foreign_entry_blocks_the_name_and_stays(path, file, kind, key):
    foreign = {f"{kind}s": [{"name": "dev", kind: {key: "https://127.0.0.1:6443"}}]}
    kubeconfig_file.write(path.with_name(file), foreign)
    with pytest.raises(CommandError, match=f"{file}: the file has a {kind}"):
        kubeconfig_file.check_free(path, layout.of("a"), "dev")
    with pytest.raises(CommandError, match=f"has a {kind}"):
        create(path)
    kubeconfig_file.remove_cluster(path.with_name(file), layout.of("a"))
    assert kubeconfig_file.read(path.with_name(file)) == foreign


@with_and_without_mark
def test_a_cluster_holds_its_name_until_it_is_deleted(path, write):
    first = create(path, write)
    elsewhere = layout.Layout(path.parent / "other-home/a")
    kubeconfig_file.check_free(path, first, "dev")
    kubeconfig_file.remove_cluster(path, elsewhere)
    with pytest.raises(CommandError, match=str(first.root)):
        kubeconfig_file.check_free(path, elsewhere, "dev")
    shutil.rmtree(layout.home())
    kubeconfig_file.check_free(path, elsewhere, "dev")
    kubeconfig_file.remove_cluster(path, create(path))
    assert remaining(path) == []


def test_an_entry_of_the_real_kind_is_not_taken_for_a_stale_one(path, monkeypatch):
    monkeypatch.setattr(x509, "random_serial_number", lambda: 2**63 - 1)
    kubeconfig_file.write(path, entries())
    with pytest.raises(CommandError):
        kubeconfig_file.check_free(path, layout.of("a"), "dev")


@with_and_without_mark
def test_credentials_that_the_user_put_under_our_name_stay(path, write):
    cluster_dir = create(path, write)
    edited = kubeconfig_file.read(path)
    edited["users"][0]["user"]["token"] = "only-copy"
    kubeconfig_file.write(path, edited)
    with pytest.raises(CommandError, match="has a user"):
        kubeconfig_file.check_free(path, cluster_dir, "dev")
    for _ in range(2):
        kubeconfig_file.remove_cluster(path, cluster_dir)
        assert remaining(path) == ["users"]


def test_the_entries_of_a_damaged_cluster_are_removed(path):
    cluster_dir = create(path)
    cluster_dir.kubeconfig.write_text("{")
    cluster_dir.cluster_file.unlink()
    kubeconfig_file.remove_cluster(path, cluster_dir)
    assert remaining(path) == []


def test_only_the_lock_of_a_dead_kubette_is_taken_over(path):
    lock = path.with_name("config.lock")
    with kubeconfig_file.locked(path), pytest.raises(CommandError, match="lock exists"):
        create(path)
    lock.touch(mode=0)
    with pytest.raises(CommandError, match="lock exists"):
        create(path)
    lock.chmod(0o600)
    create(path)
    assert not lock.exists()


def test_a_repeated_purge_removes_the_entries_that_the_first_could_not(path, monkeypatch):
    monkeypatch.setattr(kubeconfig_file, "LOCK_ATTEMPTS", 1)
    monkeypatch.setenv("KUBECONFIG", str(path))
    cluster_dir = create(path)
    purge = down.flags().parse(["--purge", f"--name={cluster_dir.root.name}"])
    lock = path.with_name(path.name + ".lock")
    lock.touch(mode=0)
    with pytest.raises(CommandError, match="then repeat this command"):
        down.run(purge)
    assert not cluster_dir.root.exists()
    assert remaining(path)

    lock.unlink()
    assert down.run(purge) == 0
    assert not remaining(path)
    with pytest.raises(NoClusterError):
        down.run(purge)
