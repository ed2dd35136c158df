"""What `kubette.Cluster` does without a running cluster: its environment, its errors, and temporary images."""

import dataclasses
import inspect
import json
import os
import pickle
import subprocess
import sys
from pathlib import Path

import pytest

import kubette
from harness.images import oci_images
from kubette.cluster import config, images
from kubette.cluster.access import kubeconfig_file
from kubette.library import worker
from kubette.machines import layout
from kubette.oci import index
from kubette.tools.checkpoints import machine_images

pytestmark = pytest.mark.slow


@pytest.fixture(autouse=True)
def home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("KUBETTE_HOME", str(tmp_path / "home"))
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "kubeconfig"))


def stopped(name: str, is_temporary: bool = False) -> kubette.Cluster:
    cluster_dir = layout.of(name)
    (cluster_dir.machine_root("controlplane") / "etc").mkdir(parents=True)
    (cluster_dir.machine_root("controlplane") / "etc/machine-id").write_text(name)
    cluster_dir.save(config.plan(kubette.ClusterConfig(name=name, workers=0)))
    kubeconfig_file.write(cluster_dir.kubeconfig, admin(name, 6443))
    if is_temporary:
        images.mark_temporary(cluster_dir, name)
    return kubette.Cluster.open(name)


def admin(name: str, port: int) -> dict:
    return kubeconfig_file.for_host({"clusters": [{"cluster": {}}], "users": [{"user": {}}]}, f"kubette-{name}", port)


def image(directory: Path, content: str) -> Path:
    layer = oci_images.layer(oci_images.file("version", content))
    oci_images.Layout(directory / content).add("a", [layer])
    return directory / content


def stored() -> index.Index:
    return index.read(layout.image_store())


def test_env_can_be_passed_to_subprocess_and_follows_the_process(monkeypatch):
    cluster = stopped("a")
    cluster.env["MINE"] = "kept"
    monkeypatch.setenv("PATH", "/usr/bin:/bin")
    monkeypatch.setenv("LATER", "seen")
    script = "command -v kubectl > /dev/null && echo $KUBECONFIG $MINE $LATER"
    expected = f"{cluster.kubeconfig} kept seen\n"
    assert subprocess.check_output(["sh", "-c", script], env=cluster.env, text=True) == expected
    assert subprocess.check_output(["sh", "-c", script], env={**os.environ, **cluster.env}, text=True) == expected
    assert cluster.program("sh")("-c", script) == expected


def test_helm_is_led_to_this_cluster_and_a_missing_one_is_named(tmp_path, monkeypatch):
    cluster = stopped("a")
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setenv("HELM_KUBECONTEXT", "production")
    with pytest.raises(kubette.ClusterError, match="cannot run helm: it is not installed"):
        cluster.helm("list")
    (tmp_path / "helm").write_text('#!/bin/sh\necho "$1 $KUBECONFIG [$HELM_KUBECONTEXT]"; exit 3')
    (tmp_path / "helm").chmod(0o755)
    with pytest.raises(kubette.ProgramError, match="helm list: exit code 3") as failure:
        cluster.helm("list")
    assert failure.value.stdout == f"list {cluster.kubeconfig} []\n"


@pytest.mark.more
def test_every_refusal_is_a_cluster_error_that_names_its_cause():
    cluster = stopped("a")
    refusals = {
        'no cluster "b" found': lambda: kubette.Cluster.open("b"),
        'invalid name "../a"': lambda: kubette.Chaos("../a"),
        'cluster "a" already exists': lambda: kubette.Cluster.create(name="a"),
        "exists with --style=kubeadm, not systemd": lambda: cluster.start(style="systemd"),
        'cluster "a" is not running;': lambda: cluster.machines["controlplane"].run("true"),
        'cluster "a" is not running$': lambda: cluster.get("pods", "web"),
        "cannot load absent.tar": lambda: cluster.load("absent.tar"),
    }
    for message, attempt in refusals.items():
        with pytest.raises(kubette.ClusterError, match=message):
            attempt()
    assert [each.name for each in kubette.Cluster.open_all()] == ["a"]
    assert cluster.machines["controlplane"].state == "off"
    assert cluster.config.workers == 0


def test_one_class_catches_every_error_and_the_former_classes_still_do():
    for name in set(kubette.__all__) - {"rehearse"}:
        assert issubclass(getattr(kubette, name), kubette.KubetteError) == name.endswith("Error"), name
    cluster = stopped("a")
    failures = {
        subprocess.TimeoutExpired: lambda: cluster.program("sleep")(600, timeout=0.01),
        json.JSONDecodeError: lambda: cluster.kubectl.json("version", "--help"),
        kubette.ClusterError: lambda: kubette.Cluster.open(home=cluster.kubeconfig),
    }
    for former_class, attempt in failures.items():
        with pytest.raises(kubette.KubetteError) as failure:
            attempt()
        assert isinstance(failure.value, former_class)
        assert str(pickle.loads(pickle.dumps(failure.value))) == str(failure.value)


def test_a_timeout_reaches_its_job(monkeypatch):
    cluster = stopped("a")
    jobs = []
    monkeypatch.setattr(worker, "call", lambda job, *_: jobs.append(inspect.signature(job.func).bind(*job.args, None)))
    cluster.remove_machine("cp1", timeout=0)
    cluster.swap("etcd", "/bin/true", timeout=1)
    cluster.swap_back("etcd", timeout=2)
    assert [job.arguments["timeout_s"] for job in jobs] == [0, 1, 2]


def test_a_short_name_finds_a_machine_but_the_name_of_a_removed_one_does_not():
    cluster = stopped("a")
    planned = config.plan(kubette.ClusterConfig(name="a", workers=2))
    cluster.cluster_dir.save(dataclasses.replace(planned, machines=planned.machines[::2]))
    machines = cluster.machines
    assert list(machines) == [machines["cp1"].name, machines.get("w1").name] == ["controlplane", "node02"]
    assert [name for name in ("node1", "node01", "w0", "w2", None) if name in machines] == ["node1"]


def test_the_clock_takes_durations_and_short_names():
    clock = stopped("a").clock
    clock.step("5m")
    clock.step("+1d")
    clock.skew("cp1", "-24h")
    assert clock.offset("cp1") == clock.offset("controlplane") == pytest.approx(300)
    with pytest.raises(kubette.ClusterError, match='invalid duration "soon"'):
        clock.step("soon")


def test_errors_cross_the_boundary_of_the_worker_whole(tmp_path):
    copy = pickle.loads(pickle.dumps(kubette.PhaseError("etcd", "it failed", ["last words"], killed=True)))
    assert (copy.component, str(copy), copy.tail, copy.killed) == ("etcd", "it failed", ["last words"], True)
    with pytest.raises(kubette.ClusterError, match="worker process ended with status 1"):
        worker.call(sys.exit, tmp_path)


def test_destroy_removes_the_context_only_if_it_leads_to_this_cluster(tmp_path):
    for port, remaining in ((7443, 1), (6443, 0)):
        kubeconfig_file.add(tmp_path / "kubeconfig", admin("a", port))
        stopped("a").destroy()
        assert len(kubeconfig_file.read(tmp_path / "kubeconfig")["contexts"]) == remaining
    assert kubette.Cluster.open_all() == []


def meant(cluster: kubette.Cluster, name: str) -> str | None:
    return stored().loaded_on([cluster.name]).get(f"docker.io/library/{name}")


@pytest.mark.parametrize("is_temporary", [False, True])
def test_a_loaded_name_means_nothing_to_another_cluster(tmp_path, is_temporary):
    first = stopped("first", is_temporary)
    second = stopped("second")
    first.load(image(tmp_path, "mine"), tag="nginx:1.26")
    assert meant(first, "nginx:1.26") in stored().images
    assert meant(second, "nginx:1.26") is None
    assert stored().names == {}


def test_a_rollback_takes_back_what_was_loaded_since_and_only_in_its_cluster(tmp_path):
    own = stopped("own")
    other = stopped("other")
    own.load(image(tmp_path, "old"), tag="app:1")
    old = meant(own, "app:1")
    held = machine_images.stored(own.cluster_dir)
    own.load(image(tmp_path, "new"), tag="app:1")
    for cluster in (own, other):
        cluster.load(tmp_path / "new", tag="shared:1")
    machine_images.restore_stored(own.cluster_dir, held)
    assert (meant(own, "app:1"), meant(own, "shared:1")) == (old, None)
    assert meant(other, "shared:1") is not None


def test_images_of_temporary_clusters_go_with_the_last_of_them_and_the_users_stay(tmp_path):
    own = stopped("own")
    own.load(image(tmp_path, "old"), tag="app:1")
    own.destroy()
    before = stored()
    layers = list(layout.image_store().glob("layers/*"))
    first = stopped("first", is_temporary=True)
    second = stopped("second", is_temporary=True)
    first.load(tmp_path / "old", tag="app:1")
    first.load(image(tmp_path, "new"), tag="app:1")
    second.load(tmp_path / "new", tag="app:1")
    first.destroy()
    assert len(stored().images) == 2
    second.destroy()
    assert (stored().images, stored().names) == (before.images, before.names)
    assert list(layout.image_store().glob("layers/*")) == layers
