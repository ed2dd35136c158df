"""Which cluster a command and kubectl work on, when the user has several."""

import base64
import dataclasses
import os
import subprocess
from pathlib import Path

import pytest
import yaml

from harness.session import judges
from kubette.cli import __main__ as cli
from kubette.cluster import boots
from kubette.cluster.access import kubeconfig_file
from kubette.machines import layout, spec
from kubette.machines.host import ownership

FORK = {"forked_at": "2027-01-01T00:00:00Z"}
COPY = {"copied_from": ("/prod.db",)}
DISCARDING = [
    "down --purge",
    "restore --yes",
    "rollback",
    "checkpoint --delete clean",
    "machine remove node01",
    "abandon --yes",
    "addon disable registry",
    "lab start taint",
    "lab reset",
    "chaos disk controlplane flip",
    "chaos storm",
    "clock +1y",
]


@pytest.fixture(autouse=True)
def kubeconfig(tmp_path, monkeypatch) -> Path:
    monkeypatch.setenv("KUBETTE_HOME", str(tmp_path / "home"))
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "config"))
    monkeypatch.delenv("KUBETTE_CLUSTER", raising=False)
    monkeypatch.setattr("kubette.cluster.lifecycle.interrupt_on_signals", lambda: None)
    return tmp_path / "config"


def create(name: str, **fields) -> layout.Layout:
    """Make a stopped cluster, whose context becomes the current one."""
    cluster_dir = layout.of(name)
    ownership.claim(cluster_dir.root)
    cluster = dataclasses.replace(spec.plan(name, 1, 1, "v1.37.1"), **fields)
    cluster_dir.save(cluster)
    server = {"certificate-authority-data": base64.b64encode(name.encode()).decode()}
    admin = {"clusters": [{"cluster": server}], "users": [{"user": {"token": name}}]}
    kubeconfig_file.write(cluster_dir.kubeconfig, kubeconfig_file.for_host(admin, cluster.context, 6443))
    boots.add_context(cluster_dir, os.environ["KUBECONFIG"].split(os.pathsep)[0])
    return cluster_dir


def kubectl_config(*words: str) -> str:
    done = subprocess.run([judges.find("kubectl"), "config", *words], capture_output=True, text=True, check=False)
    return done.stdout.strip()


def names() -> list[str]:
    return [each.root.name for each in layout.clusters()]


@pytest.mark.parametrize("words", DISCARDING)
def test_a_command_that_discards_data_does_not_choose_between_kubectls_cluster_and_the_default(words, capsys):
    create("kubette")
    create("trial", **FORK)
    assert cli.main(words.split()) == 1
    assert 'kubectl uses "trial"; add --name trial or --name kubette' in capsys.readouterr().err
    assert names() == ["kubette", "trial"]


@pytest.mark.parametrize("words", ["down", "checkpoint --list", "chaos list", "clock"])
def test_a_harmless_command_goes_on_and_names_its_cluster(words, capsys):
    create("kubette")
    create("trial", **FORK)
    assert cli.main(words.split()) == 0
    assert 'note: this command works on cluster "kubette"' in capsys.readouterr().err


@pytest.mark.parametrize("content", ["", "current-context: production\ncontexts: [{name: production}]\n", "{"])
def test_a_purge_asks_for_the_name_if_kubectl_gives_no_hint(content, kubeconfig, capsys):
    create("kubette")
    create("trial", **FORK)
    kubeconfig.write_text(content)
    assert cli.main(["down", "--purge"]) == 1
    assert "your clusters are kubette, trial; choose one with --name" in capsys.readouterr().err
    assert names() == ["kubette", "trial"]


@pytest.mark.slow
@pytest.mark.parametrize(("cluster", "left"), [("kubette-trial", ["kubette", "trial"]), ("kubette", ["trial"])])
def test_a_context_of_the_users_counts_for_the_cluster_to_which_it_leads(cluster, left):
    create("kubette")
    create("trial", **FORK)
    kubectl_config("set-context", "shop", f"--cluster={cluster}", f"--user={cluster}", "--namespace=shop")
    kubectl_config("use-context", "shop")
    cli.main(["down", "--purge"])
    assert names() == left


def test_a_purge_needs_no_name_where_only_one_cluster_can_be_meant(kubeconfig, monkeypatch):
    create("kubette")
    kubeconfig.write_text("")
    assert cli.main(["down", "--purge"]) == 0
    create("trial", **FORK)
    create("kubette")
    assert cli.main(["down", "--purge"]) == 0
    create("kubette")
    monkeypatch.setenv("KUBETTE_CLUSTER", "trial")
    assert cli.main(["down", "--purge"]) == 0
    assert names() == ["kubette"]


@pytest.mark.parametrize(
    ("others", "context"),
    [
        ({"kubette": {}}, "kubette"),
        ({"prod": COPY}, ""),
        ({"trial": FORK}, ""),
        ({"kubette": {}, "shop": {}}, ""),
    ],
)
def test_after_a_purge_only_a_sole_ordinary_cluster_gets_kubectl(others, context, kubeconfig):
    for name, fields in others.items():
        create(name, **fields)
    create("gone")
    assert cli.main(["down", "--name=gone", "--purge"]) == 0
    assert kubeconfig_file.read(kubeconfig)["current-context"] == context


@pytest.mark.slow
@pytest.mark.parametrize("change", ["a context with our prefix", "another cluster", "another server"])
def test_after_a_purge_kubectl_gets_no_context_that_the_user_has_written(change):
    kubectl_config("set-cluster", "production", "--server=https://production.invalid")
    if change == "a context with our prefix":
        kubectl_config("set-context", "kubette-moved", "--cluster=production")
    elif change == "another cluster":
        create("kubette")
        kubectl_config("set-context", "kubette", "--cluster=production")
    else:  # The servers that take over an export have the same CA.
        create("kubette")
        kubectl_config("set-cluster", "kubette", "--server=https://production.invalid")
    create("gone")
    assert cli.main(["down", "--name=gone", "--purge"]) == 0
    assert kubectl_config("current-context") == ""


@pytest.mark.slow
def test_a_purge_does_not_uncover_the_context_of_a_later_file(kubeconfig, monkeypatch):
    work = kubeconfig.with_name("work")
    entries = {
        "clusters": [{"name": "production", "cluster": {"server": "https://production.invalid"}}],
        "contexts": [{"name": "production", "context": {"cluster": "production"}}],
    }
    work.write_text(yaml.safe_dump({**entries, "current-context": "production"}))
    monkeypatch.setenv("KUBECONFIG", f"{kubeconfig}:{work}")
    assert "production.invalid" in kubectl_config("view", "--minify")
    create("prod", **COPY)
    assert cli.main(["down", "--name=prod", "--purge"]) == 0
    assert "production.invalid" not in kubectl_config("view", "--minify")
