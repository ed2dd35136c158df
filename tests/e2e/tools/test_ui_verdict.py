"""The top line of `kubette ui` in Chromium, on the default cluster. KUBETTE_PICTURES is as in test_ui.py."""

import json
import re

import pytest
from playwright.sync_api import expect

from harness.clusters import lab_errors
from harness.clusters.learner import lab
from harness.documents import page as pages
from harness.documents.page import button, judge_looks, region
from harness.processes.eventually import eventually
from kubette.tools.lab import library

pytestmark = pytest.mark.needs("chromium")

ALARM = re.compile("failing|degraded")
OUTAGES = [source.name for source in library.outages()]
REMEMBER_LINES = """
window.lines = [];
new MutationObserver(() => {
  const line = document.querySelector(".verdict");
  if (line) lines.push([line.dataset.level, line.innerText]);
}).observe(document, {subtree: true, childList: true, attributeFilter: ["data-level"]});
"""
# No journal of faults knows of these. Each has a machine, what breaks it, and what repairs it.
BY_HAND = {
    "a stopped API server": ("controlplane", "pkill -STOP -f ^kube-apiserver", "pkill -CONT -f ^kube-apiserver"),
    "a stopped kubelet": ("node01", "systemctl kill -s STOP kubelet", "systemctl kill -s CONT kubelet"),
    "no scheduler": (
        "controlplane",
        "mv /etc/kubernetes/manifests/kube-scheduler.yaml /root",
        "mv /root/kube-scheduler.yaml /etc/kubernetes/manifests",
    ),
    "no DNS": (
        "controlplane",
        "kubectl -n kube-system scale deployment coredns --replicas=0",
        "kubectl -n kube-system scale deployment coredns --replicas=2",
    ),
}
# The doctor may connect to a Service's pod, to port 9 of any pod, and through the API server to both kinds of webhook.
PORTS = {"web": 80, "discard": 9, "admission": 8443, "conversion": 8444}
TELL_CONNECTIONS = f"""
import select, socket
servers = [socket.create_server(("", port)) for port in {list(PORTS.values())}]
while True:
    for server in select.select(servers, [], [])[0]:
        server.accept()[0].close()
        print(server.getsockname()[1], flush=True)
"""


@pytest.fixture(scope="module")
def mine(new_cluster):
    cluster = new_cluster("verdict")
    cluster.up()
    yield cluster
    cluster.remove()


@pytest.fixture(scope="module")
def window(mine):
    with (
        pages.served(mine) as served,
        pages.chromium() as browser,
        pages.opened(browser, served.url, script=REMEMBER_LINES) as found,
    ):
        yield found


@pytest.fixture
def page(window):
    window.reload()
    expect_level(window, "ok")
    window.evaluate("lines.length = 0")
    return window


def expect_level(page, level):
    expect(region(page, "Whether the cluster works")).to_have_attribute("data-level", level, timeout=180_000)


def lines(page, level):
    """Return the texts that the line has had at this level."""
    return {text for had, text in page.evaluate("lines") if re.fullmatch(level, had)}


def test_ordinary_work_raises_no_alarm(page, mine):
    mine.kubectl("create", "deployment", "web", "--image=nginx", "--replicas=2")
    mine.kubectl("expose", "deployment", "web", "--port=80")
    mine.kubectl("create", "poddisruptionbudget", "web", "--selector=app=web", "--max-unavailable=1")
    mine.kubectl("create", "job", "once", "--image=busybox", "--", "true")
    # A node agent enters its node, and so hides the mounts by which a container is known.
    agent = {"name": "agent", "image": "busybox", "securityContext": {"privileged": True}}
    agent["command"] = ["nsenter", "-t", "1", "-m", "sleep", "3600"]
    spec = {"hostPID": True, "nodeName": "node02", "terminationGracePeriodSeconds": 0, "containers": [agent]}
    mine.kubectl("run", "agent", "--image=busybox", f"--overrides={json.dumps({'spec': spec})}")
    mine.kubectl("rollout", "restart", "deployment/web")
    mine.kubectl("rollout", "status", "deployment/web", timeout_s=180)
    mine.kubectl("drain", "node01", "--ignore-daemonsets", timeout_s=180)
    mine.kubectl("uncordon", "node01")
    mine("checkpoint", "quiet")
    expect(region(page, "Details")).to_contain_text("planned: kubette checkpoint quiet")
    expect_level(page, "ok")
    assert lines(page, ALARM) == set()
    expect(region(page, "Details").locator(".mark-fault, .mark-crash")).to_have_count(0)
    mine.kubectl("delete", "deployment/web", "service/web", "poddisruptionbudget/web", "job/once", "pod/agent")


def test_a_pod_that_is_said_to_run_without_a_process_is_shown_as_both(page, mine):
    for name in ("first", "second"):
        mine.kubectl("create", "namespace", name)
        mine.kubectl("-n", name, "run", f"{name}-pod", "--image=nginx", '--overrides={"spec":{"nodeName":"node02"}}')
        mine.kubectl("-n", name, "wait", f"pod/{name}-pod", "--for=condition=Ready", "--timeout=120s", timeout_s=180)
    node = region(page, "node02")
    node.get_by_role("button", name="first-pod Running").click()
    for text in ("nginx", "PodScheduled: True", "Started"):
        expect(region(page, "Details")).to_contain_text(text)

    mine.on("node02", "sh", "-c", "systemctl stop kubelet && crictl stop $(crictl ps -q --name first-pod)")
    expect(node.get_by_role("button", name="first-pod")).to_contain_text("Running, but no process")
    expect(node.get_by_role("button", name="second-pod")).to_contain_text(re.compile(r"Running \d+\w ago"))
    expect(region(page, "Details")).to_contain_text("The API says Running. The machine node02 has no process")
    expect_level(page, ALARM)
    judge_looks(page, "absent")
    page.get_by_role("combobox", name="Namespace").select_option("second")
    expect(node.locator(".pod .label")).to_have_text(["second-pod"])

    mine.on("node02", "systemctl", "start", "kubelet")
    mine.kubectl("delete", "namespace", "first", "second", timeout_s=180)
    expect_level(page, "ok")


def listener(node):
    main = {"name": "main", "image": "python", "command": ["python3", "-c", TELL_CONNECTIONS]}
    spec = {"nodeName": node, "terminationGracePeriodSeconds": 0, "containers": [main]}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": node, "labels": {"app": "shop"}}, "spec": spec}


def ways_to_listeners():
    """Return a Service, an admission webhook and a conversion webhook."""

    def thing(api_version, kind, name, **fields):
        return {"apiVersion": api_version, "kind": kind, "metadata": {"name": name}, **fields}

    def client_config(port):
        return {"service": {"namespace": "default", "name": "shop", "port": PORTS[port]}}

    ports = [{"name": name, "port": port} for name, port in PORTS.items()]
    hook = {
        "name": "shop.example.com",
        "clientConfig": client_config("admission"),
        "rules": [{"operations": ["CREATE"], "apiGroups": [""], "apiVersions": ["v1"], "resources": ["secrets"]}],
        "failurePolicy": "Ignore",
        "sideEffects": "None",
        "admissionReviewVersions": ["v1"],
    }
    version = {"served": True, "schema": {"openAPIV3Schema": {"type": "object"}}}
    converter = {"clientConfig": client_config("conversion"), "conversionReviewVersions": ["v1"]}
    definition = {
        "group": "example.com",
        "scope": "Cluster",
        "names": {"plural": "carts", "kind": "Cart"},
        "versions": [{"name": "v2", "storage": True, **version}, {"name": "v1", "storage": False, **version}],
        "conversion": {"strategy": "Webhook", "webhook": converter},
    }
    return [
        thing("v1", "Service", "shop", spec={"selector": {"app": "shop"}, "ports": ports}),
        thing("admissionregistration.k8s.io/v1", "ValidatingWebhookConfiguration", "shop", webhooks=[hook]),
        thing("apiextensions.k8s.io/v1", "CustomResourceDefinition", "carts.example.com", spec=definition),
    ]


@pytest.mark.logs("conversion webhook")
def test_the_page_notices_a_broken_network_but_reaches_the_users_programs_only_when_asked(page, mine, tmp_path):
    nodes = ("node01", "node02")

    def reached():
        return {int(port) for node in nodes for port in mine.kubectl("logs", node).split()}

    mine.kubectl.apply(*map(listener, nodes))
    mine.kubectl.wait("condition=Ready", "pods", *nodes)
    mine.kubectl.apply(*ways_to_listeners())
    mine.kubectl.wait("condition=Established", "crd/carts.example.com")
    mine.kubectl.apply({"apiVersion": "example.com/v2", "kind": "Cart", "metadata": {"name": "first"}})
    page.get_by_role("navigation").get_by_role("button", name="Why").click()

    mine.on("node02", "sysctl", "-w", "net.ipv4.ip_forward=0")
    expect_level(page, "failing")
    expect(region(page, "Details")).to_contain_text("Traffic from pods fails on node02")
    mine.on("node02", "sysctl", "-w", "net.ipv4.ip_forward=1")
    expect_level(page, "ok")
    mine("logs", f"--export={tmp_path / 'logs'}")
    assert reached() == set()

    button(page, "Run the whole doctor").click()
    eventually(reached, lambda ports: ports == set(PORTS.values()))
    mine.kubectl("delete", "validatingwebhookconfiguration/shop", "crd/carts.example.com", "service/shop")
    mine.kubectl("delete", "pods", *nodes)


def test_after_a_rollback_that_boots_the_page_has_etcds_revision(page, mine):
    mine("checkpoint", "before")
    names = (f'{{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {{"name": "c{n}"}}}}' for n in range(400))
    mine.kubectl("create", "-f", "-", stdin="\n".join(names))
    mine.kubectl("create", "deployment", "late", "--image=nginx", "--replicas=0")
    expect(page.get_by_role("button", name="late deployment")).to_be_visible()
    mine("machine", "stop", "node02")
    mine("rollback", "before", timeout_s=600)
    expect(page.get_by_role("button", name="late deployment")).to_have_count(0)
    expect_level(page, "ok")

    region(page, "Details").get_by_role("button", name=re.compile("controlplane leads")).first.click()
    page.get_by_role("button", name="coredns deployment").click()
    button(page, "YAML then").click()
    expect(region(page, "YAML then")).to_contain_text("kind: Deployment")
    button(page, "Close").click()
    region(page, "Details").get_by_role("button", name="deployment/late rolls out").click()
    page.get_by_role("button", name="late deployment").click()
    expect(region(page, "Details")).to_contain_text("no longer has the YAML of this moment")


@pytest.mark.long
@pytest.mark.parametrize("name", BY_HAND)
def test_a_breakage_by_hand_raises_an_alarm_that_ends_with_its_repair(page, mine, name):
    machine, breaking, repair = BY_HAND[name]
    mine.on(machine, "sh", "-c", breaking)
    try:
        expect_level(page, ALARM)
    finally:
        mine.on(machine, "sh", "-c", repair)
    expect_level(page, "ok")


@pytest.mark.long
@pytest.mark.parametrize(
    "fault", ["kill node01", "pause etcd", "partition node01", "disk controlplane full", "pause controller-manager"]
)
def test_a_fault_raises_an_alarm_that_ends_with_its_healing(page, mine, fault):
    mine("chaos", *fault.split())
    try:
        expect_level(page, ALARM)
    finally:
        mine("chaos", "heal", timeout_s=600)
    expect_level(page, "ok")


@pytest.mark.long
@pytest.mark.timeout(1200)
@lab_errors.marker(*OUTAGES)
@pytest.mark.parametrize("name", OUTAGES)
def test_no_outage_leaves_the_line_green(page, mine, name):
    try:
        lab(mine, "start", name)
        page.evaluate("lines.length = 0")
        expect_level(page, "failing")
        page.get_by_role("navigation").get_by_role("button", name="Why").click()
        expect(region(page, "Details").get_by_text("Asking…")).to_have_count(0)
        judge_looks(page, name)
        assert lines(page, "ok") == set()
    finally:
        lab(mine, "reset")
