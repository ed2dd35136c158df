"""What the page says of a cluster's workloads, and what it does with a user's text. An ordinary user runs both."""

import re
import shutil
import tempfile
from pathlib import Path

import pytest
from playwright.sync_api import expect

from harness.clusters import lost_nodes
from harness.documents import page as pages
from harness.documents.page import button, region
from harness.processes import users
from harness.processes.eventually import eventually

pytestmark = [pytest.mark.root, pytest.mark.needs("chromium")]

ETCDCTL = (
    "etcdctl --cacert=/etc/kubernetes/pki/etcd/ca.crt --cert=/etc/kubernetes/pki/etcd/server.crt "
    "--key=/etc/kubernetes/pki/etcd/server.key"
)
REMEMBER_LINES = """
const line = document.querySelector(".verdict");
window.lines = [];
new MutationObserver(() => lines.push(line.innerText)).observe(line, {subtree: true, characterData: true});
"""


@pytest.fixture(scope="module")
def mine(new_cluster):
    with tempfile.TemporaryDirectory() as folder:
        shutil.chown(folder, "nobody")
        cluster = new_cluster("claims", Path(folder), as_user=users.as_nobody())
        try:
            config = Path(folder, "config.yaml")
            config.write_text(lost_nodes.QUICK_CONFIG)
            cluster.up(f"--config={config}")
            yield cluster
        finally:
            cluster.remove()


@pytest.fixture(scope="module")
def window(mine):
    with pages.served(mine) as served, pages.chromium() as browser, pages.opened(browser, served.url) as found:
        yield found


@pytest.fixture
def page(window, mine):
    window.reload()
    yield window
    mine.kubectl("delete", "deployments,pods", "--all", "--grace-period=1", timeout_s=120)


def workload(page, name):
    return region(page, "Workloads and services").get_by_role("button", name=f"{name} deployment")


def run_pod(cluster, name, **spec):
    spec = {"terminationGracePeriodSeconds": 0, **spec}
    cluster.kubectl.apply({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec})


def shell(name, script, **fields):
    return {"name": name, "image": "busybox", "command": ["sh", "-c", script], **fields}


def test_a_quiet_moment_has_its_yaml_when_etcd_has_compacted_the_last_change(page, mine):
    def revision():
        return int(mine.kubectl.jsonpath("{.metadata.resourceVersion}", "lease/kube-scheduler", "-n", "kube-system"))

    def shown():
        return int(re.search(r"revision (\d+)", page.locator(".moment b").inner_text())[1])

    mine.kubectl("create", "deployment", "old", "--image=nginx", "--replicas=0")
    mine.kubectl.wait("condition=Available", "deployment/old")
    workload(page, "old").click()
    settled = revision()
    quiet = eventually(revision, lambda found: found > settled + 5)
    eventually(shown, lambda found: found > quiet + 5)
    page.get_by_role("slider").fill("9999")
    expect(page.get_by_text("As it was at")).to_be_visible()
    mine.typed("controlplane", f"{ETCDCTL} compact {quiet}")
    mine.kubectl("scale", "deployment/old", "--replicas=1")
    button(page, "YAML then").click()
    expect(region(page, "YAML then")).to_contain_text("replicas: 0")


def test_an_edit_is_saved_although_the_object_has_changed_and_is_never_dropped_unasked(page, mine):
    mine.kubectl("create", "deployment", "web", "--image=nginx")
    workload(page, "web").click()
    button(page, "Edit YAML").click()
    editor = page.get_by_role("textbox", name="YAML")
    aside = page.get_by_role("group", name="The schema's help")
    editor.get_by_text("progressDeadlineSeconds").click()
    page.keyboard.press("End")
    page.keyboard.insert_text("\n  minReadySecs: 1")
    mine.kubectl("scale", "deployment/web", "--replicas=2")
    expect(page.get_by_role("spinbutton", name="Replicas")).to_have_value("2")

    questions = []
    page.on("dialog", listener := lambda dialog: (questions.append(dialog.type), dialog.dismiss()))
    for name in ("Reload", "Close Edit YAML", "Edit YAML"):
        button(page, name).click()
    page.evaluate("location.reload()")
    page.remove_listener("dialog", listener)
    assert questions == ["confirm", "confirm", "confirm", "beforeunload"]

    button(aside, "Save").click()
    expect(aside).to_contain_text('unknown field "spec.minReadySecs"')
    editor.get_by_text("minReadySecs").click()
    page.keyboard.press("End")
    for _ in "s: 1":
        page.keyboard.press("Backspace")
    page.keyboard.insert_text("onds: 1")
    button(aside, "Check").click()
    expect(aside).to_contain_text("deployment.apps/web edited (server dry run)")
    assert mine.kubectl.jsonpath("{.spec.minReadySeconds}", "deployment/web") == ""
    button(aside, "Save").click()
    expect(editor).to_contain_text("replicas: 2")
    assert mine.kubectl.jsonpath("{.spec.minReadySeconds} {.spec.replicas}", "deployment/web") == "1 2"
    button(page, "Close Edit YAML").click()
    expect(editor).to_have_count(0)


def test_the_cause_and_the_log_are_those_of_the_container_that_fails(page, mine):
    idle = shell("main", "echo main is fine; exec sleep 3600")
    probe = {"exec": {"command": ["sh", "-c", "echo the cache is cold; exit 1"]}, "periodSeconds": 1}
    run_pod(mine, "probed", containers=[idle, shell("cache", "echo warming; exec sleep 3600", readinessProbe=probe)])
    first = [shell("fine", "true"), shell("migrate", "echo error: no such table; exit 3")]
    run_pod(mine, "blocked", containers=[idle], initContainers=first)
    for pod, cause, log in (("probed", "the cache is cold", "warming"), ("blocked", "no such table", "no such table")):
        page.locator(".picture").get_by_role("button", name=pod).click()
        expect(region(page, "Why").locator(".cause, .reason").filter(has_text=cause)).not_to_have_count(0)
        button(page, "Logs").click()
        expect(region(page, "Logs")).to_contain_text(log)


def test_an_error_of_the_doctor_has_its_age_and_goes_with_its_cause(page, mine):
    line = region(page, "Whether the cluster works")
    mine.kubectl("run", "typo", "--image-pull-policy=Never", "--image=ngnix")
    page.get_by_role("navigation").get_by_role("button", name="Why").click()
    problems = page.get_by_role("list", name="Problems")
    expect(problems).to_contain_text(re.compile(r"The doctor has found an error \(\d+s ago\)\."))
    expect(problems).to_contain_text("The pod default/typo fails.")
    page.evaluate(REMEMBER_LINES)
    mine.kubectl("delete", "pod", "typo")
    expect(line).to_contain_text("The cluster works.")
    assert "Checking the cluster." in map(str.strip, page.evaluate("lines"))  # The repair has outdated the trial.


def test_the_replica_that_survives_a_dead_worker_is_counted(page, mine):
    deployment = lost_nodes.deployment("shop", 3)
    deployment["spec"]["template"]["spec"]["topologySpreadConstraints"][0]["nodeTaintsPolicy"] = "Honor"
    deployment["spec"]["template"]["spec"]["topologySpreadConstraints"][0]["whenUnsatisfiable"] = "DoNotSchedule"
    mine.kubectl.apply(deployment)
    mine.kubectl("rollout", "status", "deployment/shop", timeout_s=180)
    nodes = [pod["spec"]["nodeName"] for pod in lost_nodes.pods(mine.kubectl).values()]
    worker = max(nodes, key=nodes.count)
    assert nodes.count(worker) == 2
    button(region(page, worker), worker).click()
    button(region(page, "Details"), "Kill").click()
    lost_nodes.wait_unknown(mine.kubectl, worker, is_long=False)
    mine.kubectl.wait("jsonpath={.status.readyReplicas}=1", "deployment/shop")
    expect(workload(page, "shop")).to_have_text("shop deployment 1/3")
    page.get_by_role("navigation").get_by_role("button", name="Why").click()
    expect(page.get_by_role("list", name="Problems")).to_contain_text("default/shop has 1 of 3 pods ready.")
    expect(region(page, "Whether the cluster works")).not_to_contain_text("is down")
    mine("chaos", "heal", timeout_s=600)
