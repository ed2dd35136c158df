"""What `kubette fork` and `kubette at` decide and refuse without a cluster."""

from pathlib import Path

import pytest

from kubette.cli import __main__ as cli
from kubette.cli import at
from kubette.cluster import cluster_copy, lifecycle
from kubette.cluster.errors import CommandError
from kubette.cluster.progress import Progress
from kubette.cluster.provision import leader_leases
from kubette.machines import layout, spec
from kubette.machines.supervision import image_users
from kubette.oci import index, store
from kubette.tools.at import paths
from kubette.tools.at.paths import Target


@pytest.fixture(autouse=True)
def original(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> layout.Layout:
    """A stopped cluster."""
    monkeypatch.setenv("KUBETTE_HOME", str(tmp_path))
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "kubeconfig"))
    monkeypatch.setattr("kubette.cluster.lifecycle.interrupt_on_signals", lambda: None)
    cluster_dir = layout.of("kubette")
    (cluster_dir.machine_root("controlplane") / "etc").mkdir(parents=True)
    (cluster_dir.machine_root("controlplane") / "etc/machine-id").write_text("first\n")
    cluster_dir.save(spec.plan("kubette", 1, 0, "v1.37.1"))
    return cluster_dir


@pytest.mark.parametrize(
    ("words", "said"),
    [
        ("fork", "expected 'kubette fork NAME'"),
        ("fork kubette", 'cluster "kubette" already exists'),
        ("fork ../up", 'invalid name "../up"'),
        ("fork --name absent copy", 'no cluster "absent" found'),
        ("at", "expected 'kubette at REVISION"),
        ("at 5 delete pods", "expected 'kubette at REVISION"),
        ("at get pods", "where REVISION is a resourceVersion"),
        ("at yesterday get pods", "where REVISION is a resourceVersion"),
        ("at 5 get pods --context=other", "--context does not apply here"),
        ("at 5 get pods -shttps://127.0.0.1:1", "-s does not apply here"),
        ("at 5 get pods", 'cluster "kubette" is not running'),
    ],
)
def test_what_cannot_be_done_is_said(words: str, said: str, capsys: pytest.CaptureFixture[str], tmp_path: Path) -> None:
    assert cli.main(words.split()) == 1
    assert said in capsys.readouterr().err
    assert [path.name for path in tmp_path.iterdir()] == ["kubette"]


@pytest.mark.parametrize(
    "words", ["--name a 7 get pods -n b --as-x", "7 --name=a get pods -n b --as-x", "7 get pods --name a -n b --as-x"]
)
def test_all_but_the_name_is_kubectls(words: str) -> None:
    options = at.parse(words.split())
    assert (options.name, options.args) == ("a", ["7", "get", "pods", "-n", "b", "--as-x"])


@pytest.mark.parametrize(
    ("path", "target"),
    [
        ("/apis/apps/v1", None),
        ("/openapi/v3/apis/apps/v1", None),
        ("/api/v1/namespaces", Target("/api/v1/namespaces", "namespaces")),
        ("/api/v1/namespaces/a/status", Target("/api/v1/namespaces", "namespaces", "a", "status")),
        ("/api/v1/namespaces/a/pods", Target("/api/v1/namespaces/a/pods", "pods")),
        (
            "/apis/apps/v1/namespaces/a/deployments/b/scale",
            Target("/apis/apps/v1/namespaces/a/deployments", "deployments.apps", "b", "scale"),
        ),
        ("/apis/g/v1/roles/system%3Anode", Target("/apis/g/v1/roles", "roles.g", "system:node")),
    ],
)
def test_a_path_names_its_collection(path: str, target: Target | None) -> None:
    assert paths.parse(path) == target


@pytest.mark.parametrize(
    ("holder", "renewed", "is_orphaned"),
    [("cp_1", "00:00:59", True), ("cp_1", "00:01:00", False), ("laptop_1", "00:00:59", False), ("", "00:00:59", False)],
)
def test_only_a_lease_from_before_its_machines_boot_is_released(holder: str, renewed: str, is_orphaned: bool) -> None:
    lease = {"spec": {"holderIdentity": holder, "renewTime": f"1970-01-01T{renewed}.000000Z"}}
    assert leader_leases.is_orphaned(lease, {"cp": 60.0}) is is_orphaned


def test_machines_of_a_copy_have_the_same_images_under_ids_of_their_own(original: layout.Layout) -> None:
    with store.Store(original.image_store).editing() as contents:
        contents.machines["first"] = {"sha256:1": ["app:1"]}
    copy = layout.of("copy")
    copy.root.mkdir()
    assert cluster_copy.copy(original, copy).name == "copy"
    (machine,) = image_users.of(copy)
    assert machine.id != "first"
    assert index.read(original.image_store).machines == {
        "first": {"sha256:1": ["app:1"]},
        machine.id: {"sha256:1": ["app:1"]},
    }


def test_a_copy_that_fails_says_why_and_leaves_no_half(original: layout.Layout) -> None:
    original.image_store.mkdir()
    (original.image_store / index.FILE).write_text("{")
    copy = layout.of("copy")
    with pytest.raises(CommandError, match=r'cannot copy cluster "kubette": cannot read .*index'):
        lifecycle.fork(original, copy, {}, Progress())
    assert not copy.root.exists()
