"""Background work that keeps failing says so once."""

import socket

import dnslib
import pytest

from kubette.cluster.errors import ClusterError
from kubette.component_base import version
from kubette.library import connect_trap
from kubette.library.socket_calls import Target
from kubette.machines import layout, spec
from kubette.tools.chaos.clients import service


def test_the_proxy_logs_an_error_only_if_it_lasts(monkeypatch, capsys):
    monkeypatch.setattr(service, "LOOK_S", 0.0001)
    errors = iter(["booting"] * 4 + [""] + ["no nftables"] * 20)

    def look():
        if error := next(errors):
            raise OSError(error)

    with pytest.raises(StopIteration):
        service._keep_looking(look)
    (line,) = capsys.readouterr().err.splitlines()
    assert "no nftables" in line


def test_a_spawned_program_learns_once_why_the_names_of_the_cluster_fail(monkeypatch, tmp_path):
    def refuse(*_, **__):
        raise ClusterError("no machine is running")

    cluster_dir = layout.Layout(tmp_path)
    cluster_dir.save(spec.plan("kubette", 1, 1, version.DEFAULT_VERSION))
    monkeypatch.setattr(connect_trap.admin_kubeconfig, "of_cluster", lambda *_: tmp_path / "kubeconfig")
    monkeypatch.setattr(connect_trap, "Api", lambda _: None)
    monkeypatch.setattr(connect_trap.daemon_client, "call", refuse)
    trap = connect_trap.ConnectTrap(cluster_dir, tmp_path / "log")
    with trap._resolver_socket(Target(socket.AF_INET, socket.SOCK_DGRAM, "127.0.0.1", 53)) as resolver:
        resolver.settimeout(10)
        for name in ("web.default.svc", "db.shop.svc.cluster.local"):
            resolver.send(dnslib.DNSRecord.question(name).pack())
            assert dnslib.DNSRecord.parse(resolver.recv(512)).header.rcode == dnslib.RCODE.SERVFAIL
    told = "kubette: cannot ask the cluster's DNS server 10.96.0.10: no machine is running\n"
    assert (tmp_path / "log").read_text() == told
