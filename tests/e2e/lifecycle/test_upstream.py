"""`kubette up --upstream`: three control planes of upstream's programs, and kubette's tools on them.

The real etcd is Debian's, because conda-forge's Kubernetes has none. The other combinations take `--long`.
"""

import os
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from playwright.sync_api import expect

import kubette
from harness.checks import own_boot
from harness.clusters import upstream
from harness.clusters.cluster import CONTROL_PLANE, Cluster
from harness.clusters.upstream import SWAP_TIMEOUT_S
from harness.documents import page as pages
from harness.kube_api import current_etcd
from harness.processes.eventually import eventually
from harness.session import judges
from kubette.cluster.upstream import etcd_support, inspection

pytestmark = [pytest.mark.needs("etcd", judges.CURRENT_ETCD, *upstream.KUBERNETES), pytest.mark.timeout(1200)]

SERVERS = ("controlplane", "controlplane02", "controlplane03")
PATIENCE_S = 600.0
SUITE = """
def test_it(kubette_cluster):
    assert '"compiler": "gc"' in kubette_cluster().kubectl("get", "--raw", "/version")
"""


def start_web(cluster: Cluster) -> None:
    cluster.kubectl("create", "deployment", "web", "--image=nginx")
    cluster.kubectl("rollout", "status", "deployment/web", timeout_s=PATIENCE_S)


def web_containers(cluster: Cluster) -> str:
    return cluster.kubectl.jsonpath("{.items[*].status.containerStatuses[*].containerID}", "pods", "-lapp=web")


def assert_upstreams(cluster: Cluster, components: tuple[str, ...] = CONTROL_PLANE) -> None:
    owners = upstream.owners(cluster)
    assert {name for name, owner in owners.items() if owner == "upstream"} == set(components)
    for name in components:
        eventually(lambda: not upstream.is_python(cluster, name), timeout_s=PATIENCE_S)


@pytest.fixture(scope="module")
def ha(new_cluster: Callable[..., Cluster]) -> Iterator[Cluster]:
    made = new_cluster("upstream")
    with current_etcd.added_to(judges.UPSTREAM) as programs:
        made.up("--control-planes=3", "--workers=0", f"--upstream={programs}")
    start_web(made)
    yield made
    made.remove()


def test_the_programs_are_upstreams_and_status_says_so(ha: Cluster) -> None:
    assert '"upstream" (v1.34.3)' in ha.up_output
    assert "too old" not in ha.up_output
    assert_upstreams(ha)
    assert '"compiler": "gc"' in ha.kubectl("get", "--raw", "/version")
    rows = [line.split()[:3] for line in ha("status").splitlines()]
    assert ["kube-apiserver", "upstream", "v1.34.3"] in rows
    assert ["kubelet", "kubette", "-"] in rows


def test_doctor_finds_nothing_wrong(ha: Cluster) -> None:
    eventually(lambda: ha.run("doctor").stdout, lambda report: "no failure found" in report, PATIENCE_S)


def test_trace_reads_upstreams_records_and_says_what_they_lack(ha: Cluster) -> None:
    done = ha.run("trace", "deployment/web")
    assert "replicaset-controller" in done.stdout, done.stderr
    assert ": index " in done.stdout
    assert "does not record when it authenticated" in done.stderr


def test_the_clock_is_refused_with_the_reason(ha: Cluster) -> None:
    for words in (("clock", "+5m"), ("clock", "--speed=10"), ("chaos", "clock", "controlplane", "+5m")):
        done = ha.run(*words)
        assert done.returncode == 1
        assert "expire healthy nodes and leases" in done.stderr


@pytest.mark.needs("chromium")
def test_the_page_shows_whose_program_each_component_is(ha: Cluster) -> None:
    with pages.served(ha) as served, pages.chromium() as browser, pages.opened(browser, served.url) as page:
        machine = page.get_by_role("region", name="controlplane", exact=True)
        expect(machine.get_by_role("button", name="· upstream")).to_have_count(4)
        machine.get_by_role("button", name="etcd · upstream").click()
        expect(page.get_by_text("upstream's 3.")).to_be_visible()
        machine.get_by_role("button", name="kubelet").click()
        expect(page.get_by_text("kubette's", exact=True)).to_be_visible()


def test_faults_and_a_swap_lose_no_write_and_restart_no_pod(ha: Cluster) -> None:
    before = web_containers(ha)
    with upstream.checked(ha):
        assert "ended by SIGKILL" in ha("chaos", "kill", "etcd", "--leader", "--for=1s", timeout_s=PATIENCE_S)
        ha("swap", "etcd", *current_etcd.command(), timeout_s=SWAP_TIMEOUT_S)
    assert upstream.owners(ha)["etcd"] == "custom"
    assert web_containers(ha) == before


def test_a_swap_that_fails_on_the_second_machine_goes_back_on_both(ha: Cluster, tmp_path: Path) -> None:
    """On the first machine, the script starts kubette's scheduler."""
    commands = f'[ "$(uname -n)" = controlplane ] && exec kube-scheduler "$@"; echo {upstream.LAST_WORDS}'
    program = upstream.script(tmp_path / "my-scheduler", f'[ "$1" = --version ] && exit; {commands}')
    with pytest.raises(kubette.PhaseError, match="on controlplane02 exited; the previous program runs") as failure:
        kubette.Cluster.open(ha.name, home=ha.home).swap("kube-scheduler", program)
    assert failure.value.tail == [upstream.LAST_WORDS]
    assert upstream.owners(ha)["kube-scheduler"] == "upstream"
    assert not any(upstream.is_python(ha, "kube-scheduler", machine) for machine in SERVERS)


def test_a_backup_is_restored(ha: Cluster) -> None:
    ha.kubectl("create", "configmap", "kept")
    assert "verified" in ha("backup", timeout_s=PATIENCE_S)
    ha.kubectl("create", "configmap", "lost")
    ha("restore", "--yes", timeout_s=PATIENCE_S)
    names = eventually(lambda: ha.kubectl("get", "configmaps", "--output=name"), timeout_s=PATIENCE_S).split()
    assert "configmap/kept" in names
    assert "configmap/lost" not in names


def test_a_fork_has_the_same_programs_and_outlives_its_original(ha: Cluster) -> None:
    """This is the last test of that cluster, because it removes it."""
    programs = ha.status()["programs"]
    ha("down", timeout_s=PATIENCE_S)
    copy = Cluster("upstream-fork", ha.directory)
    try:
        ha("fork", copy.name, f"--api-port={copy.api_port}", timeout_s=PATIENCE_S)
        ha("down", "--purge")
        assert copy.status()["programs"] == programs
        assert "web" in eventually(lambda: copy.kubectl("get", "deployments"), timeout_s=PATIENCE_S)
        assert not upstream.is_python(copy, "kube-apiserver")
    finally:
        copy.run("down", "--purge")


def watch_from_zero(cluster: Cluster) -> str:
    query = "watch=true&resourceVersion=0&allowWatchBookmarks=true&timeoutSeconds=1"
    return cluster.kubectl("get", "--raw", f"/api/v1/namespaces?{query}")


@pytest.mark.long
@pytest.mark.parametrize("how", ["kubeadm", "systemd"])
def test_without_etcd_in_the_directory_upstream_accepts_ours(new_cluster: Callable[..., Cluster], how: str) -> None:
    cluster = new_cluster(f"our-etcd-{how}")
    assert "etcd is kubette's" in cluster.up(f"--upstream={judges.UPSTREAM}", f"--style={how}", "--workers=0")
    assert_upstreams(cluster, upstream.KUBERNETES)
    assert '"ADDED"' in watch_from_zero(cluster)
    cluster.remove()


@pytest.mark.long
def test_an_old_etcd_is_reported_until_it_is_replaced(new_cluster: Callable[..., Cluster], tmp_path: Path) -> None:
    for name in CONTROL_PLANE:
        (tmp_path / name).symlink_to(str(judges.find(name)))
    version = inspection.upstream(tmp_path / "etcd").version
    if not etcd_support.is_too_old(version):
        pytest.skip(f"this computer's etcd {version} is new enough")
    complaint = f"etcd {version} is too old"
    cluster = new_cluster("old-etcd")
    assert complaint in cluster.up(f"--upstream={tmp_path}", "--style=systemd", "--workers=0")
    assert "RequestWatchProgress is disabled" in watch_from_zero(cluster)
    cluster("down")
    assert complaint in cluster.up()
    eventually(lambda: cluster.run("doctor").stdout, lambda report: complaint in report)
    assert complaint in cluster.run("swap", "etcd", str(tmp_path / "etcd"), timeout_s=SWAP_TIMEOUT_S).stderr
    cluster("swap", "etcd", *current_etcd.command(), timeout_s=SWAP_TIMEOUT_S)
    cluster("down")
    assert "too old" not in cluster.up()
    assert '"ADDED"' in watch_from_zero(cluster)
    assert "too old" not in cluster.run("doctor").stdout
    cluster.remove()


@pytest.mark.long
def test_a_downloaded_release_runs_as_units_and_comes_back_after_down(
    new_cluster: Callable[..., Cluster], monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster = new_cluster("downloaded")
    with upstream.mirror({name: Path(str(judges.find(name))) for name in CONTROL_PLANE}) as mirror:
        for name, value in mirror.environment.items():
            monkeypatch.setenv(name, value)
        cluster.up("--upstream=v1.34.3", "--style=systemd", "--control-planes=3", "--workers=0")
    start_web(cluster)
    cluster("down")
    cluster.up()
    assert_upstreams(cluster)
    cluster.remove()


@pytest.mark.long
@pytest.mark.root
@pytest.mark.needs("ctr", "runc", "iptables-restore", "/usr/lib/cni/ptp", "kubelet", "kube-proxy")
@pytest.mark.parametrize("how", ["kubeadm", "systemd"])
def test_with_containerd_the_kubelet_and_kube_proxy_are_upstreams_too(
    new_cluster: Callable[..., Cluster], how: str
) -> None:
    cluster = new_cluster(f"nodes-{how}")
    with current_etcd.added_to(judges.UPSTREAM) as programs:
        output = cluster.up(f"--upstream={programs}", "--runtime=containerd", f"--style={how}", "--workers=1")
    assert "NetworkPolicies are not enforced" in output
    start_web(cluster)
    assert_upstreams(cluster, (*CONTROL_PLANE, "kubelet", "kube-proxy"))
    cluster.kubectl("expose", "deployment", "web", "--port=80")
    before = web_containers(cluster)
    for name in ("kubelet", "kube-proxy"):
        cluster("swap", name, str(judges.find(name)), timeout_s=SWAP_TIMEOUT_S)
    fetch = ("exec", "deployment/web", "--", "curl", "-sSm5", "web")
    assert "Welcome" in eventually(lambda: cluster.kubectl(*fetch), timeout_s=PATIENCE_S)
    assert web_containers(cluster) == before
    own_boot.check_reboot(cluster, "node01", "kill")
    cluster.remove()


@pytest.mark.long
def test_one_option_runs_a_test_suite_against_upstream(tmp_path: Path) -> None:
    (tmp_path / "test_suite.py").write_text(SUITE)
    done = subprocess.run(
        [sys.executable, "-m", "pytest", "-o", "kubette_boot_ahead=false", f"--kubette-upstream={judges.UPSTREAM}"],
        cwd=tmp_path,
        env={**os.environ, "KUBETTE_HOME": str(tmp_path / "home")},
        capture_output=True,
        text=True,
        check=False,
    )
    assert "1 passed" in done.stdout, done.stdout + done.stderr
