"""Generates faults, drains, scalings and rollbacks, lets each settle, and compares the page with kubectl.

An ordinary run takes a few steps, and `--long` adds 200 on two clusters. KUBETTE_TEST_SEED chooses them.
"""

import random

import pytest
from playwright.sync_api import expect

from harness.clusters import lost_nodes
from harness.documents import page as pages
from harness.documents import page_claims
from harness.documents.page import button, region
from harness.documents.page_claims import Drained, Truth
from harness.processes.eventually import eventually
from harness.session import rotation

pytestmark = pytest.mark.needs("chromium")

WORKERS = ("node01", "node02", "node03")
SCALED = (("default", "deployment/web"), ("other", "deployment/web"), ("default", "statefulset/db"))
SETTLING_S = 180
# Each fault has a machine in the place of {}, and a repair.
FAULTS = {
    "chaos kill {}": "chaos heal",
    "chaos pause {}": "chaos heal",
    "chaos partition {}": "chaos heal",
    "ssh {} -- systemctl stop kubelet": "ssh {} -- systemctl start kubelet",
}


def workloads(namespace):
    """No two pods of db share a node, so it often has one that cannot be scheduled."""
    web = lost_nodes.deployment("web", 3, tolerated_s=3600)
    db = lost_nodes.deployment("db", 2, tolerated_s=3600) | {"kind": "StatefulSet"}
    db["spec"] |= {"serviceName": "db", "podManagementPolicy": "Parallel"}
    apart = {"topologyKey": lost_nodes.TOPOLOGY, "labelSelector": db["spec"]["selector"]}
    db["spec"]["template"]["spec"]["affinity"] = {
        "podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [apart]}
    }
    for workload in (web, db):
        spec = workload["spec"]["template"]["spec"]
        spec["containers"][0]["resources"] = {"requests": {"cpu": "10m", "memory": "8Mi"}}
    return [web, db] if namespace == "default" else [web]


class Walk:
    """The steps. Each returns what it has done, or nothing if it is impossible now."""

    def __init__(self, cluster, page, chance):
        self.cluster = cluster
        self.kubectl = cluster.kubectl
        self.page = page
        self.chance = chance
        self.repairs = {}
        self.drained = {}
        self.checkpoints = []

    def settled(self):
        return eventually(lambda: Truth(self.cluster, set(self.repairs)), lambda now: not now.unrest(), SETTLING_S)

    def step(self):
        steps = {self.scale: 5, self.drain: 4, self.uncordon: 4, self.cordon: 1, self.budget: 3, self.bare_pod: 1}
        steps |= {self.fault: 2, self.repair: 6, self.checkpoint: 1, self.rollback: 2, self.reload: 1}
        while True:
            if done := self.chance.choices(list(steps), list(steps.values()))[0]():
                return done

    def scale(self):
        namespace, workload = self.chance.choice(SCALED)
        replicas = self.chance.randint(0, 4)
        self.kubectl("-n", namespace, "scale", workload, f"--replicas={replicas}")
        return f"scale {namespace} {workload} to {replicas}"

    def budget(self):
        name, app = self.chance.choice([("web", "web"), ("web", "web"), ("again", "web"), ("db", "db")])
        if self.kubectl("delete", "pdb", name, "--ignore-not-found"):
            return f"delete the budget {name}"
        rule = self.chance.choice(["--min-available=2", "--min-available=100%", "--max-unavailable=1"])
        self.kubectl("create", "pdb", name, f"--selector=app={app}", rule)
        return f"create the budget {name} {rule}"

    def bare_pod(self):
        if self.repairs:  # Its deletion might never end.
            return ""
        if self.kubectl("delete", "pod", "bare", "--ignore-not-found"):
            return "delete the bare pod"
        self.kubectl("run", "bare", "--image=nginx")
        return "run a bare pod"

    def cordon(self):
        node = self.chance.choice(WORKERS)
        self.kubectl("cordon", node)
        return f"cordon {node}"

    def uncordon(self):
        cordoned = self.kubectl("get", "nodes", "--field-selector=spec.unschedulable=true", "-o=name").split()
        if not cordoned:
            return ""
        node = self.chance.choice(cordoned).removeprefix("node/")
        self.kubectl("uncordon", node)
        self.drained.pop(node, None)
        return f"uncordon {node}"

    def drain(self):
        node = self.chance.choice(WORKERS)
        before = {pod["metadata"]["uid"] for pod in self.settled().evictable(node) if not page_claims.is_deleted(pod)}
        self._click(node, "Drain")
        command = region(self.page, "Commands").locator(".outcome").first
        expect(command).to_contain_text(f"node/{node} ")  # It is cordoned.

        def is_at_rest():
            if command.locator(".badge").inner_text() != "running":
                return True
            now = self.settled()
            pods = now.evictable(node)
            return pods and all(page_claims.is_deleted(pod) or now.refusal(pod) for pod in pods)

        eventually(is_at_rest, timeout_s=SETTLING_S)
        if command.locator(".badge").inner_text() == "running" and self.chance.random() < 0.3 and self.rollback():
            expect(command.locator(".badge")).not_to_have_text("running")
            return f"drain {node}, and roll back meanwhile"
        self.page.evaluate("document.querySelector('.commands button.harmful')?.click()")  # It may just have ended.
        expect(command.locator(".badge")).not_to_have_text("running")
        outcome = {"done": "done", "stopped by you": "was stopped", "exit code 1": "has failed"}
        drained = self.drained.setdefault(node, Drained())
        drained.outcome = outcome[command.locator(".badge").inner_text()]
        left = {pod["metadata"]["uid"] for pod in self.settled().evictable(node) if not page_claims.is_deleted(pod)}
        drained.evicted |= before - left
        return f"drain {node}: {drained.outcome}"

    def fault(self):
        if self.repairs:
            return ""
        node = self.chance.choice(WORKERS)
        fault = self.chance.choice(list(FAULTS))
        self.cluster(*fault.format(node).split())
        self.repairs[node] = FAULTS[fault].format(node)
        return fault.format(node)

    def repair(self):
        if not self.repairs:
            return ""
        _, repair = self.repairs.popitem()
        self.cluster(*repair.split(), timeout_s=600)
        return repair

    def checkpoint(self):
        if self.repairs:
            return ""
        self.checkpoints.append(f"c{len(self.checkpoints)}")
        self.cluster("checkpoint", self.checkpoints[-1], timeout_s=600)
        return f"checkpoint {self.checkpoints[-1]}"

    def rollback(self):
        name = self.chance.choice(self.checkpoints)
        self.cluster("rollback", name, timeout_s=600)
        self.repairs = {}
        self.drained = {}
        return f"rollback {name}"

    def reload(self):
        self.page.reload()
        self.page.get_by_role("navigation").get_by_role("button", name="Why").click()
        return "reload the page"

    def _click(self, node, action):
        if (clear := button(self.page, "Clear the commands that have ended")).count():
            clear.click()
        expect(region(self.page, "Commands")).to_have_count(0)
        button(region(self.page, node), node).click()
        button(region(self.page, "Details"), action).click()
        self.page.get_by_role("navigation").get_by_role("button", name="Why").click()

    def differences(self, node):
        """Return each claim that differs, with the page's word first. The truth is as it was after the page's look."""
        said = page_claims.of_page(self.page, node)
        truth = self.settled().claims(self.drained, node)
        pairs = {name: (said.get(name), truth.get(name)) for name in said | truth}
        found = {name: (ours, theirs) for name, (ours, theirs) in pairs.items() if ours != theirs}
        return found and found | {"said": self.page.locator(".verdict p, .problems li").all_inner_texts()}


@pytest.mark.batch
@pytest.mark.timeout(3600)
@pytest.mark.parametrize("walk_name", ["short", *(pytest.param(name, marks=pytest.mark.long) for name in ("a", "b"))])
def test_the_page_agrees_with_kubectl_and_the_machines_after_each_step(new_cluster, tmp_path, walk_name):
    config = tmp_path / "config.yaml"
    config.write_text(lost_nodes.QUICK_CONFIG)
    cluster = new_cluster(f"compared-{walk_name}")
    cluster.up(f"--config={config}", f"--workers={len(WORKERS)}")
    cluster.kubectl("create", "namespace", "other")
    for namespace in ("default", "other"):
        cluster.kubectl.in_namespace(namespace).apply(*workloads(namespace))
    with pages.served(cluster) as served, pages.chromium() as browser, pages.opened(browser, served.url) as page:
        chance = random.Random(f"{rotation.seed()} {walk_name}")
        walk = Walk(cluster, page, chance)
        walk.reload()
        walk.settled()
        walk.checkpoint()
        differences = []
        for number in range(1, 9 if walk_name == "short" else 101):
            print(number, walk.step(), flush=True)
            walk.settled()
            node = chance.choice(WORKERS)
            try:
                eventually(lambda node=node: walk.differences(node), lambda found: not found, 60, f"step {number}")
            except AssertionError as difference:  # A long run should find them all.
                print(difference, flush=True)
                differences.append(str(difference))
    assert differences == []
    cluster.remove()
