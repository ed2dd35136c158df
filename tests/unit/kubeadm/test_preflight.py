"""What stands in the way of a control plane is said before anything is written."""

import asyncio
import datetime
import errno
import socket
from pathlib import Path

import pytest

from kubette.kubeadm.certificates import pki, shared_certs
from kubette.kubeadm.configuration.config import Cluster, Local
from kubette.kubeadm.phases import init, preflight
from kubette.kubeadm.phases.context import Context, PhaseError

ANYBODY = frozenset({"isprivilegeduser"})  # these tests do not need root


def refused(context: Context) -> str:
    with pytest.raises(PhaseError) as error:
        asyncio.run(preflight.run(context, joining=False))
    return str(error.value)


def test_the_port_that_the_api_server_is_to_have_is_looked_at() -> None:
    with socket.create_server(("127.0.0.1", 0)) as server:
        port = server.getsockname()[1]
        assert f"\t[ERROR Port-{port}]: Port {port} is in use\n" in refused(
            Context(Cluster("v1.37.0"), Local("cp", "a", port, ignore_preflight_errors=ANYBODY), print)
        )


def test_a_data_directory_that_cannot_be_read_is_a_finding(tmp_path, monkeypatch) -> None:
    data = tmp_path / ("a" * 300)  # Even root cannot open this.
    monkeypatch.setattr(Cluster, "etcd_data_dir", str(data))
    cluster = Cluster("v1.37.0")
    message = refused(Context(cluster, Local("cp", "a", 6443, ignore_preflight_errors=ANYBODY), print))
    assert f"unable to check if {data} is empty: open {data}: file name too long\n" in message


def test_a_machine_that_forwards_nothing_cannot_have_pods(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "ip_forward").write_text("0\n")
    monkeypatch.setattr(preflight, "_IP_FORWARD", str(tmp_path / "ip_forward"))
    assert f"{tmp_path}/ip_forward contents are not set to 1\n" in refused(
        Context(Cluster("v1.37.0"), Local("cp", "a", ignore_preflight_errors=ANYBODY), print)
    )


def test_ipv6_must_be_forwarded_if_a_network_has_it(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "forwarding").write_text("0\n")
    monkeypatch.setattr(preflight, "_IPV6_FORWARD", str(tmp_path / "forwarding"))
    cluster = Cluster("v1.37.0", pod_subnet="10.244.0.0/16,fd00::/56")
    context = Context(cluster, Local("cp", "a", ignore_preflight_errors=ANYBODY), print)
    assert f"{tmp_path}/forwarding contents are not set to 1\n" in refused(context)


def test_ports_are_checked_on_a_kernel_without_ipv6(monkeypatch: pytest.MonkeyPatch) -> None:
    class WithoutIPv6(socket.socket):
        def __init__(self, family: int = socket.AF_INET, *more: int) -> None:
            if family == socket.AF_INET6:
                raise OSError(errno.EAFNOSUPPORT, "Address family not supported by protocol")
            super().__init__(family, *more)

    monkeypatch.setattr(socket, "socket", WithoutIPv6)
    test_the_port_that_the_api_server_is_to_have_is_looked_at()


def test_a_further_control_plane_needs_the_shared_certificates(tmp_path: Path) -> None:
    cluster = Cluster("v1.37.0")
    (key,) = pki.new_keys(1, "ECDSA-P256")
    authority = pki.pem(pki.new_authority("ca", key, datetime.datetime.now(datetime.UTC)).certificate)
    for name in ("ca.crt", "front-proxy-ca.crt"):
        (tmp_path / name).write_bytes(authority)
    assert shared_certs.missing(cluster, tmp_path) == (
        f"[failure loading key for service account: couldn't load the private key file {tmp_path}/sa.key: "
        f"open {tmp_path}/sa.key: no such file or directory, "
        f"failure loading certificate for etcd CA: couldn't load the certificate file {tmp_path}/etcd/ca.crt: "
        f"open {tmp_path}/etcd/ca.crt: no such file or directory]"
    )
    (tmp_path / "etcd").mkdir()
    (tmp_path / "etcd/ca.crt").write_bytes(authority)
    for name in ("sa.key", "sa.pub"):
        (tmp_path / name).touch()
    assert shared_certs.missing(cluster, tmp_path) == ""  # a CA's key may be elsewhere


@pytest.mark.parametrize("uploads", [True, False])
def test_init_tells_further_control_planes_how_they_get_the_certificates(uploads: bool, tmp_path: Path) -> None:
    (key,) = pki.new_keys(1, "ECDSA-P256")
    pki.write_pair(
        tmp_path, "ca", pki.new_authority("kubernetes", key, datetime.datetime.now(datetime.UTC)).certificate, key
    )
    cluster = Cluster("v1.37.0", control_plane_endpoint="lb:6443", certificates_dir=str(tmp_path))
    said = init.epilogue(Context(cluster, Local("cp", "a"), print, upload_certs=uploads, certificate_key="00ff"))
    assert (" \\\n\t--control-plane --certificate-key 00ff\n" in said) == uploads
    assert ("running the following command on each as root" in said) == uploads
    assert ("by copying certificate authorities\nand service account keys on each node" in said) != uploads
