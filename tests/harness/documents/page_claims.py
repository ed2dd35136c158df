"""Reads every number and verdict off the page of `kubette ui`, and works out the same from kubectl and the machines.

Both sides give a flat dict, so that a difference names its claim. Nothing here imports the page's own code.
"""

import json
import re
from collections import Counter
from dataclasses import dataclass, field

from harness.documents.page import button, region

_READ = """() => {
  const all = (selector, root = document) => [...root.querySelectorAll(selector)];
  const text = (element) => element.textContent.replace(/\\s+/g, " ").trim();
  const titles = (selector, root) => all(selector, root).map((chip) => chip.title);
  return {
    level: document.querySelector(".verdict").dataset.level,
    line: text(document.querySelector(".verdict p")),
    machines: all(".machine").map((card) => [card.ariaLabel, text(card.querySelector("header .badge"))]),
    pods: all(".machine, .homeless").map((card) => [card.ariaLabel, titles(".chip.pod", card)]),
    workloads: all("[aria-label^=Workloads] .chip:not(.service)").map((chip) => [chip.classList[1], chip.title]),
    drains: all(".drain").map((card) => [card.ariaLabel, ...all("header > h2, header > .quiet", card).map(text)]),
    problems: all(".problems li").map(text),
    troubles: all(".trouble-kind > summary").map(text),
  };
}"""
_COMPONENTS = ("etcd-", "kube-apiserver-", "kube-controller-manager-", "kube-scheduler-", "kube-proxy-")
_WORKLOADS = ("Deployment", "StatefulSet", "DaemonSet")


def of_page(page, node):
    """The tab Why must be open. This also looks into the panel of one node."""
    seen = page.evaluate(_READ)
    claims = {"level": seen["level"]}
    if counted := re.search(r"It has \d+ nodes? and \d+ ready pods?", seen["line"]):
        claims["census"] = _numbers(counted[0])
    for name, badge in seen["machines"]:
        claims[f"machine {name}"] = badge
    for place, titles in seen["pods"]:
        for name, status in (title.split(": ") for title in titles):
            if not name.removeprefix("kube-system/").startswith(_COMPONENTS):
                claims[f"pod {name}"] = (place, re.sub(r" \d+\w ago", "", status))
    for kind, title in seen["workloads"]:
        name, _, word = title.partition(": ")
        claims[f"{kind} {name}"] = word
    for label, title, numbers in seen["drains"]:
        claims[label] = (title, *_numbers(re.sub(r", \d+ replaced", "", numbers)))
    for problem in seen["problems"]:
        claims |= _of_problem(problem)
    for trouble in seen["troubles"]:
        if found := re.fullmatch(r"(Unschedulable|Running, but .*) (\d+) pods?", trouble):
            claims[f"pods that are {found[1]}"] = int(found[2])
    button(region(page, node), node).click()
    shares = region(page, "Details").locator(".shares li")
    shares.first.wait_for()
    for share in shares.all_text_contents():
        name, amount = re.match(r"(cpu|memory|pods)(\S+) of", share).groups()
        claims[f"{name} on {node}"] = amount
    page.get_by_role("navigation").get_by_role("button", name="Why").click()
    return claims


def _numbers(text):
    return tuple(map(int, re.findall(r"\d+", text)))


def _of_problem(text):
    if found := re.fullmatch(r"The (\w+ \S+) has (\d+) of (\d+) pods ready\.", text):
        return {f"problem of {found[1]}": f"{found[2]}/{found[3]}"}
    if found := re.fullmatch(r"The nodes? (.*) (is|are) NotReady\.", text):
        return {"NotReady": sorted(re.split(", | and ", found[1]))}
    if found := re.fullmatch(r"(The pod \S+|\d+ pods) (fits? on no node|(is|are) said to run.*)\.", text):
        kind = "unschedulable" if "node" in found[2] else "absent"
        return {f"problem of {kind} pods": 1 if found[1].startswith("The") else _numbers(found[1])[0]}
    return {}


@dataclass
class Drained:
    """What the test has done to a cordoned node: the UIDs that its drains have evicted, and how the last one ended."""

    evicted: set[str] = field(default_factory=set)
    outcome: str = ""


class Truth:
    """One look at the cluster. `silent` are the workers whose kubelets cannot report, which only the test knows."""

    def __init__(self, cluster, silent):
        self._kubectl = cluster.kubectl
        self.silent = silent
        self._states = {machine["name"]: machine["state"] for machine in cluster.status()["machines"]}
        self._items = self._kubectl.json("get", "-A", "nodes,pods,deploy,sts,ds,pdb")["items"]

    def of(self, *kinds):
        return [item for item in self._items if item["kind"] in kinds]

    def on(self, node):
        return [pod for pod in self.of("Pod") if pod["spec"].get("nodeName") == node]

    def evictable(self, node):
        return [pod for pod in self.on(node) if _owner(pod) not in ("DaemonSet", "Node")]

    def unrest(self):
        """Return what the cluster has yet to do."""
        for node in self.of("Node"):
            if _is_ready(node) == (_name(node) in self.silent):
                return f"the node {_name(node)} has its old status"
        for pod in self.of("Pod"):
            node = pod["spec"].get("nodeName")
            if node in self.silent:
                is_settled = not _is_ready(pod)
            else:
                is_settled = not is_deleted(pod) and (_is_ready(pod) if node else _is_unschedulable(pod))
            if not is_settled:
                return f"the pod {_name(pod)} is on its way"
        for owner in self.of(*_WORKLOADS, "PodDisruptionBudget"):
            if owner["status"].get("observedGeneration") != owner["metadata"]["generation"]:
                return f"the controller has not seen {_name(owner)}"
        for deployment in self.of("Deployment"):
            if deployment["status"].get("replicas", 0) != deployment["spec"]["replicas"]:
                return f"{_name(deployment)} lacks pods"
        return ""

    def refusal(self, pod):
        """Ask the API server whether it would evict a pod."""
        metadata = {key: pod["metadata"][key] for key in ("name", "namespace")}
        path = "/api/v1/namespaces/{namespace}/pods/{name}/eviction?dryRun=All".format(**metadata)
        eviction = json.dumps({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": metadata})
        said = self._kubectl.run("create", "--raw", path, "-f", "-", stdin=eviction).stderr
        return "budget" if "would violate" in said else "budgets" if "more than one" in said else ""

    def claims(self, drained, node):
        claims = self._of_machines() | self._of_pods() | self._of_workloads() | self._of_requests(node)
        for cordoned in (_name(each) for each in self.of("Node") if each["spec"].get("unschedulable")):
            claims |= self._of_drain(cordoned, drained.get(cordoned) or Drained())
        shortages = [word for name, word in claims.items() if name.startswith("problem of") and isinstance(word, str)]
        if any(word.startswith("0/") for word in shortages):
            return claims | {"level": "failing"}
        if shortages or self.silent or "problem of unschedulable pods" in claims:
            return claims | {"level": "degraded"}
        return claims | {"level": "ok", "census": (len(self.of("Node")), sum(map(_is_ready, self.of("Pod"))))}

    def _of_machines(self):
        claims = {"NotReady": sorted(self.silent)} if self.silent else {}
        for node in self.of("Node"):
            word = "NotReady" if not _is_ready(node) else "Cordoned" if node["spec"].get("unschedulable") else "Ready"
            state = self._states[_name(node)]
            claims[f"machine {_name(node)}"] = word if state == "running" else state
        return claims

    def _of_pods(self):
        rows = [line.split() for line in self._kubectl("get", "pods", "-A", "--no-headers").splitlines()]
        printed = {f"{namespace}/{name}": (status, int(restarts)) for namespace, name, _, status, restarts, *_ in rows}
        claims = {}
        troubles = Counter()
        for pod in self.of("Pod"):
            node = pod["spec"].get("nodeName")
            word, restarts = printed[_key(pod)]
            if _is_unschedulable(pod):
                word = trouble = "Unschedulable"
            elif word == "Running" and self._states[node] == "off":
                word = trouble = "Running, but no process"
            elif word == "Running" and not _is_ready(pod):
                word = "not Ready"
                trouble = "Running, but not Ready"
            else:
                trouble = ""
            troubles[trouble] += 1
            if not _name(pod).startswith(_COMPONENTS):
                suffix = f", {restarts} restart{'s' if restarts > 1 else ''}" if restarts else ""
                claims[f"pod {_key(pod)}"] = (node or "Pods without a node", word + suffix)
        claims |= {f"pods that are {trouble}": number for trouble, number in troubles.items() if trouble}
        for kind, trouble in (("unschedulable", "Unschedulable"), ("absent", "Running, but no process")):
            if troubles[trouble]:
                claims[f"problem of {kind} pods"] = troubles[trouble]
        return claims

    def _of_workloads(self):
        claims = {}
        for workload in self.of(*_WORKLOADS):
            status = workload["status"]
            ready = status.get("readyReplicas", status.get("numberReady", 0))
            wanted = workload["spec"].get("replicas", status.get("desiredNumberScheduled"))
            name = f"{workload['kind'].lower()} {_key(workload)}"
            claims[name] = f"{ready}/{wanted}"
            if ready < wanted:
                claims[f"problem of {name}"] = f"{ready}/{wanted}"
        for budget in self.of("PodDisruptionBudget"):
            claims[f"poddisruptionbudget {_key(budget)}"] = f"allows {budget['status']['disruptionsAllowed']}"
        return claims

    def _of_requests(self, node):
        described = self._kubectl("describe", "node", node)
        requested = dict(re.findall(r"^  (cpu|memory) +(\S+) \(", described, re.MULTILINE))
        pods = re.search(r"Non-terminated Pods: +\((\d+) in total", described)[1]
        cpu = "0m" if requested["cpu"] == "0" else requested["cpu"]
        return {f"cpu on {node}": cpu, f"memory on {node}": requested["memory"], f"pods on {node}": pods}

    def _of_drain(self, node, drained):
        pods = self.evictable(node)
        refusals = [self.refusal(pod) for pod in pods]
        is_bare = [not _owner(pod) for pod in pods]
        # kubectl stops at a pod without a controller before it asks any budget.
        held = sum(refusal == "budget" and not bare for refusal, bare in zip(refusals, is_bare, strict=True))
        total = len(drained.evicted | {pod["metadata"]["uid"] for pod in pods})
        if not total and not drained.outcome:
            return {}
        if not pods:
            title = f"{node} is drained"
        elif drained.outcome in ("has failed", "was stopped"):
            title = f"The drain of {node} {drained.outcome}"
        else:
            title = f"{node} is {'partly drained' if drained.evicted else 'cordoned'}"
            title += ", and a drain fails" if "budgets" in refusals or any(is_bare) else ""
        return {f"Drain of {node}": (title, len(drained.evicted), total, *([held] if held else []))}


def is_deleted(pod):
    return "deletionTimestamp" in pod["metadata"]


def _name(obj):
    return obj["metadata"]["name"]


def _key(obj):
    return f"{obj['metadata']['namespace']}/{_name(obj)}"


def _owner(pod):
    return next((owner["kind"] for owner in pod["metadata"].get("ownerReferences", ())), "")


def _condition(obj, kind):
    return next((each for each in obj["status"].get("conditions", ()) if each["type"] == kind), {})


def _is_ready(obj):
    return _condition(obj, "Ready").get("status") == "True"


def _is_unschedulable(pod):
    return _condition(pod, "PodScheduled").get("reason") == "Unschedulable"
