"""Pure: finds a container runtime that runs, but whose configuration keeps it from starting pods."""

import re
from collections.abc import Iterator

from kubette.client import resources
from kubette.stdx.mappings import get_in
from kubette.tools.doctor import reading
from kubette.tools.doctor._failures import Failure, classify
from kubette.tools.doctor._links import link
from kubette.tools.doctor.facts import Facts, Machine
from kubette.tools.doctor.finding import ERROR, Seen, _rule

_EDIT = "correct /etc/containerd/config.toml, and restart containerd"
_PLUGIN_FAILURE = re.compile(r'failed to load plugin.* error="(invalid (?:[^"\\]|\\.)*)"')


@_rule("runtime-plugin-failed", ERROR, "containerd refuses the settings of its CRI plugin")
def plugin_failed(facts: Facts) -> Iterator[Seen]:
    for machine in facts.powered:
        latest_run = "\n".join(machine.journals.get("containerd", ())).rpartition("Starting containerd.service")[2]
        if (found := _PLUGIN_FAILURE.search(latest_run)) and not machine.containers:
            what = "failed to load plugin: " + found[1].replace('\\"', '"')
            why = "containerd refuses its CRI settings and runs on without CRI, so the kubelet cannot use it"
            yield Seen(machine.name, what, why, _EDIT)


@_rule("runtime-sandbox-image", ERROR, "the runtime cannot pull the pause image")
def sandbox_image_missing(facts: Facts) -> Iterator[Seen]:
    for machine in facts.powered:
        errors = _sandbox_errors(facts, machine)
        if told := next((error for error in errors if classify(error) is Failure.NO_SANDBOX_IMAGE), None):
            why = "every pod needs the image that containerd's setting sandbox (or sandbox_image) names"
            effects = (link(about=Failure.NO_SANDBOX_IMAGE),)
            yield Seen(machine.name, told, why, f"make that image available, or {_EDIT}", effects=effects)


def _sandbox_errors(facts: Facts, machine: Machine) -> Iterator[str]:
    for pod in facts.all(resources.PODS):
        is_waiting = reading.condition(pod, "PodReadyToStartContainers").get("status") == "False"
        if is_waiting and get_in(pod, "spec", "nodeName") == machine.node_name:
            yield from reading.event_messages(facts, pod, "FailedCreatePodSandBox")[:1]
    # Without its sandboxes, the control plane is not there to record events.
    if facts.objects is None:
        yield from (reading.last_error([line]) for line in reversed(reading.recent(facts, machine.log("kubelet"))))
