"""`kubette ui` in Chromium, on a cluster with three control planes: each thing once, as a user would do it.

With KUBETTE_PICTURES=FOLDER the views that are judged for readability are saved there, to be looked at.
The long test looks for a leak during twelve minutes, or as many seconds as KUBETTE_UI_SOAK_S says.
"""

import itertools
import json
import os
import re
import time
from collections.abc import Callable, Iterator

import psutil
import pytest
from playwright.sync_api import Locator, Page, expect

from harness.clusters.cluster import Cluster
from harness.documents import page as pages
from harness.documents.page import button, judge_looks, region
from harness.processes.eventually import eventually

pytestmark = pytest.mark.needs("chromium")

LANES = ["kubectl", "API server", "etcd", "watch", "controller", "scheduler", "kubelet", "runtime", "proxy"]
MARKUP = "<img src=x onerror=document.title=1>"
REMEMBER_SOCKETS = (
    "window.sockets = []; window.WebSocket = class extends WebSocket { constructor(url) { super(url); if "
    "(url.endsWith('/world')) sockets[0] = this; } }"
)


@pytest.fixture(scope="module")
def ha(new_cluster: Callable[..., Cluster]) -> Iterator[Cluster]:
    made = new_cluster("e2e-ui")
    made.up("--control-planes=3", "--workers=1")
    yield made
    made.remove()


@pytest.fixture(scope="module")
def served(ha: Cluster) -> Iterator[pages.Served]:
    with pages.served(ha) as found:
        yield found


@pytest.fixture(scope="module")
def window(served: pages.Served) -> Iterator[Page]:
    with pages.chromium() as browser, pages.opened(browser, served.url, script=REMEMBER_SOCKETS) as found:
        yield found


@pytest.fixture
def page(window: Page) -> Page:
    window.set_viewport_size(pages.WIDE)
    window.reload()
    expect(region(window, "node01")).to_be_visible()
    return window


def chip(page: Page, card: str, name: str) -> Locator:
    return region(page, card).get_by_role("button", name=re.compile(f"^{name}"))


def do(page: Page, name: str, line: str) -> None:
    """Click in the panel; the command that it stands for is shown, and ends well."""
    button(region(page, "Details"), name).click()
    newest = region(page, "Commands").locator(".outcome").first
    expect(newest).to_contain_text(line)
    expect(newest.locator(".badge")).not_to_have_text("running")
    assert newest.locator(".badge").inner_text() == "done", newest.inner_text()


def test_a_request_is_drawn_from_kubectl_to_the_proxy(page: Page, ha: Cluster) -> None:
    button(page, "Request").click()
    button(page, "Run").click()
    expect(page.locator(".stations .reached")).to_have_count(len(LANES))
    steps = page.get_by_role("list", name="Steps").get_by_role("listitem")
    expect(steps.filter(has_text="fsync on")).to_have_count(3)
    assert list(dict.fromkeys(steps.locator(".lane").all_inner_texts()))[:6] == LANES[:6]
    quorum = steps.filter(has_text="Quorum")
    revision = re.findall(r"revision (\d+)", quorum.inner_text())[0]
    assert ha("at", revision, "get", "deployment/web", "-o=jsonpath={.metadata.resourceVersion}") == revision
    judge_looks(page, "request")

    admitted = steps.filter(has_text="Admitted")
    admitted.get_by_role("button").first.click()
    record = json.loads(admitted.get_by_role("group", name="Log line").inner_text())
    assert any(
        record["auditID"] in log.read_text() for log in ha.home.glob("*/machines/*/var/log/kubernetes/audit/audit.log")
    )
    expect(admitted.get_by_role("group", name="Source")).to_contain_text("async def admit(")
    button(admitted, "Edit YAML").click()
    expect(page.get_by_role("textbox", name="YAML")).to_contain_text("kind: Deployment")
    button(page, "Stop").click()


def test_what_is_typed_in_a_terminal_is_recorded_also_when_it_is_refused(page: Page, ha: Cluster) -> None:
    button(page, "Request").click()
    button(page, "Record").click()
    expect(page.get_by_text("Recording. Type")).to_be_visible()
    ha.kubectl("create", "configmap", "typed")
    assert ha.kubectl.run("delete", "configmap", "typed", "--as=nobody").returncode
    steps = page.get_by_role("list", name="Steps")
    for text in ("Asks to create configmaps/typed", "Quorum", "Forbidden", "Refused: 403"):
        expect(steps).to_contain_text(text)
    button(page, "Stop").click()
    ha.kubectl("delete", "configmap", "typed")


def test_a_workload_is_edited_scaled_entered_and_read(page: Page, ha: Cluster) -> None:
    script = f"echo '{MARKUP}'; trap exit TERM; sleep 3600 & wait"
    ha.kubectl("create", "deployment", "talker", "--image=busybox", "--replicas=0", "--", "sh", "-c", script)
    chip(page, "Workloads and services", "talker").press("Enter")
    expect(page.get_by_role("heading", name="talker")).to_be_focused()
    page.get_by_role("spinbutton", name="Replicas").fill("1")
    line = "kubectl scale deployment/talker -n default --replicas=1"
    button(region(page, "Details"), f"Copy: {line}").click()
    assert page.evaluate("navigator.clipboard.readText()") == line
    do(page, "Scale", line)
    expect(chip(page, "Workloads and services", "talker")).to_contain_text("1/1")

    button(page, "Edit YAML").click()
    editor, aside = page.get_by_role("textbox", name="YAML"), page.get_by_role("group", name="The schema's help")
    editor.get_by_text("progressDeadlineSeconds").click()
    expect(aside).to_contain_text("Deployment.spec.progressDeadlineSeconds integer")
    page.keyboard.press("End")
    page.keyboard.type("\nminRea")
    page.get_by_role("option", name="minReadySeconds").click()
    page.keyboard.type("soon")
    button(aside, "Check").click()
    expect(aside).to_contain_text("soon")
    judge_looks(page, "editor")
    editor.focus()
    for key in ("Backspace",) * 4 + ("1",):
        page.keyboard.press(key)
    button(aside, "Save").click()
    expect(aside).to_contain_text("deployment.apps/talker edited")
    assert ha.kubectl("get", "deployment/talker", "-o=jsonpath={.spec.minReadySeconds}") == "1"

    chip(page, "node01", "talker").click()
    button(page, "Logs").click()
    expect(region(page, "Logs")).to_contain_text(MARKUP)
    assert page.locator("main img").count() == 0
    button(page, "Exec").click()
    terminal = region(page, "Exec").locator(".xterm-rows")
    expect(terminal).to_contain_text("#")
    page.keyboard.type("echo $((6 * 7)) on $(hostname)\n")
    expect(terminal).to_contain_text("42 on talker-")
    judge_looks(page, "terminal")


@pytest.mark.parametrize(
    ("name", "tool", "word"), [("^coredns-.* Running", "Logs", "logs"), ("^node01$", "Shell", "ssh")]
)
def test_a_command_that_only_shows_ends_with_its_page(
    page: Page, served: pages.Served, name: str, tool: str, word: str
) -> None:
    def commands() -> list[psutil.Process]:
        return [
            child
            for child in psutil.process_iter(["ppid", "cmdline"])
            if child.info["ppid"] == served.process.pid and word in (child.info["cmdline"] or ())
        ]

    eventually(lambda: not commands())  # those of the page before
    page.get_by_role("button", name=re.compile(name)).first.click()
    button(page, tool).click()
    (command,) = eventually(commands)
    page.reload()
    eventually(lambda: not command.is_running())


def test_a_pending_pod_and_failing_ones_tell_why(page: Page, ha: Cluster) -> None:
    for name in ("crash-a", "crash-b"):
        ha.kubectl(
            "run",
            name,
            "--image=busybox",
            "--restart=Never",
            "--",
            "sh",
            "-c",
            "echo cannot reach the database; exit 1",
        )
    ha.kubectl("run", "greedy", "--image=nginx", '--overrides={"spec":{"resources":{"requests":{"cpu":"999"}}}}')
    chip(page, "Pods without a node", "greedy").click()
    why = region(page, "Why")
    expect(why.get_by_role("listitem").filter(has_text="node01")).to_contain_text("Insufficient cpu")
    expect(why.get_by_role("listitem").filter(has_text="controlplane02")).to_contain_text("untolerated taint")
    expect(why).to_contain_text("FailedScheduling")
    judge_looks(page, "pending")

    chip(page, "node01", "crash-a").click()
    expect(why.get_by_role("group", name="Last lines of the log")).to_have_text("cannot reach the database")
    expect(why).to_contain_text("ended with exit code 1")
    page.get_by_role("navigation").get_by_role("button", name="Why").click()
    lines = region(page, "Details").locator("summary")
    expect(lines.filter(has_text="2 pods")).to_have_count(1)
    expect(lines.filter(has_text="pod/greedy")).not_to_contain_text("pod-unschedulable")
    ha.kubectl("delete", "pod", "crash-a", "crash-b", "greedy", "--wait=false")


def test_the_time_line_leads_back_to_a_death_and_an_eviction(page: Page, ha: Cluster) -> None:
    ha.kubectl("create", "deployment", "shop", "--image=nginx")
    expect(chip(page, "node01", "shop")).to_have_accessible_name(re.compile("Running"))
    ha.on("node01", "systemctl", "kill", "--signal=KILL", "kubelet")
    expect(chip(page, "node01", "kubelet")).to_contain_text("dead")
    ha.on("node01", "systemctl", "restart", "kubelet")
    expect(chip(page, "node01", "kubelet")).to_have_accessible_name("kubelet running")
    button(page, "node01").click()
    do(page, "Drain", "kubectl drain node01")
    expect(chip(page, "node01", "shop")).to_have_count(0)
    button(page, "Close").click()
    expect(page.get_by_role("button", name=re.compile("eviction: shop-.* is evicted from node01"))).not_to_have_count(0)

    region(page, "Details").get_by_role("button", name="kubelet on node01 was killed by SIGKILL").first.click()
    expect(chip(page, "node01", "kubelet")).to_contain_text("dead")
    chip(page, "node01", "shop").click()
    expect(button(page, "Delete")).to_be_disabled()
    button(page, "YAML then").click()
    expect(region(page, "YAML then")).to_contain_text("phase: Running")
    judge_looks(page, "past")
    slider = page.get_by_role("slider")
    slider.press("ArrowLeft")
    expect(chip(page, "node01", "kubelet")).to_have_accessible_name("kubelet running")
    box = slider.bounding_box()
    assert box is not None
    slider.drag_to(slider, source_position={"x": box["width"] - 20, "y": 12}, target_position={"x": 0, "y": 12})
    expect(chip(page, "Workloads and services", "shop")).to_have_count(0)
    button(page, "Back to now").click()
    expect(region(page, "node01")).to_contain_text("Cordoned")
    ha.kubectl("uncordon", "node01")


def test_faults_are_made_by_click_and_seen_as_they_hit(page: Page, ha: Cluster) -> None:
    etcd = region(page, "etcd and the network")
    expect(etcd).to_contain_text("quorum: 3 of 3")
    leader, _, term, commit = etcd.get_by_role("row").filter(has_text="leader").locator("th, td").all_inner_texts()
    assert int(commit) > 100
    chip(page, leader, "etcd").click()
    do(page, "Pause", f"kubette chaos --name={ha.name} pause etcd {leader}")
    expect(chip(page, leader, "etcd")).to_contain_text("paused")
    expect(etcd.get_by_role("row").filter(has_text="silent").get_by_role("rowheader")).to_have_text([leader])
    expect(
        etcd.get_by_role("row").filter(has_text=re.compile(r"(?<!no )leader")).get_by_role("cell").nth(1)
    ).not_to_have_text(term)
    expect(page.get_by_role("button", name=re.compile(r"election: \w+ leads etcd in term"))).not_to_have_count(0)
    do(page, "Heal", "heal")

    button(page, leader).click()
    do(page, "Partition", f"partition {leader}")
    expect(region(page, leader)).to_contain_text("cut off from all others")
    expect(etcd.get_by_role("img")).to_have_accessible_name(re.compile("cut between"))
    expect(etcd).to_contain_text("no leader")
    page.set_viewport_size(pages.NARROW)
    button(page, "Cluster").click()
    judge_looks(page, "partition")
    do(page, "Heal", "heal")
    expect(etcd).to_contain_text("quorum: 3 of 3")

    button(page, "node01").click()
    do(page, "Kill", "kill node01")
    expect(region(page, "node01").locator(".badge")).to_have_text("off")
    expect(chip(page, "node01", "kubelet")).to_have_accessible_name("kubelet dead")
    page.evaluate("sockets[0].close()")
    page.wait_for_function("() => sockets[0].readyState === WebSocket.OPEN")
    do(page, "Heal", "heal")
    expect(chip(page, "node01", "kubelet")).to_have_accessible_name("kubelet running")


@pytest.mark.long
def test_the_page_follows_the_members_of_etcd(page: Page, ha: Cluster) -> None:
    ha("machine", "add", "--control-plane", timeout_s=600)
    expect(region(page, "etcd and the network")).to_contain_text("quorum: 4 of 4")
    ha("machine", "remove", "controlplane04", timeout_s=600)
    expect(region(page, "etcd and the network")).to_contain_text("quorum: 3 of 3")


@pytest.mark.long
@pytest.mark.timeout(0)
def test_a_page_that_is_left_open_through_faults_reconnects_and_leaks_nothing(
    page: Page, ha: Cluster, served: pages.Served
) -> None:
    inspector, server = page.context.new_cdp_session(page), psutil.Process(served.process.pid)
    inspector.send("Performance.enable")
    faults = (
        ("kill", "etcd", "--leader"),
        ("partition", "cp2"),
        ("kill", "node01"),
        ("pause", "kube-apiserver", "cp1"),
        ("kill", "cp3"),
    )

    def suffer(round: int, fault: tuple[str, ...]) -> None:
        ha("chaos", *fault)
        page.evaluate("sockets[0].close()")
        ha("chaos", "heal", timeout_s=600)
        eventually(
            lambda: ha.kubectl.run("create", "deployment", f"round-{round}", "--image=nginx", "--replicas=0").stdout,
            timeout_s=120,
        )
        expect(chip(page, "Workloads and services", f"round-{round}")).to_be_visible()
        eventually(
            lambda: ha.kubectl.run("delete", "deployment", f"round-{round}", "--ignore-not-found").returncode == 0,
            timeout_s=120,
        )
        expect(region(page, "etcd and the network")).to_contain_text("quorum: 3 of 3")

    def used() -> dict[str, float]:
        inspector.send("HeapProfiler.collectGarbage")
        found = {metric["name"]: metric["value"] for metric in inspector.send("Performance.getMetrics")["metrics"]}
        of_the_page = {name: found[name] for name in ("JSHeapUsedSize", "Nodes", "JSEventListeners")}
        return {
            **of_the_page,
            "memory": server.memory_info().rss,
            "descriptors": server.num_fds(),
            "children": len(server.children()),
        }

    rounds = enumerate(itertools.cycle(faults))
    # The page's list of marks fills up first, and the number of its DOM nodes levels off after about 35 rounds.
    for each in itertools.islice(rounds, 40):
        suffer(*each)
    before, until = used(), time.monotonic() + float(os.environ.get("KUBETTE_UI_SOAK_S", 720))
    while time.monotonic() < until:
        suffer(*next(rounds))
    after = used()
    print(f"before {before}\nafter {after}")
    # Room for what has a limit of its own: the marks, the past, idle connections.
    room = {
        "JSHeapUsedSize": 3e6,
        "Nodes": 600,
        "JSEventListeners": 150,
        "memory": 30e6,
        "descriptors": 15,
        "children": 1,  # The doctor runs from time to time.
    }
    assert {name: (before[name], after[name]) for name in room if after[name] > before[name] + room[name]} == {}
