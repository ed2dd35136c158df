"""Our context goes into the user's kubeconfig and out again; nobody else's entry is touched."""

from pathlib import Path

import pytest
import yaml

from kubette.cluster.access import kubeconfig_file
from kubette.cluster.errors import CommandError
from kubette.machines import layout

ADMIN = {
    "clusters": [
        {
            "name": "kubernetes",
            "cluster": {"server": "https://192.168.56.11:6443", "certificate-authority-data": "Q0E="},
        }
    ],
    "users": [{"name": "kubernetes-admin", "user": {"client-certificate-data": "Qw==", "client-key-data": "Sw=="}}],
}
OTHERS = {
    "apiVersion": "v1",
    "kind": "Config",
    "clusters": [{"name": "prod", "cluster": {"server": "https://prod"}}],
    "users": [{"name": "me", "user": {"token": "secret"}}],
    "contexts": [{"name": "prod", "context": {"cluster": "prod", "user": "me"}}],
    "current-context": "prod",
    "extensions": ["kept"],
}


def test_a_context_comes_and_goes_beside_others(tmp_path: Path) -> None:
    cluster_dir = layout.Layout(tmp_path / "kubette")
    path = tmp_path / "config"
    path.write_text(yaml.safe_dump(OTHERS))
    path.chmod(0o640)
    kubeconfig_file.add(path, kubeconfig_file.for_host(ADMIN, "kubette", 6444), cluster_dir)
    kubeconfig_file.add(path, kubeconfig_file.for_host(ADMIN, "kubette", 6445), cluster_dir)
    config = yaml.safe_load(path.read_text())
    assert [c["name"] for c in config["contexts"]] == ["prod", "kubette"]
    assert config["clusters"][1]["cluster"]["server"] == "https://127.0.0.1:6445"
    assert config["current-context"] == "kubette"
    assert path.stat().st_mode & 0o777 == 0o640
    kubeconfig_file.remove_cluster(path, cluster_dir)
    assert yaml.safe_load(path.read_text()) == OTHERS | {"current-context": ""}
    assert not path.with_name("config.lock").exists()


def test_removing_what_is_not_there_writes_nothing(tmp_path: Path) -> None:
    cluster_dir = layout.Layout(tmp_path / "kubette")
    path = tmp_path / "config"
    kubeconfig_file.remove_cluster(path, cluster_dir)
    assert not path.exists()
    path.write_text("# a comment that a rewrite would lose\n" + yaml.safe_dump(OTHERS))
    kubeconfig_file.remove_cluster(path, cluster_dir)
    assert path.read_text().startswith("# a comment")


def test_a_file_that_is_no_kubeconfig_is_not_destroyed(tmp_path: Path) -> None:
    path = tmp_path / "config"
    path.write_text("- a list\n")
    with pytest.raises(CommandError):
        kubeconfig_file.add(path, kubeconfig_file.for_host(ADMIN, "kubette", 6443))
    assert path.read_text() == "- a list\n"


def test_a_new_context_goes_to_the_first_existing_file(tmp_path: Path) -> None:
    existing = tmp_path / "b"
    existing.write_text("")
    assert kubeconfig_file.default_path({"KUBECONFIG": f"{tmp_path}/a:{existing}:{tmp_path}/c"}) == existing
    assert kubeconfig_file.default_path({"KUBECONFIG": f"{tmp_path}/a:{tmp_path}/c"}) == tmp_path / "c"
    assert kubeconfig_file.default_path({}) == Path.home() / ".kube" / "config"


def test_the_context_that_kubectl_uses_is_that_of_the_first_file_that_names_one(tmp_path: Path) -> None:
    (tmp_path / "a").write_text(yaml.safe_dump(OTHERS | {"current-context": ""}))
    (tmp_path / "b").write_text(yaml.safe_dump(OTHERS))
    (tmp_path / "stale").write_text("current-context: gone\n")
    assert kubeconfig_file.current_context({"KUBECONFIG": f"{tmp_path}/a:{tmp_path}/missing:{tmp_path}/b"}) == "prod"
    assert kubeconfig_file.current_context({"KUBECONFIG": f"{tmp_path}/a"}) == ""
    assert kubeconfig_file.current_context({"KUBECONFIG": f"{tmp_path}/stale"}) == ""
