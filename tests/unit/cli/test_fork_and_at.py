"""What `kubette fork` and `kubette at` decide and refuse without a cluster."""

import dataclasses
import os
import shutil
import socket
from pathlib import Path
from types import SimpleNamespace

import pytest

from kubette.cli import __main__ as cli
from kubette.cli import at
from kubette.cluster import cluster_copy, fork_ports, host_checks, lifecycle
from kubette.cluster.errors import CommandError
from kubette.cluster.progress import Progress
from kubette.cluster.provision import leader_leases
from kubette.machines import attachments, layout, os_errors, spec
from kubette.machines.host import ownership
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


def test_a_fork_that_fails_says_why_and_leaves_no_half(original: layout.Layout) -> None:
    original.image_store.mkdir()
    (original.image_store / index.FILE).write_text("{")
    copy = layout.of("copy")
    with pytest.raises(CommandError, match=r'cannot fork cluster "kubette": cannot read .*index'):
        lifecycle.fork(original, copy, {}, Progress())
    assert not copy.root.exists()


def with_mounts(original: layout.Layout, *mounts: str) -> None:
    original.save(dataclasses.replace(original.load(), mounts=tuple(map(attachments.parse_mount, mounts))))


def forked(original: layout.Layout, name: str) -> dict[str, Path]:
    """Copy the disks for a fork, and return the host path of each of its mounts."""
    fork_dir = layout.of(name)
    ownership.claim(fork_dir.root)
    fork_dir.save(cluster_copy.copy_for_fork(original, fork_dir, Progress()))
    return {mount.machine_path: Path(mount.host_path) for mount in fork_dir.load().all_mounts}


def test_a_fork_shares_only_what_it_cannot_change(original: layout.Layout, tmp_path_factory) -> None:
    host = tmp_path_factory.mktemp("host")
    for name in ("one/data/inner", "two/data", "docs"):
        (host / name).mkdir(parents=True)
        (host / name / "file").write_text(name)
    (host / "link").symlink_to("one/data")
    os.mkfifo(host / "pipe")
    with_mounts(
        original,
        f"{host}/one/data:/one",
        f"{host}/link/inner:/inner:ro",
        f"{host}/docs:/docs:ro",
        f"{host}/pipe:/pipe",
        "/proc/sys:/settings",
    )
    machine = dataclasses.replace(original.load().machines[0], mounts=(attachments.Mount(f"{host}/two/data", "/two"),))
    original.save(dataclasses.replace(original.load(), machines=(machine,)))

    for source, name in ((original, "fork"), (layout.of("fork"), "second")):
        paths = forked(source, name)
        own = {target for target, path in paths.items() if path.is_relative_to(layout.of(name).root)}
        assert own == {"/one", "/two", "/inner"}
        assert paths["/inner"] == paths["/one"] / "inner"
        assert [(paths[each] / "file").read_text() for each in ("/inner", "/two")] == ["one/data/inner", "two/data"]


def test_a_mount_that_cannot_be_copied_is_refused_with_its_cause(
    original: layout.Layout, tmp_path_factory, monkeypatch: pytest.MonkeyPatch
) -> None:
    with_mounts(original, f"{original.root.parent.parent}:/home")
    with pytest.raises(CommandError, match=r"it holds the fork itself; .* mount it with :ro"):
        forked(original, "fork")
    large = tmp_path_factory.mktemp("large")
    (large / "file").write_bytes(b"x" * (2 << 20))
    with_mounts(original, f"{large}:/data")
    free = os_errors.FREE_BYTES_MIN + (1 << 20)
    monkeypatch.setattr(shutil, "disk_usage", lambda _: SimpleNamespace(total=1 << 40, free=free))
    with pytest.raises(CommandError, match=f"{large} does not fit into the"):
        forked(original, "fork")


@pytest.mark.parametrize(("offset", "said"), [(0, 'belongs to cluster "kubette"'), (256, "addresses of the original")])
def test_a_fork_gets_no_api_port_by_which_it_would_pass_for_the_original(original, offset: int, said: str) -> None:
    with pytest.raises(CommandError, match=said):
        host_checks.reserve_api_port_of_fork("fork", original.load(), original.load().api_port + offset)


def test_a_fork_takes_no_host_port_of_a_stopped_cluster_or_of_a_program(original: layout.Layout) -> None:
    with socket.create_server(("127.0.0.1", 0)) as program:
        busy = program.getsockname()[1]
        texts = (f"{busy - 10000}:80", f"{busy - 10000}:53/udp", "1080:80", "11080:81")
        original.save(dataclasses.replace(original.load(), ports=tuple(map(attachments.parse_port, texts))))
        tcp, udp, *others = fork_ports.with_own_host_ports(original.load()).ports
    assert tcp.host_port == udp.host_port not in (busy, busy - 10000)
    assert list(map(str, others)) == ["21080:80", "31080:81"]
