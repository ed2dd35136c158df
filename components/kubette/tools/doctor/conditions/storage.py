"""Pure: finds why a claim has no volume."""

from collections.abc import Iterator

from kubette.api import volumes
from kubette.apimachinery import k8s, meta
from kubette.apimachinery.objects import Object
from kubette.client import resources
from kubette.stdx.mappings import get_in
from kubette.tools.doctor import pod_states, reading
from kubette.tools.doctor.commands import ref
from kubette.tools.doctor.conditions import references
from kubette.tools.doctor.facts import Facts
from kubette.tools.doctor.finding import Seen
from kubette.tools.doctor.parts import WORKLOAD

_PENDING_S = 10.0
_NAMED_MAX = 3


def users(facts: Facts, claim: k8s.KubeObject | Object) -> list[k8s.Pod]:
    inside = (pod for pod in facts.all(resources.PODS) if meta.namespace(pod) == meta.namespace(claim))
    return [pod for pod in inside if meta.name(claim) in volumes.claims_of(pod)]


def _misfits(facts: Facts, claim: k8s.PersistentVolumeClaim) -> Iterator[str]:
    """Say why the claim does not get the volumes that its author may have meant."""
    wanted = claim["spec"].get("volumeName")
    if wanted and (missing := references.absence(facts, "PersistentVolume", "", wanted)):
        yield missing
    for volume in facts.all(resources.PERSISTENTVOLUMES):
        name = meta.name(volume)
        is_provisioned = "pv.kubernetes.io/provisioned-by" in meta.annotations(volume)
        if name != wanted and (wanted or is_provisioned):
            continue
        holder = volume["spec"].get("claimRef")
        if volumes.class_of(volume) != volumes.class_of(claim):
            yield f'volume {name} has the class "{volumes.class_of(volume)}", and the claim "{volumes.class_of(claim)}"'
        elif shortcoming := volumes.shortcoming(volume, claim):
            yield f"volume {name} does not fit: {shortcoming}"
        elif get_in(volume, "status", "phase") == "Released":
            yield f"volume {name} keeps the data of a deleted claim, and binds again only without its spec.claimRef"
        elif holder and not volumes.is_for(volume, claim):
            yield f"volume {name} belongs to the claim {holder.get('namespace')}/{holder.get('name')}"


def _why_not_provisioned(facts: Facts, claim: k8s.PersistentVolumeClaim) -> str:
    name = volumes.class_of(claim)
    storage_class = facts.find(resources.STORAGECLASSES, name)
    if not name:
        return "it has no storage class, so nobody makes a volume for it"
    if storage_class is None:
        offered = ", ".join(map(meta.name, facts.all(resources.STORAGECLASSES)))
        return f"the class {name} does not exist, and this cluster has {offered or 'none'}"
    is_bypassed = any(pod["spec"].get("nodeName") for pod in users(facts, claim))
    if is_bypassed and volumes.waits_for_consumer(storage_class):
        return f"the class {name} waits for the scheduler, which the pod's nodeName bypasses; a nodeSelector does not"
    return f"the provisioner {storage_class['provisioner']} has made no volume for it"


def _waits_for_pod(facts: Facts, claim: k8s.PersistentVolumeClaim) -> bool:
    name = volumes.class_of(claim)
    if not name or claim["spec"].get("volumeName") or users(facts, claim):
        return False
    return not facts.knows("storageclasses") or volumes.waits_for_consumer(facts.find(resources.STORAGECLASSES, name))


@WORKLOAD.error("claim-pending", "a claim has no volume", resources.PERSISTENTVOLUMECLAIMS)
def claim_pending(facts: Facts, claim: k8s.PersistentVolumeClaim) -> Iterator[Seen]:
    phase = get_in(claim, "status", "phase")
    is_late = phase in ("Pending", "Lost") and reading.age_s(claim, facts.now) > _PENDING_S
    # A claim that waits for its pod's node is not to blame if no node would take the pod anyway.
    refusals = filter(None, map(pod_states.scheduler_says, users(facts, claim)))
    if not is_late or _waits_for_pod(facts, claim) or any("volume" not in says.lower() for says in refusals):
        return
    told = reading.event_messages(facts, claim, "ProvisioningFailed", "VolumeMismatch", "FailedBinding")
    told += reading.event_messages(facts, claim, "ExternalProvisioning")
    reasons = list(_misfits(facts, claim))[:_NAMED_MAX]
    if not (reasons and claim["spec"].get("volumeName")):
        reasons.insert(0, _why_not_provisioned(facts, claim))
    where = ref("persistentvolumeclaim", claim)
    remedy = f"{where.describe()}; kubectl get pv,storageclass"
    what = ": ".join([str(phase), *told[:1]])
    yield Seen(str(where), what, "; ".join(reasons), remedy)
