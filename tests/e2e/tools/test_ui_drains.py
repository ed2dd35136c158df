"""Drains, lost zones and rollbacks in Chromium, on a copy of another cluster. KUBETTE_PICTURES is as in test_ui.py."""

import pytest
from playwright.sync_api import expect

from harness.documents import page as pages
from harness.documents.page import button, judge_looks, region
from harness.processes.eventually import eventually
from harness.samples.originals import ZONE, Original, container, pod_spec

pytestmark = pytest.mark.needs("chromium")

EASY = ("easy1", "easy2", "easy3")


def original():
    """Each node but the spare one is there for one kind of drain."""
    made = Original()
    for name in ("spare", "seven", "held", "doubled", "bare", *EASY):
        made.node(name)
    made.node("far", zone="b")
    made.deployment("many", ["seven"] * 7)
    made.deployment("stay", ["held", "spare"])
    made.budget("stay", minAvailable=2)
    made.deployment("twice", ["doubled", "spare"])
    made.budget("twice", minAvailable=1)
    made.add("policy/v1", "PodDisruptionBudget", "again", spec=made.named("PodDisruptionBudget", "twice")["spec"])
    made.deployment("light", ["doubled", *EASY])
    made.pod("lonely", "bare")
    lost_at_once = [{"operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 0}]
    made.deployment("zonal", ["far"], spec=pod_spec(nodeSelector={ZONE: "b"}, tolerations=lost_at_once))
    large = [container(resources={"requests": {"cpu": "3"}})]
    made.deployment("large", ["far"], spec=pod_spec(containers=large, tolerations=lost_at_once))
    for node in made.of("Node")[:-1]:
        node["status"]["allocatable"]["cpu"] = "2"
        # Replacements go to the spare node, so that the others have only their own pods.
        if node["metadata"]["name"] != "spare":
            node["spec"]["taints"] = [{"key": "example.com/full", "effect": "PreferNoSchedule"}]
    return made


@pytest.fixture(scope="module")
def copy(new_cluster, tmp_path_factory):
    file = tmp_path_factory.mktemp("input") / "dump.json"
    original().write(file)
    made = new_cluster("drains")
    made.up(f"--from={file}", "--accept-incomplete")
    made.kubectl.wait("jsonpath={.status.currentHealthy}=2", "pdb", "--all")
    made("checkpoint", "start")
    yield made
    made.remove()


@pytest.fixture(scope="module")
def window(copy):
    with pages.served(copy) as served, pages.chromium() as browser, pages.opened(browser, served.url) as found:
        yield found


@pytest.fixture
def page(window, copy):
    window.reload()
    yield window
    copy("rollback", "start")


def drain(page, node):
    button(region(page, node), node).click()
    button(region(page, "Details"), "Drain").click()
    return region(page, f"Drain of {node}")


def command(page, node):
    return region(page, "Commands").locator(".outcome").filter(has_text=f"drain {node}").first


def pods_on(cluster, node):
    pods = cluster.kubectl.json("get", "pods", f"--field-selector=spec.nodeName={node}")["items"]
    return {pod["metadata"]["uid"] for pod in pods if "deletionTimestamp" not in pod["metadata"]}


def test_a_rollback_ends_a_drain_that_a_budget_holds(page, copy):
    copy.kubectl("scale", "deployment/stay", "--replicas=3")
    copy.kubectl.wait("jsonpath={.status.disruptionsAllowed}=1", "pdb/stay")
    copy("checkpoint", "evictable")
    before = pods_on(copy, "held")
    copy.kubectl("patch", "pdb/stay", "--type=merge", '--patch={"spec": {"minAvailable": 3}}')
    copy.kubectl.wait("jsonpath={.status.disruptionsAllowed}=0", "pdb/stay")
    card = drain(page, "held")
    expect(command(page, "held")).to_contain_text("will retry")
    expect(card).to_contain_text("The budget default/stay has no pod to spare (3 ready, 3 needed).")
    judge_looks(page, "held")

    copy("rollback", "evictable")
    expect(command(page, "held").locator(".badge")).to_have_text('stopped by "kubette rollback evictable"')
    expect(card).to_have_count(0)
    assert pods_on(copy, "held") == before


def test_a_drain_outlasts_a_reload_and_the_clearing_of_commands_until_it_is_stopped(page, copy):
    expect(drain(page, "easy1")).to_contain_text("easy1 is drained")
    expect(command(page, "easy1").locator(".badge")).to_have_text("done")
    card = drain(page, "held")
    expect(card).to_contain_text("held is being drained")
    page.reload()
    button(page, "Clear the commands that have ended").click()
    expect(region(page, "Commands").locator(".badge")).to_have_text(["running"])
    button(card, "Stop").click()
    expect(card).to_contain_text("The drain of held was stopped")
    expect(region(page, "Commands").locator(".badge")).to_have_text(["stopped by you"])


def test_a_rollback_takes_back_the_evictions(page, copy):
    copy.kubectl("cordon", "seven")
    copy("checkpoint", "cordoned")
    card = drain(page, "seven")
    expect(card).to_contain_text("7 of 7 pods evicted, 7 replaced")
    copy("rollback", "cordoned")
    expect(card).to_contain_text("0 of 7 pods evicted")
    expect(card).to_contain_text("seven is cordoned")
    region(page, "Details").get_by_role("button", name="Close").click()
    region(page, "Details").get_by_role("button", name="is evicted from seven").first.click()
    expect(card).to_contain_text("seven is being drained")  # The past keeps them.


def test_a_drain_that_kubectl_gives_up_says_why_and_stays_in_sight(page, copy):
    doubled = drain(page, "doubled")
    expect(doubled).to_contain_text("The drain of doubled has failed")
    expect(doubled).to_contain_text("1 of 2 pods evicted")
    expect(doubled).to_contain_text("its pods have several budgets (again, twice)")
    bare = drain(page, "bare")
    expect(bare).to_contain_text("The drain of bare has failed")
    expect(bare).to_contain_text("pod default/lonely: It has no controller")
    copy.kubectl("drain", *EASY, "--timeout=60s", timeout_s=90)
    expect(page.locator(".drain h2")).to_have_text(
        ["The drain of doubled has failed", "The drain of bare has failed", "easy3 is drained"]
    )
    judge_looks(page, "failed-drains")
    button(page, "2 more cordoned nodes").click()
    expect(page.locator(".drain")).to_have_count(5)


def test_the_page_tells_of_a_drain_from_a_terminal_what_the_pods_show(page, copy):
    assert "more than one PodDisruptionBudget" in copy.kubectl.refused("drain", "doubled")
    assert "declare no controller" in copy.kubectl.refused("drain", "bare")
    expect(page.locator(".drain h2")).to_have_text(
        ["doubled is partly drained, and a drain fails", "bare is cordoned, and a drain fails"]
    )
    copy.kubectl("drain", "bare", "--force")
    expect(region(page, "Drain of bare")).to_contain_text("1 of 1 pod evicted, 0 replaced")


def test_after_the_loss_of_a_zone_each_workload_has_its_own_reason(page, copy):
    copy.kubectl("annotate", "node", "far", "hollow.kubette.io/state=NotReady")

    def messages():
        pending = copy.kubectl.json("get", "pods", "--field-selector=spec.nodeName=")["items"]
        return {pod["metadata"]["labels"]["app"]: pod["status"]["conditions"][0]["message"] for pod in pending}

    said = eventually(messages, lambda found: len(found) == 2, timeout_s=120)
    assert "Insufficient cpu" in said["large"]
    assert "node affinity/selector" in said["zonal"]
    page.get_by_role("navigation").get_by_role("button", name="Why").click()
    region(page, "Details").locator("summary").filter(has_text="Unschedulable 2 pods").click()
    for name, message in said.items():
        expect(page.get_by_role("group", name=f"deployment default/{name}")).to_contain_text(message)
    judge_looks(page, "zone")


def test_workloads_of_one_name_show_their_namespaces(page, copy):
    copy.kubectl("create", "namespace", "other")
    copy.kubectl("-n", "other", "create", "deployment", "many", "--image=nginx")
    page.get_by_role("searchbox").fill("MANY ")
    expect(region(page, "Workloads and services").get_by_role("button")).to_have_text(
        ["default/many deployment 7/7", "other/many deployment 1/1"]
    )


def test_a_copy_offers_no_exercise(page):
    button(page, "Lab").click()
    expect(region(page, "Details")).to_contain_text("A copy runs no pods, so it has no exercises.")
    expect(region(page, "Details").get_by_role("button")).to_have_count(0)


def test_a_restore_ends_a_drain(page, copy, tmp_path):
    copy("backup", str(tmp_path / "before.db"))
    drain(page, "held")
    expect(command(page, "held")).to_contain_text("will retry")
    copy("restore", str(tmp_path / "before.db"), "--yes")
    expect(command(page, "held").locator(".badge")).to_contain_text('stopped by "kubette restore')
    assert not copy.kubectl.json("get", "node", "held")["spec"].get("unschedulable")


def test_down_ends_a_drain(window, copy):
    drain(window, "held")
    expect(command(window, "held")).to_contain_text("will retry")
    copy("down")
    expect(command(window, "held").locator(".badge")).to_have_text('stopped by "kubette down"')
    copy.up()
    copy("rollback", "start")
