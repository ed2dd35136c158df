"""Breaks one component on a machine, looks at the symptoms, and repairs it."""

import contextlib
import dataclasses
import json
import math
import time
from collections.abc import Iterator
from pathlib import Path

from judging import symptoms
from judging.breakages import UNITS, Breakage, with_helpers
from judging.symptoms import Symptoms
from kubette import Cluster
from kubette.cluster import diagnosis
from kubette.cluster.access import on_machines
from kubette.cluster.access.calls import Programs
from kubette.stdx import polling
from kubette.tools import host_view
from kubette.tools.doctor import conditions, finding, gather, reading

NODE_GRACE_S = 12
COMMAND_S_MAX = 150
LINE_S_MAX = 45
SETTLE_S_MAX = 40
_PROPERTIES = "Id,ActiveState,SubState,Result,ExecMainStatus,NRestarts"
_HEALTH = {
    "kube-scheduler": "https://localhost:10259/readyz",
    "kube-controller-manager": "https://localhost:10257/healthz",
    "kube-apiserver": "https://localhost:6443/readyz",
    "etcd": "https://localhost:6443/readyz",
    "kube-proxy": "http://localhost:10256/healthz",
}
_REPAIR_NODE = """
systemctl daemon-reload
[ $target = kubelet ] || systemctl restart containerd
systemctl restart kubelet
responds http://localhost:10248/healthz
kubectl delete pod new-$node --ignore-not-found
kubectl wait node/$node --for=condition=Ready --timeout=100s
kubectl wait pods -A --field-selector=spec.nodeName=$node --all --for=condition=Ready --timeout=100s
"""


class BrokenMachine:
    """The calling process must have a single thread, because it forks to enter the machine."""

    def __init__(self, cluster: Cluster, name: str) -> None:
        self._cluster_dir = cluster.cluster_dir
        self._name = name
        self._root = self._cluster_dir.machine_root(name)
        self._pid = host_view.running_machines(self._cluster_dir)[name]
        self._since = 0.0
        self._old_logs: set[Path] = set()

    def shell(self, script: str, target: str = "", check: bool = True) -> on_machines.Done:
        done = on_machines.run(self._pid, ["bash", "-c", with_helpers(script, target, self._name)], COMMAND_S_MAX)
        if check and done.code:
            raise ChildProcessError(f"cannot run {script!r} on {self._name}: exit code {done.code}: {done.output}")
        return done

    def apply(self, breakage: Breakage) -> None:
        self._since = math.ceil(time.time())  # The times of events have whole seconds.
        time.sleep(max(0, self._since - time.time()))
        self._old_logs = self._log_files(breakage.target) if breakage.restarts else set()
        self.shell(breakage.applying, breakage.target)

    def repair(self, breakage: Breakage) -> None:
        target = breakage.target
        self.shell(f"undo_files\n{breakage.undo}", target)
        if target in UNITS:
            self.shell(_REPAIR_NODE, target)
        else:
            self.replace_pod(target)
        if target == "etcd":  # The failed liveness probes of the API server would count towards the next breakage.
            self.replace_pod("kube-apiserver")

    def replace_pod(self, target: str, change: str = "") -> None:
        """Start a component from its original manifest with this change, and wait until it is healthy."""
        broken = {path.parent for path in self._log_files(target)}
        self.shell(
            "proxy_config ''" if target == "kube-proxy" else f"draft_manifest\n{change}\ninstall_manifest", target
        )
        # The broken container may pass the health check too, so the new one is awaited first.
        polling.wait_for(lambda: {path.parent for path in self._log_files(target)} - broken, COMMAND_S_MAX, 0.5)
        self.shell(f"responds {_HEALTH[target]}")

    def wait_symptoms(self, breakage: Breakage, expected: Symptoms | None) -> Symptoms:
        """Wait for the decisive line and the grace period, and then until two looks in a row show the same."""
        applied = time.monotonic()
        for attempt in polling.Attempts(LINE_S_MAX, 1):
            if symptoms.decisive_line(breakage, self._log(breakage.logger)):
                break
            if attempt % 5 == 4:  # Some lines are logged only when a request fails.
                self._ask(breakage)
        # No event says that a node stays Ready, or that a container keeps running.
        hold_s = breakage.hold_s or (NODE_GRACE_S + 3 if breakage.target in UNITS else 0)
        time.sleep(max(4, applied + hold_s - time.monotonic()))
        seen = Symptoms()
        for _ in polling.Attempts(SETTLE_S_MAX, 3):
            before = symptoms.states(breakage, seen)
            seen = self._look(breakage)
            now = symptoms.states(breakage, seen)
            # A component that exits after a timeout alternates between two states, so one look cannot confirm another.
            is_steady = now == before or bool(expected and breakage.hold_s)
            if is_steady and now == symptoms.states(breakage, expected or seen) and symptoms.is_final(seen):
                break
        return seen

    def with_findings(self, seen: Symptoms) -> Symptoms:
        """Add what the doctor says about this machine. Other machines are broken at the same time."""
        facts = gather.gather(self._cluster_dir, self._cluster_dir.load(), is_asked=True)
        faults = finding.faults(finding.examine(facts, conditions.TABLE))
        texts = [f"[{each.id}] {each.where}: {each.what}: {each.why}" for each in faults]
        others = [machine.name for machine in facts.machines if machine.name != self._name]
        own = [text for text in texts if self._name in text or not any(name in text for name in others)]
        return dataclasses.replace(seen, findings=own)

    def _look(self, breakage: Breakage) -> Symptoms:
        listed = self.shell("timeout 6 kubectl get nodes,events -A -o json 2>/dev/null", check=False)
        objects = [] if listed.code else json.loads(listed.output)["items"]
        return Symptoms(
            recipe=breakage.recipe,
            units=list(self._units()),
            containers=self._containers(),
            conditions=list(self._conditions(objects)),
            events=sorted(set(self._events(objects, breakage.target))),
            kubectl=self._ask(breakage),
            logs={name: self._log(name) for name in {breakage.target, breakage.logger}},
        )

    def _ask(self, breakage: Breakage) -> str:
        done = self.shell(f"timeout 8 {breakage.ask}", check=False)
        last_line = done.output.strip().rpartition("\n")[2]
        return f"exit code {done.code}: {last_line}"

    def _call(self, *words: str) -> on_machines.Done:
        return on_machines.run(self._pid, Programs().command(words), COMMAND_S_MAX)

    def _units(self) -> Iterator[str]:
        for unit in UNITS:
            # A unit in a restart loop runs for a moment each time, and is looked at between two such moments.
            for _ in polling.Attempts(SETTLE_S_MAX, 1):
                shown = self._call("systemctl", "show", unit, "-p", _PROPERTIES).output.split()
                if "SubState=running" not in shown or "NRestarts=0" in shown:
                    break
            yield " ".join(pair for pair in shown if not pair.startswith("NRestarts="))

    def _containers(self) -> list[str]:
        """Describe each container by its newest pod. One that has exited there counts as exited between restarts."""
        listed = self._call("crictl", "--timeout=3s", "ps", "-a", "-o", "json")
        if listed.code:
            return ["crictl fails"]
        containers = sorted(json.loads(listed.output)["containers"], key=lambda each: int(each["createdAt"]))
        pods = {each["metadata"]["name"]: each["labels"]["io.kubernetes.pod.uid"] for each in containers}
        states: dict[str, str] = {}
        for each in containers:
            name = each["metadata"]["name"]
            is_new = int(each["createdAt"]) / 1e9 > self._since
            if each["state"] == "CONTAINER_RUNNING":
                states.setdefault(name, "Running")
            elif each["state"] == "CONTAINER_EXITED" and is_new and pods[name] in each["labels"].values():
                inspected = self._call("crictl", "inspect", each["id"])
                if not inspected.code:  # The kubelet may have removed it meanwhile.
                    states[name] = "Exited {exitCode} {reason}".format_map(json.loads(inspected.output)["status"])
        # The scheduler is free to put the DNS pods on any machine.
        return [f"{name} {state}" for name, state in sorted(states.items()) if name != "coredns"]

    def _conditions(self, objects: list[dict]) -> Iterator[str]:
        for node in objects:
            if node["kind"] == "Node" and node["metadata"]["name"] == self._name:
                yield from map("{type}={status} {reason}: {message}".format_map, node["status"]["conditions"])

    def _events(self, objects: list[dict], target: str) -> Iterator[str]:
        for event in objects:
            if event["kind"] != "Event" or reading.moment(event.get("lastTimestamp")) < self._since:
                continue
            name = event["involvedObject"].get("name", "")
            is_here = name.endswith(self._name) or event["source"].get("host") == self._name
            if is_here and (name.endswith(self._name) if target in UNITS else name.startswith(target)):
                yield f"{event['type']} {event['reason']} {name}: {event.get('message')}"

    def _log_files(self, component: str) -> set[Path]:
        while True:
            with contextlib.suppress(FileNotFoundError):  # The kubelet removes the directories of old pods.
                return set(self._root.glob(f"var/log/pods/kube-system_*/{component}/*.log"))

    def _log(self, component: str) -> list[str]:
        """Return what the component has logged since the breakage."""
        if component in UNITS:
            since = f"--since=@{self._since:.0f}"
            return self._call("journalctl", "-u", component, since, "--no-pager", "-o", "cat").output.splitlines()
        lines = []
        for path in sorted(self._log_files(component) - self._old_logs):
            lines += host_view.read_text(str(path)).splitlines()
        return [diagnosis.content(line) for line in lines if reading.moment(line.partition(" ")[0]) >= self._since]
