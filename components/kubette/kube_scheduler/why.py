"""The machine's half of `kubette why`. It prints, as JSON, how the local kube-scheduler would place one pod.

It is a process of its own with that scheduler's flags, files and credentials, so the scheduler needs no further
endpoint and is not held up.
"""

import asyncio
import json
import os
import sys
from collections.abc import Iterator, Sequence
from typing import Any

import psutil

from kubette.apimachinery import k8s, meta
from kubette.apimachinery.objects import Object
from kubette.client import kubeconfig, resources
from kubette.client.informer import InformerFactory
from kubette.client.rest import FAILURES, Client
from kubette.component_base import version
from kubette.component_base.cli.flags import FlagError
from kubette.component_base.feature_gates import FeatureGates
from kubette.component_base.run import StartupError
from kubette.kube_scheduler import config, extenders
from kubette.kube_scheduler.decider import Decider
from kubette.kube_scheduler.device_watch import DeviceWatch
from kubette.kube_scheduler.framework import FitError, SchedulingError
from kubette.kube_scheduler.profiles import Policy
from kubette.program_options.kube_scheduler.options import flag_set
from kubette.stdx.tasks import Scope


def main(argv: Sequence[str]) -> int:
    """Explain the scheduling of the pod that is given as JSON in the only argument.

    The last line printed is the explanation, `{"error": …}`, or `{}` when none of its schedulers is here.
    """
    pod = json.loads(argv[0])
    answer = {}
    for root, words in _schedulers():
        try:
            options = flag_set().parse(words)
            options.config = options.config and root + options.config
            settings = config.load(options)
            if pod["spec"]["schedulerName"] in settings.policies:
                answer = asyncio.run(
                    _ask(
                        kubeconfig.load(options.kubeconfig and root + options.kubeconfig, master=options.master),
                        settings,
                        pod,
                    )
                )
                break
        except (FlagError, StartupError, SchedulingError, kubeconfig.KubeconfigError, *FAILURES) as error:
            answer = {"error": str(error)}
    sys.stdout.write(f"\n{json.dumps(answer)}\n")
    sys.stdout.flush()
    return 0


def _schedulers() -> Iterator[tuple[str, list[str]]]:
    """Yield each running scheduler's root directory and arguments. Meanwhile this process takes on its release."""
    for process in psutil.process_iter(["cmdline", "environ"]):
        words = process.info["cmdline"]
        if words and os.path.basename(words[0]) == "kube-scheduler":
            os.environ[version.VARIABLE] = (process.info["environ"] or {}).get(version.VARIABLE, "")
            yield f"/proc/{process.pid}/root/", words[1:]


async def _ask(connection: kubeconfig.ClientConfig, settings: config.Config, pod: k8s.Pod) -> Object:
    async with (
        Client(connection, "kubette") as client,
        extenders.connected(settings.extenders) as asked,
        Scope() as scope,
    ):
        await client.list(resources.NODES, limit=1)  # informers would try for ever, and not say what is wrong
        factory = InformerFactory(client)
        devices = DeviceWatch(client, FeatureGates(version.git_version()), scope)
        decider = Decider(factory, asked, devices)
        factory.start(scope)
        await factory.wait_synced()
        await devices.start_for(pod)
        await scope.cancel()
        return await explain(decider, settings.policies[pod["spec"]["schedulerName"]], pod)


async def explain(decider: Decider, policy: Policy, pod: k8s.Pod) -> Object:
    """Rank the nodes as if the pod had none yet, with those that refuse it last. Raises SchedulingError."""
    decider.cache.remove_pod(meta.key(pod))
    pod = {**pod, "spec": {**pod["spec"], "nodeName": ""}}
    answer: dict[str, Any] = {"nodes": []}
    try:
        fitting, refused = await decider.filter(policy, pod)
        scores = decider.profile(policy).scores(pod, decider.snapshot(), fitting) | await decider.extenders_scores(
            pod, fitting
        )
        for index, node in enumerate(fitting):
            own = {plugin: values[index] for plugin, values in scores.items()}
            answer["nodes"].append({"name": node.name, "total": sum(own.values()), "scores": own})
        answer["nodes"].sort(key=lambda node: -node["total"])
    except FitError as failure:
        if candidate := await decider.make_room(policy, pod, failure):
            answer["preemption"] = {"node": candidate.node, "victims": [meta.key(one) for one in candidate.victims]}
        refused = failure.rejections
        answer["message"] = str(failure)
    answer["nodes"] += [
        {"name": name, "refusedBy": refused[name].plugin, "reasons": list(refused[name].reasons)}
        for name in sorted(refused)
    ]
    return answer
