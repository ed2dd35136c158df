"""The kind-compatible command without a running cluster: its streams and exit codes, and whose clusters it sees."""

import dataclasses
from pathlib import Path

import pytest

from kubette.cli.kind import names
from kubette.cli.kind.__main__ import main
from kubette.machines import layout, spec


@pytest.fixture(autouse=True)
def home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("KUBETTE_HOME", str(tmp_path / "home"))
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "kubeconfig"))
    monkeypatch.delenv("KIND_CLUSTER_NAME", raising=False)
    monkeypatch.setattr("kubette.cluster.lifecycle.interrupt_on_signals", lambda: None)


def store(name: str, context: str = "") -> layout.Layout:
    cluster_dir = layout.of(name)
    cluster_dir.root.mkdir(parents=True)
    cluster_dir.save(dataclasses.replace(spec.plan(name, 1, 0, "v1.37.1"), context_name=context))
    return cluster_dir


@pytest.mark.parametrize(
    ("line", "code", "message"),
    [
        ("get clusters", 0, "No kind clusters found."),
        ("-v 0 get nodes -n x", 0, 'No kind nodes found for cluster "x".'),
        ("get nodes -A", 0, "No kind nodes for any cluster."),
        ("--name x delete cluster", 0, 'Deleting cluster "x" ...'),
        ("delete clusters a b", 0, 'Deleted clusters: ["a" "b"]'),
        ("delete clusters", 1, "ERROR: no cluster names provided"),
        ("export logs", 1, 'ERROR: unknown cluster "kind"'),
        ("export logs a b", 1, "ERROR: accepts at most 1 arg(s), received 2"),
        ("load docker-image", 1, "ERROR: a list of image names is required"),
        ("load docker-image app", 1, 'ERROR: no nodes found for cluster "kind"'),
        ("load image-archive /no.tar", 1, "ERROR: stat /no.tar: no such file or directory"),
        ("create cluster extra", 1, 'ERROR: unknown command "extra" for "kind create cluster"'),
        ("create cluster --nope", 1, "ERROR: unknown flag: --nope"),
        ("nope", 1, 'ERROR: unknown command "nope" for "kind"'),
        ("get nope", 1, 'ERROR: unknown command "nope" for "kind get"'),
        ("-v 0 completion bash", 1, 'ERROR: "kind completion" is not supported: this command has no shell completion'),
        ("-q export logs", 1, ""),
    ],
)
def test_messages_go_to_standard_error(line: str, code: int, message: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert main(line.split()) == code
    printed = capsys.readouterr()
    assert printed.out == ""
    assert printed.err.strip() == message


def test_scripts_can_parse_the_version(capsys: pytest.CaptureFixture[str]) -> None:
    for line in ("version", "version -q", "--version"):
        assert main(line.split()) == 0
    long, short, flag = capsys.readouterr().out.splitlines()
    assert long.split()[:2] == ["kind", f"v{short}"]
    assert flag == f"kind version {short}"


def test_a_cluster_of_kubette_up_is_neither_listed_nor_deleted(capsys: pytest.CaptureFixture[str]) -> None:
    precious = store("precious")
    store("k8s-1-34", context="kind-k8s-1.34")
    assert main(["get", "clusters"]) == 0
    assert capsys.readouterr().out == "k8s-1.34\n"
    assert main(["delete", "cluster", "--name", "precious"]) == 0
    assert main(["delete", "clusters", "--all"]) == 0
    assert layout.clusters() == [precious]


@pytest.mark.parametrize("name", ["kind", "k8s-1.34", "a" * 50])
def test_kinds_names_become_valid_names(name: str) -> None:
    spec.check_name(names.own_name(name))


def test_the_warnings_of_the_file_and_of_the_start_are_printed(tmp_path, monkeypatch, capsys) -> None:
    port = {"address": "127.0.0.1", "port": 80, "protocol": "TCP", "purpose": "port", "service": ""}
    port |= {"error": "permission denied", "openPort": 8080}
    monkeypatch.setattr("kubette.cluster.lifecycle.create", lambda config, *_, **__: store(config.name).load())
    monkeypatch.setattr("kubette.cluster.status.read", lambda _: {"gateway": {"ports": [port]}})
    file = tmp_path / "kind.yaml"
    file.write_text("{kind: Cluster, apiVersion: kind.x-k8s.io/v1alpha4, networking: {kubeProxyMode: ipvs}}")
    assert main(["create", "cluster", f"--config={file}"]) == 0
    printed = capsys.readouterr().err
    assert "no ipvs mode" in printed
    assert "warning: port 80/TCP cannot be opened on the host: permission denied; use 127.0.0.1:8080" in printed
