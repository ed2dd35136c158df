"""kube-proxy as a process."""

import json
import os
import socket
import subprocess
import sys
import urllib.request
from pathlib import Path

import pytest

from harness.networks import pods
from harness.processes.eventually import eventually
from harness.processes.ports import free_port

KUBECONFIG = """
apiVersion: v1
kind: Config
clusters: [{name: none, cluster: {server: "http://127.0.0.1:1"}}]
contexts: [{name: none, context: {cluster: none}}]
current-context: none
"""


def _get(address: str) -> str:
    with urllib.request.urlopen(f"http://{address}", timeout=5) as answer:
        return str(answer.read().decode())


@pytest.mark.slow
def test_it_works_while_another_has_its_port_and_takes_the_port_when_it_is_free(tmp_path: Path) -> None:
    (tmp_path / "kubeconfig").write_text(KUBECONFIG)
    port, metrics = free_port(), f"127.0.0.1:{free_port()}"
    taken = f"127.0.0.1:{port}"
    with socket.create_server(("127.0.0.1", port)) as other:
        flags = [
            "--proxy-mode=userspace",
            f"--kubeconfig={tmp_path}/kubeconfig",
            f"--healthz-bind-address={taken}",
            f"--metrics-bind-address={metrics}",
        ]
        with subprocess.Popen([sys.executable, "-m", "kubette.kube_proxy", *flags]) as proxy:
            try:
                assert eventually(lambda: _get(f"{metrics}/proxyMode")) == "userspace"
                other.close()
                health = json.loads(eventually(lambda: _get(f"{taken}/healthz")))
                assert (health["nodeEligible"], health["healthy"]) == (True, True)
                assert proxy.poll() is None
            finally:
                proxy.terminate()
        assert proxy.returncode == 0


_SCRIPT = """
import subprocess, sys
from harness.networks import pods
from harness.processes.eventually import eventually
from harness.networks.pods import fetch
from kubette.stdx.netlink import Netlink

with Netlink() as link:
    link.set_up(1)
flags = [f"--kubeconfig={sys.argv[1]}/kubeconfig", *sys.argv[2:]]
with subprocess.Popen([sys.executable, "-m", "kubette.kube_proxy", *flags], stderr=subprocess.STDOUT, \
stdout=subprocess.PIPE, text=True) as proxy:
    try:
        print(eventually(lambda: "ended" if proxy.poll() is not None else fetch("http://127.0.0.1:10249/proxyMode")))
    finally:
        proxy.terminate()
    print(proxy.communicate()[0])
"""


@pytest.mark.slow
@pytest.mark.needs("unshare")
def test_iptables_that_is_there_and_does_not_work_is_not_used(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "kubeconfig").write_text(KUBECONFIG)
    for name in ("iptables-save", "iptables-restore"):
        (tmp_path / name).write_text("#!/bin/sh\necho 'Protocol not supported' >&2\nexit 3\n")
        (tmp_path / name).chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    reason = "iptables-restore: exit status 3: Protocol not supported"
    mode, _, log = pods.run(pods.AS_USER, _SCRIPT, str(tmp_path), "--proxy-mode=iptables").stdout.partition("\n")
    assert mode == "nftables"
    assert f'mode="iptables" reason="{reason}"' in log
