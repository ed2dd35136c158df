"""Phases by name: what runs, what is skipped, what is refused; and the way to the cluster that a join is told."""

import datetime
import functools
import http.server
import re
import socket
import ssl
import threading
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import pytest

from kubette.kubeadm.bootstrap.discovery import from_file
from kubette.kubeadm.certificates import pki
from kubette.kubeadm.cli import main
from kubette.kubeadm.configuration import joining, kubelet_config
from kubette.kubeadm.configuration.config import Cluster, ConfigError, Local
from kubette.kubeadm.phases import init, join, kubeconfig, workflow
from kubette.kubeadm.phases.context import Context, PhaseError
from kubette.kubeadm.phases.workflow import Phase

TOKEN = "abcdef.0123456789abcdef"
PIN = "sha256:" + "0" * 64


def story() -> tuple[list[str], tuple[Phase, ...], Context]:
    ran: list[str] = []

    def phase(name: str, *children: str) -> Phase:
        async def run(_: Context, chosen: Sequence[str]) -> None:
            ran.append("/".join([name, *chosen]))

        return Phase(name, "", run, children)

    async def fail(_: Context, __: Sequence[str]) -> None:
        raise OSError("disk full")

    phases = (phase("one"), phase("two", "a", "b"), phase("three"), Phase("bad", "", fail))
    return ran, phases, Context(Cluster("v1.37.0"), Local("cp", "192.168.56.11"), lambda _: None)


async def test_skipped_phases_and_children_do_not_run() -> None:
    ran, phases, context = story()
    await workflow.run(phases, context, ["one", "two/a", "bad"])
    assert ran == ["two/b", "three"]


async def test_a_phase_whose_children_are_all_skipped_does_not_run() -> None:
    ran, phases, context = story()
    await workflow.run(phases, context, ["two/a", "two/b", "bad"])
    assert ran == ["one", "three"]


async def test_skipping_what_is_no_phase_is_refused_before_anything_runs() -> None:
    ran, phases, context = story()
    with pytest.raises(ConfigError, match="invalid phase name: two/c"):
        await workflow.run(phases, context, ["two/c"])
    assert ran == []


async def test_a_failure_names_its_phase() -> None:
    _, phases, context = story()
    with pytest.raises(PhaseError, match="error execution phase bad: disk full"):
        await workflow.run(phases, context)


async def test_a_reader_that_has_gone_is_no_failure_of_the_phase() -> None:
    async def tell(_: Context, __: Sequence[str]) -> None:
        raise BrokenPipeError

    with pytest.raises(BrokenPipeError):
        await workflow.run([Phase("told", "", tell)], story()[2])


@pytest.mark.parametrize(
    ("words", "expected"), [(["one"], "one"), (["two", "all"], "two/a/b"), (["two", "b"], "two/b")]
)
async def test_one_phase_runs_alone(words: list[str], expected: str) -> None:
    ran, phases, context = story()
    await workflow.run_one(phases, words, context)
    assert ran == [expected]


@pytest.mark.parametrize(
    ("words", "error"),
    [
        ("four", 'unknown command "four" for "kubeadm init phase"'),
        ("certs c", 'unknown command "c" for "kubeadm init phase certs"'),
        ("preflight all", 'unknown command "all" for "kubeadm init phase preflight"'),
    ],
)
def test_words_that_name_no_phase_are_refused(words: str, error: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["init", "phase", *words.split()]) == 1
    assert error in capsys.readouterr().err


def test_inits_phases_have_upstreams_names() -> None:
    assert [phase.name for phase in init.PHASES] == [
        "preflight",
        "certs",
        "kubeconfig",
        "etcd",
        "control-plane",
        "kubelet-start",
        "wait-control-plane",
        "upload-config",
        "upload-certs",
        "mark-control-plane",
        "bootstrap-token",
        "kubelet-finalize",
        "addon",
        "show-join-command",
    ]
    assert "certs/etcd-healthcheck-client" in workflow.names(init.PHASES)
    assert "control-plane-prepare/download-certs" in workflow.names(join.phases(38))


def test_a_single_certificate_phase_makes_that_one_alone(tmp_path: Path) -> None:
    words = ["init", "phase", "certs", "front-proxy-ca", f"--cert-dir={tmp_path}"]
    assert main(words) == 0
    assert sorted(path.name for path in tmp_path.iterdir()) == ["front-proxy-ca.crt", "front-proxy-ca.key"]


@pytest.mark.parametrize(
    ("discovery", "words"),
    [
        ({}, "bootstrapToken or file must be set"),
        ({"bootstrapToken": {}}, "Required value: APIServerEndpoint is not set"),
        ({"bootstrapToken": {"apiServerEndpoint": "a:1"}}, "the bootstrap token is invalid"),
        ({"bootstrapToken": {"apiServerEndpoint": "a:1", "token": TOKEN}}, "without caCertHashes can be unsafe"),
        (
            {"bootstrapToken": {"apiServerEndpoint": "a", "token": TOKEN, "caCertHashes": [PIN]}},
            "missing port in address",
        ),
        (
            {"bootstrapToken": {"apiServerEndpoint": "a:1"}, "file": {"kubeConfigPath": "/f"}},
            "bootstrapToken and file cannot both be set",
        ),
        ({"file": {}}, "discovery.file.kubeConfigPath"),
        ({"file": {"kubeConfigPath": "http://a/f"}}, "if a URL is used, the scheme must be https"),
    ],
)
def test_a_join_that_cannot_find_or_trust_its_cluster_is_refused(discovery: dict[str, Any], words: str) -> None:
    with pytest.raises(ConfigError, match=words):
        joining.discovery({"discovery": discovery})


def test_a_join_by_token_and_by_file() -> None:
    by_token = {"bootstrapToken": {"apiServerEndpoint": "a:1", "token": TOKEN, "caCertHashes": [PIN]}}
    assert joining.discovery({"discovery": by_token}) == (joining.Discovery("a:1", TOKEN, (PIN,)), TOKEN)
    by_file = {"file": {"kubeConfigPath": "/f"}, "tlsBootstrapToken": TOKEN}
    assert joining.discovery({"discovery": by_file}) == (joining.Discovery(file="/f"), TOKEN)


def test_flags_that_repeat_the_file_are_refused(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    (tmp_path / "k.yaml").write_text("apiVersion: kubeadm.k8s.io/v1beta4\nkind: ClusterConfiguration\n")
    assert main(["init", f"--config={tmp_path / 'k.yaml'}", "--pod-network-cidr=10.0.0.0/16", "--token=x"]) == 1
    assert "can not mix '--config' with arguments [pod-network-cidr token]" in capsys.readouterr().err


def test_registration_of_the_file_reaches_the_kubelets_flags() -> None:
    local = Local(
        "n",
        "192.168.56.12",
        taints=({"key": "gpu", "effect": "NoExecute"},),
        kubelet_extra_args=(("node-labels", "zone=a"), ("node-labels", "disk=b")),
    )
    assert kubelet_config.kubeadm_flags_env(Cluster("v1.37.0"), local, 37, hostname="n", control_plane=False) == (
        'KUBELET_KUBEADM_ARGS="--register-with-taints=gpu=:NoExecute --node-labels=zone=a --node-labels=disk=b"\n'
    )
    assert "register-with-taints" not in kubelet_config.kubeadm_flags_env(
        Cluster("v1.37.0"), Local("n", "a", taints=()), 37, hostname="n", control_plane=True
    )


def test_a_node_with_another_name_than_its_machine_has_it_told_to_the_kubelet() -> None:
    flags = kubelet_config.kubeadm_flags_env(
        Cluster("v1.37.0"), Local("blue", "a"), 37, hostname="node01", control_plane=False
    )
    assert flags == 'KUBELET_KUBEADM_ARGS="--hostname-override=blue"\n'


def test_older_kubelets_are_told_their_runtime_and_pause_image_by_flags() -> None:
    def added(minor: int) -> str:
        flags = kubelet_config.kubeadm_flags_env(
            Cluster(f"v1.{minor}.0"), Local("n", "a"), minor, hostname="n", control_plane=False
        )
        return flags.partition('"')[2].strip('"\n')

    endpoint = "--container-runtime-endpoint=unix:///var/run/containerd/containerd.sock"
    assert added(33) == f"{endpoint} --pod-infra-container-image=registry.k8s.io/pause:3.10"
    assert added(34) == "--pod-infra-container-image=registry.k8s.io/pause:3.10.1"
    assert added(35) == ""


def test_component_documents_overrule_the_defaults_object_by_object() -> None:
    context = Context(Cluster("v1.37.0"), Local("n", "a"), lambda _: None)
    context.kubelet_configuration = {"authentication": {"anonymous": {"enabled": True}}, "maxPods": 5}
    document = context.kubelet_document()
    assert document["maxPods"] == 5
    assert document["authentication"]["anonymous"] == {"enabled": True}
    assert document["authentication"]["webhook"]["enabled"] is True


def test_published_cluster_info_is_a_discovery_file_when_a_token_comes_with_it(tmp_path: Path) -> None:
    file = tmp_path / "cluster-info.yaml"
    file.write_text(
        "apiVersion: v1\nkind: Config\nclusters:\n- name: ''\n"
        "  cluster: {server: 'https://a:1', certificate-authority-data: Q0E=}\n"
        "contexts: null\nusers: null\ncurrent-context: ''\n"
    )
    found = from_file(str(file), TOKEN)
    assert found["clusters"][0]["cluster"] == {"server": "https://a:1", "certificate-authority-data": "Q0E="}
    assert found["users"][0]["user"] == {"token": TOKEN}
    with pytest.raises(ConfigError, match="could not find authentication credentials"):
        from_file(str(file), "")


def test_a_discovery_file_is_fetched_from_whom_the_machine_trusts(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    now = datetime.datetime.now(datetime.UTC)
    ca_key, key = pki.new_keys(2, "ECDSA-P256")
    authority = pki.new_authority("ca", ca_key, now)
    pki.write_pair(tmp_path, "ca", authority.certificate, ca_key)
    pki.write_pair(
        tmp_path,
        "server",
        pki.sign(pki.Leaf("server", "ca", "server", server=True, sans=("127.0.0.1",)), key, authority, now),
        key,
    )
    (tmp_path / "file").write_text("clusters: [{cluster: {server: 'https://a:1', certificate-authority-data: Q0E=}}]\n")
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(tmp_path / "server.crt", tmp_path / "server.key")
    handler = functools.partial(http.server.SimpleHTTPRequestHandler, directory=str(tmp_path))
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        server.socket = tls.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        url = f"https://127.0.0.1:{server.server_address[1]}/file"
        with pytest.raises(ConfigError, match="x509: certificate signed by unknown authority"):
            from_file(url, TOKEN)
        monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "ca.crt"))
        assert from_file(url, TOKEN)["clusters"][0]["cluster"]["server"] == "https://a:1"
        server.shutdown()


@pytest.mark.parametrize(("endpoint", "is_told"), [("lb:8443", True), ("lb:6443", False), ("", False)])
def test_another_port_of_the_endpoint_is_told(endpoint: str, is_told: bool, capsys: pytest.CaptureFixture[str]) -> None:
    context = Context(Cluster("v1.37.0", control_plane_endpoint=endpoint), Local("cp", "192.168.56.11"), lambda _: None)
    kubeconfig.run(context, datetime.datetime.now(datetime.UTC), ())
    words = "[endpoint] WARNING: port specified in controlPlaneEndpoint overrides bindPort in the controlplane address"
    assert (words in capsys.readouterr().err) == is_told


def test_an_endpoint_without_an_address_is_named(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    def unknown(*_: Any, **__: Any) -> None:
        raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")

    monkeypatch.setattr(socket, "getaddrinfo", unknown)  # a resolver that is not there may take its time to say so
    by_token = f"{{apiServerEndpoint: 'nowhere.invalid:6443', token: {TOKEN}, unsafeSkipCAVerification: true}}"
    head = "apiVersion: kubeadm.k8s.io/v1beta4\nkind: JoinConfiguration\ntimeouts: {discovery: 1ms}\n"
    (tmp_path / "join").write_text(f"{head}discovery: {{bootstrapToken: {by_token}}}\n")
    assert main(["join", f"--config={tmp_path / 'join'}", "--ignore-preflight-errors=all"]) == 1
    failed = "couldn't validate the identity of the API Server: failed to request the cluster-info ConfigMap: "
    assert re.search(
        rf'{failed}Get "https://nowhere.invalid:6443/\S+": dial tcp: lookup nowhere.invalid( on \S+)?: no such host\n',
        capsys.readouterr().err,
    )
