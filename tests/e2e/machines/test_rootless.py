"""An ordinary user: a fresh checkout in a home of its own, one command, and the smoke test of a whole cluster; nothing
is left of it.

Run by root, who makes the user. Where an ordinary user runs the tests, all the others here say the same.
"""

import ast
import dataclasses
import json
import os
import shutil
import subprocess
import urllib.request
from collections.abc import Callable, Iterator
from pathlib import Path

import psutil
import pytest
import yaml

from harness.checks import own_boot
from harness.clusters import upstream
from harness.clusters.cluster import Cluster
from harness.images import debian_images
from harness.images.oci_images import Layout, skopeo
from harness.processes import users
from harness.processes.eventually import eventually
from harness.processes.ports import free_port
from harness.samples import unsynced_cases
from harness.samples.checkout import copy_checkout
from harness.session import isolation, judges

pytestmark = [pytest.mark.root, pytest.mark.needs("useradd", "curl"), pytest.mark.timeout(1500)]

USER = "kubette-e2e"
CHECKOUT = Path(__file__).parents[3]
INSTALL_TIMEOUT_S = 1200.0  # pip gets a small share of the CPU while other workers run clusters.
USERS_TEST = """
def test_it(kubette_cluster, chaos):
    cluster = kubette_cluster(workers=0)
    with chaos.kill("etcd", leader=True):
        pass
    assert cluster.get("namespace", "default")["status"]["phase"] == "Active"
"""


@pytest.fixture(scope="module")
def home() -> Iterator[Path]:
    with users.temporary(USER):
        yield Path(f"~{USER}").expanduser()


@pytest.fixture(scope="module")
def mine(home: Path, new_cluster: Callable[..., Cluster]) -> Cluster:
    """A cluster of that user, from a checkout of its own, started by `scripts/up`."""
    checkout = home / "kubette"
    copy_checkout(checkout, with_bytecode=True)  # test_installation.py covers sources that were never compiled.
    subprocess.run(["chown", "-R", f"{USER}:", str(home)], check=True)
    # As an administrator may have installed them, with a generous umask.
    for change in (["chown", "-R", "root:"], ["chmod", "-R", "g+w"]):
        subprocess.run([*change, checkout / "systemd"], check=True)
    cluster = new_cluster(
        "rootless",
        place=home,
        as_user=users.as_user(USER),
        program=str(checkout / ".venv/bin/kubette"),
        kubectl_program=str(checkout / ".venv/bin/kubectl"),
        api_port=free_port(),
    )
    # Where the tests run side by side only the machine's own network reaches packages; elsewhere `up` installs, as for
    # a new user.
    if isolation.outside():
        subprocess.run(
            [*isolation.outside(), *cluster.as_user, str(checkout / "scripts/install")],
            check=True,
            timeout=INSTALL_TIMEOUT_S,
        )
    command = [
        *cluster.as_user,
        str(checkout / "scripts/up"),
        f"--name={cluster.name}",
        f"--api-port={cluster.api_port}",
    ]
    done = subprocess.run(
        command, env=cluster.environment, capture_output=True, text=True, timeout=INSTALL_TIMEOUT_S, check=False
    )
    assert done.returncode == 0, f"scripts/up: exit code {done.returncode}\n{done.stdout}{done.stderr}"
    return cluster


def page(mine: Cluster, machine: str, url: str) -> str:
    return mine.on(machine, "curl", "-s", "-m", "5", url)


def test_an_ordinary_user_has_a_whole_cluster(mine: Cluster) -> None:
    nodes = mine.kubectl("get", "nodes").splitlines()
    assert nodes[0].split() == ["NAME", "STATUS", "ROLES", "AGE", "VERSION"]
    assert [line.split()[:3] for line in nodes[1:]] == [
        ["controlplane", "Ready", "control-plane"],
        ["node01", "Ready", "<none>"],
        ["node02", "Ready", "<none>"],
    ]
    assert mine.on("node01", "id", "-u") == "0\n"
    assert mine.on("node01", "systemctl", "is-active", "kubelet", "containerd") == "active\nactive\n"
    listing = mine.on("node01", "ps", "-ef")
    assert "kubelet" in listing
    assert "kube-apiserver" not in listing
    supervisor = mine.status()["pid"]
    assert psutil.Process(supervisor).username() == USER


def test_a_machine_has_its_own_boot_and_can_still_nest_containers(mine: Cluster) -> None:
    own_boot.check_reboot(mine, "node02")
    assert mine.on("node02", *own_boot.NESTED_PROC) == "1\n"


def test_the_units_are_roots_alone_whoever_installed_kubette(mine: Cluster) -> None:
    seen = mine.on("node01", "find", "/usr/lib/systemd/system", "-printf", r"%y %u:%g %m\n")
    assert set(seen.splitlines()) == {"d root:root 755", "f root:root 644", "l root:root 777"}
    assert "[PASS] 4.1.2 " in mine("audit", "cis", "4.1")


def test_deployment_service_logs_exec_and_node_port(mine: Cluster) -> None:
    kubectl = mine.kubectl
    # A node that has become Ready loses the taint that kept pods away a moment later.
    eventually(
        lambda: kubectl.jsonpath("{.items[*].spec.taints[*].key}", "nodes"), lambda keys: "not-ready" not in keys
    )
    kubectl("create", "deployment", "web", "--image=nginx", "--replicas=3")
    kubectl("expose", "deployment", "web", "--port=80")
    kubectl("expose", "deployment", "web", "--name=outside", "--port=80", "--type=NodePort")
    kubectl("rollout", "status", "deployment/web", "--timeout=60s", timeout_s=70)
    pods = kubectl.json("get", "pods", "-l", "app=web")["items"]
    assert {pod["spec"]["nodeName"] for pod in pods} == {"node01", "node02"}
    address = kubectl.jsonpath("{.spec.clusterIP}", "service", "web")
    for machine in ("controlplane", "node01", "node02"):
        eventually(
            lambda machine=machine: page(mine, machine, f"http://{address}"), lambda text: "Welcome to nginx!" in text
        )  # type: ignore[misc]
    first = pods[0]["metadata"]["name"]
    eventually(
        lambda: kubectl.exec(first, "curl -s -m 5 http://web.default.svc.cluster.local"),
        lambda text: "Welcome to nginx!" in text,
    )
    port = kubectl.jsonpath("{.spec.ports[0].nodePort}", "service", "outside")

    def from_host() -> bytes:
        with urllib.request.urlopen(f"http://127.0.0.1:{port}/", timeout=5) as answer:
            return bytes(answer.read())

    eventually(from_host, lambda body: b"Welcome to nginx!" in body)
    eventually(
        lambda: "".join(kubectl("logs", pod["metadata"]["name"]) for pod in pods),
        lambda logs: '"GET / HTTP/1.1" 200' in logs,
    )
    assert kubectl.exec(first, "hostname") == f"{first}\n"
    code, shown = kubectl.on_terminal(["exec", "-it", first, "--", "sh"], "tty\nexit 4\n")
    assert code == 4
    assert "/dev/pts/" in shown
    # A container may write where its image does: also below /usr, which is the host's and its root's.
    kubectl.exec(first, "echo changed > /usr/share/nginx/html/index.html")
    assert kubectl.exec(first, "curl -s -m 5 http://127.0.0.1/") == "changed\n"


def test_the_checker_needs_no_rights(mine: Cluster) -> None:
    assert "no violation of" in mine("check", "--for=1s", "--settle=90s", timeout_s=300)


def test_network_policies_are_enforced_without_rights(mine: Cluster) -> None:
    """Between the pods of the test before."""
    kubectl = mine.kubectl
    first, second = kubectl.json("get", "pods", "-l", "app=web")["items"][:2]

    def ask() -> int:
        return kubectl.run(
            "exec", first["metadata"]["name"], "--", "curl", "-s", "-m", "2", f"http://{second['status']['podIP']}"
        ).returncode

    eventually(ask, lambda code: code == 0)
    spec = {"podSelector": {"matchLabels": {"app": "web"}}, "policyTypes": ["Ingress"]}
    kubectl.apply(
        {"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": {"name": "deny"}, "spec": spec}
    )
    eventually(ask, lambda code: code == 28)
    kubectl("delete", "networkpolicy", "deny")
    eventually(ask, lambda code: code == 0)


def test_a_pod_runs_as_another_user(mine: Cluster) -> None:
    """With newuidmap and without it."""
    kubectl = mine.kubectl
    container = {"name": "main", "image": "busybox", "command": ["sh", "-c", "id -u; sleep 1000"]}
    spec = {
        "securityContext": {"runAsUser": 1000, "fsGroup": 2000},
        "restartPolicy": "Never",
        "containers": [container],
    }
    kubectl.apply({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "other"}, "spec": spec})
    kubectl.wait("condition=Ready", "pod/other")
    eventually(lambda: kubectl("logs", "other"), lambda logs: logs == "1000\n")
    assert kubectl.exec("other", "cat /proc/sys/net/ipv4/ping_group_range").split()[0] == "0"


def test_a_machine_is_killed_and_started(mine: Cluster) -> None:
    mine("machine", "kill", "node01")
    assert {m["name"]: m["state"] for m in mine.status()["machines"]} == {
        "controlplane": "running",
        "node01": "off",
        "node02": "running",
    }
    mine("machine", "start", "node01")
    kubectl = mine.kubectl
    eventually(
        lambda: mine.on("node01", "crictl", "ps"), lambda text: "nginx" in text, 60, what="the pods of node01 are back"
    )
    kubectl.wait("condition=Ready", "node/node01")
    kubectl("rollout", "status", "deployment/web", "--timeout=60s", timeout_s=70)

    def restarts() -> set[int]:
        on_node = kubectl.json("get", "pods", "-l", "app=web", "--field-selector=spec.nodeName=node01")["items"]
        return {pod["status"]["containerStatuses"][0]["restartCount"] for pod in on_node}

    # Node and pods are said to be as Ready as before until the kubelet has reported.
    eventually(restarts, lambda counts: counts == {1})


def test_a_normal_start_has_nothing_that_makes_faults(mine: Cluster) -> None:
    assert not (mine.home / mine.name / "chaos").exists()
    assert not [line for line in users.processes_of(USER) if line.startswith(("kubette: chaos", "kubette: tracer"))]
    assert all(
        "TracerPid:\t0\n" in Path(f"/proc/{machine['pid']}/status").read_text() for machine in mine.status()["machines"]
    )


@pytest.mark.needs("etcd", "etcdctl", "skopeo")
def test_the_real_etcd_in_pods_loses_its_leader_to_a_partition_and_recovers(
    mine: Cluster, home: Path, tmp_path
) -> None:
    image = debian_images.etcd(Layout(tmp_path / "images"))
    skopeo("copy", image, f"docker-archive:{home}/etcd.tar:store:1")
    mine("load", str(home / "etcd.tar"))
    service, members = yaml.safe_load_all((CHECKOUT / "manifests/examples/etcd.yaml").read_text())
    members["spec"]["template"]["spec"]["containers"][0]["image"] = "store:1"
    for manifest in (service, members):
        mine.kubectl.apply(manifest)
    mine.kubectl("rollout", "status", "statefulset/store", "--timeout=180s", timeout_s=190)

    def etcdctl(pod, *words):
        return mine.kubectl.run("exec", pod, "--", "etcdctl", *words).stdout

    def leaders():
        return [pod for pod in ("store-0", "store-1", "store-2") if ", true, " in etcdctl(pod, "endpoint", "status")]

    (old,) = eventually(leaders, lambda found: len(found) == 1)
    mine("chaos", "partition", f"pod/{old}", "/", "statefulset/store")
    (new,) = eventually(leaders, lambda found: len(found) == 1 and old not in found)
    eventually(lambda: etcdctl(new, "put", "news", "hello") == "OK\n")
    assert etcdctl(old, "get", "news", "--consistency=s") == ""
    mine("chaos", "heal")
    eventually(lambda: etcdctl(old, "get", "news") == "news\nhello\n")
    assert "SERVFAIL" in mine("chaos", "dns", "app=store", "fail")
    assert "the median took" in mine("chaos", "link", "app=store", "/", "app=store", "--delay=10ms")
    mine("chaos", "heal")
    mine.kubectl("delete", "statefulset/store", "service/store", "--cascade=foreground")


def test_a_power_cut_loses_unsynced_data_without_rights(mine: Cluster) -> None:
    # One case's sync would keep the names of the others, so only cases without a sync are played.
    cases = [name for name, (steps, left) in unsynced_cases.CASES.items() if not left and "sync" not in steps.lower()]

    def run_cases(action: str) -> list[object]:
        program = Path(unsynced_cases.__file__).read_text()
        commands = [
            ["python3", "-", action, "/usr/local/cases"],
            ["setpriv", "--reuid=999", "--regid=999", "--clear-groups", "python3", "-", action, "/var/tmp/cases"],
        ]
        return [ast.literal_eval(mine("ssh", "node02", "--", *command, *cases, stdin=program)) for command in commands]

    run_cases("prepare")
    mine("chaos", "disk", "w2", "lose-unsynced")
    run_cases("play")
    assert "node02 lost" in mine("chaos", "kill", "w2")
    mine("chaos", "heal")
    for outcomes in run_cases("outcome"):
        assert outcomes == {name: {} for name in cases}
    assert mine.typed("node02", "find /var/tmp/cases ! -uid 999") == ""


def test_faults_need_no_rights(mine: Cluster) -> None:
    """They are left in force: the next test's `down` ends them, and their chaos daemon."""
    assert "the leader, ended by SIGKILL" in mine("chaos", "kill", "etcd", "--leader")
    mine("chaos", "heal")
    number = mine("chaos", "delay", "pod/kube-system/coredns-*", "--resource=services").split()[1]
    mine.kubectl("label", "service", "kubernetes", "seen=late")
    assert "is held back" in mine("chaos", "wait", number)
    mine("chaos", "heal")
    mine("chaos", "partition", "w1", "/", "w2")
    assert mine.run("ssh", "node01", "--", "curl", "-sk", "-m", "0.3", "https://192.168.56.13:10250").returncode == 28
    assert "the median took" in mine("chaos", "link", "cp1", "/", "w2", "--delay=10ms")
    mine("chaos", "disk", "w1", "full", "--path=/root")
    assert "No space left on device" in mine.refused("node01", "echo some > /root/file")
    mine("chaos", "disk", "w2", "cut", "--path=/etc/hostname", "--bytes=2")
    assert mine.on("node02", "cat", "/etc/hostname") == "node0"


def test_all_machines_are_rebooted(mine: Cluster) -> None:
    def objects() -> dict[str, str]:
        listed = mine.kubectl(
            "get", "nodes,deployments,replicasets,pods,services,configmaps,secrets", "-A", "-o", "json"
        )
        return {f"{o['kind']}/{o['metadata']['name']}": o["metadata"]["uid"] for o in json.loads(listed)["items"]}

    before = objects()
    mine("down")
    assert users.processes_of(USER) == []
    mine.up()
    assert objects() == before
    assert (mine("chaos", "list"), mine.on("node02", "cat", "/etc/hostname")) == ("No faults in force.\n", "node02\n")
    mine.kubectl("rollout", "status", "deployment/web", "--timeout=60s", timeout_s=70)


def test_the_past_a_copy_and_the_clock_need_no_rights(mine: Cluster) -> None:
    mine.kubectl("create", "configmap", "mood", "--from-literal=today=fine")
    before = mine.kubectl.jsonpath("{.metadata.resourceVersion}", "configmap", "mood")
    mine("fork", "copy", timeout_s=300)
    copy = dataclasses.replace(mine, name="copy")
    try:
        copy.kubectl("delete", "configmap", "mood")
        assert copy("at", before, "get", "configmap", "mood", "-o", "jsonpath={.data.today}") == "fine"
        assert "+5m" in copy("clock", "+5m")
    finally:
        copy("down", "--purge")
    mine.kubectl("config", "use-context", f"kubette-{mine.name}")
    assert mine.kubectl.jsonpath("{.data.today}", "configmap", "mood") == "fine"


@pytest.mark.long
@pytest.mark.needs("etcd", *upstream.KUBERNETES)
def test_upstreams_programs_and_a_swap_need_no_rights(mine: Cluster, home: Path) -> None:
    (home / "bin").mkdir()
    for name in ("etcd", *upstream.KUBERNETES):
        shutil.copy(str(judges.find(name)), home / "bin")
    theirs = dataclasses.replace(mine, name="theirs", api_port=free_port())
    try:
        theirs.up(f"--upstream={home}/bin", "--workers=0")
        theirs("swap", "etcd", str(judges.find("etcd")), timeout_s=upstream.SWAP_TIMEOUT_S)
        assert not upstream.is_python(theirs, "kube-apiserver")
    finally:
        theirs.run("down", "--purge")
        mine.kubectl("config", "use-context", f"kubette-{mine.name}")


@pytest.mark.long
@pytest.mark.parametrize("family", ["ipv6", "dual"])
def test_ipv6_and_the_way_to_a_node_need_no_rights(mine: Cluster, family: str) -> None:
    other = dataclasses.replace(mine, name=family, api_port=free_port())
    try:
        other.up(f"--ip-family={family}", "--workers=1")
        other.kubectl("create", "deployment", "web", "--image=nginx", "--replicas=2")
        only_ipv6 = '--overrides={"spec":{"ipFamilies":["IPv6"]}}'
        other.kubectl("expose", "deployment", "web", "--type=NodePort", "--port=80", only_ipv6)
        other.kubectl("rollout", "status", "deployment/web", "--timeout=120s", timeout_s=130)
        port = other.kubectl.jsonpath("{.spec.ports[0].nodePort}", "service", "web")
        addresses = other.kubectl.jsonpath('{.status.addresses[?(@.type=="InternalIP")].address}', "node/controlplane")
        curl = ("curl", "-gs", "--noproxy", "*", "-m", "5", f"http://[{addresses.split()[-1]}]:{port}")
        eventually(lambda: "Welcome to nginx" in other.run("network", "run", "--", *curl).stdout)
    finally:
        other.run("down", "--purge")
        mine.kubectl("config", "use-context", f"kubette-{mine.name}")


def test_the_plugin_of_pytest_needs_no_rights(mine: Cluster, home: Path) -> None:
    python = str(Path(mine.program).with_name("python"))
    (home / "test_mine.py").write_text(USERS_TEST)
    environment = {name: value for name, value in os.environ.items() if not name.startswith("PYTEST_")}
    done = subprocess.run(
        [*mine.as_user, python, "-m", "pytest", "-q", "test_mine.py"],
        env=environment,
        capture_output=True,
        text=True,
        check=False,
    )
    assert "1 passed" in done.stdout, done.stdout + done.stderr


def test_down_leaves_nothing(mine: Cluster) -> None:
    mine("down", "--purge")
    assert users.processes_of(USER) == []
    assert {path.name for path in mine.home.iterdir()} <= {".images"}  # A purge spares the images that were loaded.
    assert "rootless" not in mine.kubeconfig.read_text()
    mounts = Path("/proc/self/mountinfo").read_text()
    assert str(mine.home) not in mounts
