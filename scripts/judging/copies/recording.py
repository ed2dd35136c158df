"""Plays trials on the reference servers, and saves the cluster's files and each outcome."""

import base64
import dataclasses
import json
import shutil
import string
import time
from collections.abc import Callable, Iterable
from pathlib import Path

from judging.copies import manifests, nights, observing, records, trials
from judging.copies.observing import Kubectl, TrialError
from judging.copies.outcomes import Outcome, View, holds
from reference_servers import fleet, hardware

HERE = Path(__file__).parent
CONTROL_PLANE = "server1"
WORKERS = ("server2", "server3", "server4")
DISCARDS_IN_A_ROW_MAX = 4
RESET_S_MAX = 300
OURS = "--selector=" + ",".join(f"{key}={value}" for key, value in manifests.OURS.items())
OWNERS = "cronjobs,jobs,deployments,replicasets,statefulsets,daemonsets,caches,poddisruptionbudgets,configmaps"
REMAINS = "pods,persistentvolumeclaims,persistentvolumes,namespaces"
PREPARE_SERVER = f"""set -e
mkdir -p {manifests.VOLUME_DIRECTORY}
ctr --namespace=k8s.io images tag --force "$(grep /pause: /usr/share/kubernetes-images)" {manifests.IMAGE}
"""
MAKE_CERTIFICATE = """[ -e injector.crt ] || openssl req -x509 -newkey rsa:2048 -noenc -days 365 -subj /CN=injector \
  -addext subjectAltName=DNS:injector.platform.svc -keyout injector.key -out injector.crt
"""
SAVE_SNAPSHOT = """cd /etc/kubernetes/pki/etcd
etcdctl --cacert=ca.crt --cert=server.crt --key=server.key snapshot save /var/tmp/snapshot.db
"""
# CoreDNS would compete for the last room with requests of another size, and stay on a lost node for five minutes.
PIN_COREDNS = {"spec": {"template": {"spec": {"nodeSelector": {manifests.HOSTNAME: CONTROL_PLANE}}}}}


def record(servers: Path, directory: Path, seeds: Iterable[int], scratch: Path) -> None:
    """Record the seeds that `directory` lacks. Several sets of servers can share it."""
    site = Site(servers, Kubectl(scratch / "kubeconfig"))
    site.prepare()
    directory.mkdir(parents=True, exist_ok=True)
    discards = 0
    for seed in seeds:
        partial = directory / f"{seed}.partial"
        if not _maybe_claim(partial):
            continue
        started = time.monotonic()
        try:
            site.reset()
            site.play(seed, partial)
        except TrialError as error:
            partial.rename(partial.with_suffix(".discarded"))
            print(f"Discarded {seed}: {error}", flush=True)
            discards += 1
        else:
            partial.rename(partial.with_suffix(""))
            print(f"Recorded {seed} in {time.monotonic() - started:.0f} s.", flush=True)
            discards = 0
        if discards == DISCARDS_IN_A_ROW_MAX:
            raise TrialError(f"cannot go on: {discards} trials in a row were discarded")
    site.reset()


def _maybe_claim(partial: Path) -> bool:
    if partial.with_suffix("").exists() or partial.with_suffix(".discarded").exists():
        return False
    try:
        partial.mkdir()
    except FileExistsError:
        return False
    return True


@dataclasses.dataclass(frozen=True, slots=True)
class Site:
    servers: Path
    kubectl: Kubectl

    def prepare(self) -> None:
        """Install what all trials share, and move this thread into the servers' network."""
        self.kubectl.kubeconfig.write_text(self._ssh(CONTROL_PLANE, "cat /etc/kubernetes/admin.conf"))
        hardware.plug_into_switch(self.servers)
        self._power_on()
        for name in (CONTROL_PLANE, *WORKERS):
            self._ssh(name, PREPARE_SERVER)
        self._ssh(CONTROL_PLANE, MAKE_CERTIFICATE)
        files = {
            "certificate": self._ssh(CONTROL_PLANE, "cat injector.crt"),
            "key": self._ssh(CONTROL_PLANE, "cat injector.key"),
            "injector": (HERE / "in_pods/injector.py").read_text(),
            "operator": (HERE / "in_pods/cache_operator.py").read_text(),
        }
        values = {name: base64.b64encode(text.encode()).decode() for name, text in files.items()}
        platform = string.Template((HERE / "platform.yaml").read_text()).substitute(values, image=manifests.IMAGE)
        self.kubectl("apply", "--filename=-", stdin=platform)
        self.kubectl("patch", "--namespace=kube-system", "deployment/coredns", "--patch", json.dumps(PIN_COREDNS))

    def reset(self) -> None:
        """Remove whatever a trial has left, wherever it has stopped."""
        self.kubectl("delete", f"{OWNERS},{REMAINS}", "--all-namespaces", OURS, "--wait=false")
        self._power_on()
        self.kubectl("uncordon", *WORKERS)
        self.kubectl("label", "nodes", "--all", f"{manifests.POOL}-", f"{manifests.DISK}-")
        for node in self.kubectl.items("nodes"):
            if manifests.DEDICATED in _taints(node):
                self.kubectl("taint", "node", node["metadata"]["name"], f"{manifests.DEDICATED}-")
        _wait_until(self._is_clean, "cannot clean up: objects or taints remain")
        self._settle({}, quiet_s=0)

    def play(self, seed: int, directory: Path) -> None:
        trial = trials.generate(seed, self._hardware())
        (directory / "trial.json").write_text(json.dumps(dataclasses.asdict(trial), indent=1))
        accidents = _accidents(self.kubectl.look(), trial.action)
        before = self._set_up(trial)
        self._save_files(directory)
        if self.kubectl.look().fingerprint() != before.fingerprint():
            raise TrialError("cannot use the snapshot: the cluster has changed meanwhile")
        outcome, night = self._play_night(trial, directory)
        if _accidents(self.kubectl.look(), trial.action) != accidents:
            raise TrialError("cannot trust the outcome: a node or the control plane has failed by itself")
        records.save(records.Record(seed, trial.action, trial.faults, outcome, night), directory)

    def _play_night(self, trial: trials.Trial, directory: Path) -> tuple[Outcome, nights.Night]:
        """Return the outcome of the trial's action, and that of its whole night."""
        actions = [trial.action, *(trials.Action([name]) for name in trial.next_nodes)]
        outcomes = []
        zero: set[str] = set()
        for number, action in enumerate(actions, 1):
            before = self.kubectl.look().pods
            with self.kubectl.watching_pods(directory / f"pods-{number}.json") as events:
                outcomes.append(self._play_wave(action, trial.faults, directory / f"wave-{number}"))
            zero |= nights.reaching_zero(before, events, action.nodes if action.zone else (), trial.faults)
        drained = [action.nodes[0] for action in actions if not action.zone]
        hanging = [name for name, outcome in zip(drained, outcomes, strict=False) if not outcome.drain_ends]
        failed = [job["metadata"]["name"] for job in self.kubectl.items("jobs") if holds(job, "Failed")]
        return outcomes[0], nights.Night(drained, hanging, sorted(zero), failed)

    def _play_wave(self, action: trials.Action, faults: dict[str, str], stem: Path) -> Outcome:
        def lose_zone() -> None:
            for name in action.nodes:
                hardware.cut_power(self.servers, name)

        # Whoever has cordoned a node before the night wants it to stay so.
        was_open = not self.kubectl("get", "node", action.nodes[0], "--output=jsonpath={.spec.unschedulable}")
        outcome, doubts = observing.run_action(self.kubectl, action, faults, lose_zone, stem.with_suffix(".log"))
        listing = self.kubectl("get", "nodes,pods,pdb", "--all-namespaces", "--output=wide")
        stem.with_suffix(".txt").write_text(listing)
        if doubts:
            raise TrialError(f"cannot trust the outcome: {'; '.join(doubts)}")
        if was_open and not action.zone:
            self.kubectl("uncordon", *action.nodes)
            self._settle(faults, quiet_s=observing.QUIET_S)
        return outcome

    def _set_up(self, trial: trials.Trial) -> View:
        for name, labels in trial.node_labels.items():
            self.kubectl("label", "node", name, "--overwrite", *(f"{key}={value}" for key, value in labels.items()))
        if trial.tainted:
            self.kubectl("taint", "node", trial.tainted, f"{manifests.DEDICATED}=true:NoSchedule")
        listing = {"apiVersion": "v1", "kind": "List", "items": trial.objects}
        self.kubectl("apply", "--filename=-", stdin=json.dumps(listing))
        if trial.later:
            # Until the commands have broken them, these workloads must start like any other.
            healthy = {each.name for each in trial.workloads if manifests.later_commands(each)}
            self._settle({name: fault for name, fault in trial.faults.items() if name not in healthy}, quiet_s=1)
        for command in trial.later:
            self.kubectl(*command)
        return self._settle(trial.faults, quiet_s=7)

    def _settle(self, faults: dict[str, str], quiet_s: float) -> View:
        def unfinished_work(view: View) -> list[str]:
            return list(view.unfinished_work(faults, action=None, is_draining=False))

        view, stalled = observing.wait_settled(self.kubectl, unfinished_work, quiet_s)
        if stalled:
            raise TrialError(f"cannot settle the cluster: {'; '.join(stalled)}")
        return view

    def _save_files(self, directory: Path) -> None:
        self._ssh(CONTROL_PLANE, SAVE_SNAPSHOT)
        shutil.move(self.servers / CONTROL_PLANE / "var/tmp/snapshot.db", directory / records.SNAPSHOT)
        resources = self.kubectl("api-resources", "--verbs=list", "--output=name").split()
        wanted = [name for name in resources if name.partition(".")[0] != "events"]
        dump = self.kubectl("get", ",".join(wanted), "--all-namespaces", "--show-managed-fields", "--output=yaml")
        # The guide's command adds this, so that a dump can show that there are no budgets.
        listed = json.dumps({"listed": ",".join(wanted), "exitCode": 0})
        (directory / records.DUMP).write_text(f"{dump}---\n{listed}\n")

    def _hardware(self) -> trials.Hardware:
        allocatable = self.kubectl.items("nodes")[-1]["status"]["allocatable"]
        memory_mib = int(allocatable["memory"].removesuffix("Ki")) // 1024
        return trials.Hardware(CONTROL_PLANE, WORKERS, int(allocatable["cpu"]) * 1000, memory_mib)

    def _is_clean(self) -> bool:
        if self.kubectl.items(f"{OWNERS},{REMAINS}", OURS):
            # A controller may have replaced a pod or a claim just before its owner was deleted.
            self.kubectl("delete", f"{OWNERS},{REMAINS}", "--all-namespaces", OURS, "--wait=false")
            return False
        workers = [node for node in self.kubectl.items("nodes") if node["metadata"]["name"] in WORKERS]
        return all(holds(node, "Ready") and not _taints(node) for node in workers)

    def _power_on(self) -> None:
        stopped = [name for name in WORKERS if not hardware.processes(self.servers, name, "systemd")]
        for name in stopped:
            hardware.power_on(self.servers, name)
        _wait_until(lambda: all(map(self._has_booted, stopped)), f"cannot boot {' and '.join(stopped)}")

    def _has_booted(self, name: str) -> bool:
        try:
            self._ssh(name, "systemctl start containerd")
        except TrialError:
            return False
        return True

    def _ssh(self, name: str, script: str) -> str:
        return observing.run(fleet.ssh_command(self.servers, name, script))


def _wait_until(is_done: Callable[[], bool], failure: str) -> None:
    deadline = time.monotonic() + RESET_S_MAX
    while not is_done():
        if time.monotonic() > deadline:
            raise TrialError(f"{failure} after {RESET_S_MAX} seconds")
        time.sleep(observing.POLL_S)


def _taints(node: dict) -> list[str]:
    return [taint["key"] for taint in node["spec"].get("taints", [])]


def _accidents(view: View, action: trials.Action) -> list[object]:
    """Return a value that changes if a node that should stay up fails, or a part of the control plane restarts."""
    found = []
    for node in view.nodes:
        if not (action.zone and node["metadata"]["name"] in action.nodes):
            found += [each["lastTransitionTime"] for each in node["status"]["conditions"] if each["type"] == "Ready"]
    for pod in view.pods:
        if pod["metadata"].get("labels", {}).get("tier") == "control-plane":
            found += [each["restartCount"] for each in pod["status"]["containerStatuses"]]
    return found
