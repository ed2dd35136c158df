"""Writing the pods and claims of a StatefulSet, with upstream's events (stateful_pod_control.go)."""

from kubette.api import changes
from kubette.apimachinery import k8s, meta, status
from kubette.client import events, resources
from kubette.client.controller import NotYetError
from kubette.client.informer import Informer
from kubette.client.rest import FAILURES, Client
from kubette.component_base import version
from kubette.kube_controller_manager import pods
from kubette.kube_controller_manager.statefulset import claims, pods_of


class PodWriter:
    def __init__(
        self, client: Client, recorder: events.Recorder, claim_cache: Informer[k8s.PersistentVolumeClaim]
    ) -> None:
        self._client = client
        self._recorder = recorder
        self._claims = claim_cache
        self._capitalizes_events = changes.STATEFUL_SET_CAPITALIZES_EVENTS.is_in(version.minor())

    async def create(self, stateful_set: k8s.StatefulSet, revision: k8s.ControllerRevision, number: int) -> None:
        """Create the pod of an ordinal from a revision, after its claims."""
        pod = pods_of.new_pod(stateful_set, revision["data"]["spec"]["template"], meta.name(revision), number)
        if any(claims.is_stale(claim, stateful_set, meta.name(pod)) for claim in self._held(stateful_set, pod)):
            return  # The claim is being deleted with the previous pod. Its deletion triggers the next sync.
        try:
            await self._create_claims(stateful_set, pod)
            created = await self._client.create(resources.PODS, meta.namespace(pod), pod)
        except (*FAILURES, NotYetError) as error:
            if not status.is_already_exists(error):
                self._tell("create", stateful_set, pod, error)
            raise
        self._tell("create", stateful_set, pod)
        await self._own_claims(stateful_set, created)

    async def repair(self, stateful_set: k8s.StatefulSet, pod: k8s.Pod) -> None:
        is_wanted = pods_of.ordinal(pod) in pods_of.ordinals(stateful_set)
        if is_wanted and pods.phase(pod) == "Pending":
            await self._create_claims(stateful_set, pod)
        await self._own_claims(stateful_set, pod)
        if not is_wanted or pods_of.has_identity(stateful_set, pod):
            return
        try:
            await self._create_claims(stateful_set, pod)
            await self._client.update(resources.PODS, pods_of.with_identity(stateful_set, pod))
        except FAILURES as error:
            if not status.is_conflict(error):
                self._tell("update", stateful_set, pod, error)
            raise
        self._tell("update", stateful_set, pod)

    async def delete(self, stateful_set: k8s.StatefulSet, pod: k8s.Pod) -> None:
        try:
            await self._client.delete(resources.PODS, meta.namespace(pod), meta.name(pod), uid=meta.uid(pod))
        except FAILURES as error:
            if status.is_not_found(error) or status.is_conflict(error):
                return  # The pod is gone, and its successor may have taken the name.
            self._tell("delete", stateful_set, pod, error)
            raise
        self._tell("delete", stateful_set, pod)

    def _held(self, stateful_set: k8s.StatefulSet, pod: k8s.Pod) -> list[k8s.PersistentVolumeClaim]:
        """Return those of the pod's claims that exist."""
        wanted = pods_of.claims(stateful_set, pods_of.ordinal(pod))
        cached = [self._claims.get(meta.key(claim)) for claim in wanted]
        return [claim for claim in cached if claim is not None]

    async def _create_claims(self, stateful_set: k8s.StatefulSet, pod: k8s.Pod) -> None:
        for claim in pods_of.claims(stateful_set, pods_of.ordinal(pod)):
            held = self._claims.get(meta.key(claim))
            if held is None:
                await self._create_claim(stateful_set, pod, claim)
            elif meta.is_being_deleted(held):
                raise NotYetError(f"pvc {meta.name(claim)} is being deleted")

    async def _create_claim(
        self, stateful_set: k8s.StatefulSet, pod: k8s.Pod, claim: k8s.PersistentVolumeClaim
    ) -> None:
        if claims.goes(stateful_set, "whenDeleted"):
            claim["metadata"]["ownerReferences"] = [meta.controller_reference(stateful_set, "apps/v1", "StatefulSet")]
        action = f"{self._verb('create')} Claim {meta.name(claim)}"
        where = f"Pod {meta.name(pod)} in StatefulSet {meta.name(stateful_set)}"
        try:
            await self._client.create(resources.PERSISTENTVOLUMECLAIMS, meta.namespace(claim), claim)
        except FAILURES as error:
            if status.is_already_exists(error):
                return
            self._recorder.event(
                stateful_set, events.WARNING, "FailedCreate", f"{action} for {where} failed error: {error}"
            )
            raise
        self._recorder.event(stateful_set, events.NORMAL, "SuccessfulCreate", f"{action} {where} success")

    async def _own_claims(self, stateful_set: k8s.StatefulSet, pod: k8s.Pod) -> None:
        """Give the pod's claims the owners that the retention policy asks for."""
        for claim in self._held(stateful_set, pod):
            wanted = claims.owners(claim, stateful_set, pod)
            has_changed = wanted != meta.owner_references(claim)
            is_news = has_changed or pods.phase(pod) == "Pending"
            if is_news and claims.has_other_controller(claim, stateful_set, pod):
                message = (
                    f"PersistentVolumeClaim {meta.name(claim)} has a conflicting OwnerReference that acts as a "
                    "manging controller, "
                    "the retention policy is ignored for this claim"
                )
                self._recorder.event(stateful_set, events.WARNING, "ConflictingController", message)
            if has_changed:
                metadata: k8s.ObjectMeta = {**claim["metadata"], "ownerReferences": wanted}
                await self._client.update(resources.PERSISTENTVOLUMECLAIMS, {**claim, "metadata": metadata})

    def _verb(self, verb: str) -> str:
        return verb.title() if self._capitalizes_events else verb

    def _tell(self, verb: str, stateful_set: k8s.StatefulSet, pod: k8s.Pod, error: BaseException | None = None) -> None:
        action = f"{self._verb(verb)} Pod {meta.name(pod)} in StatefulSet {meta.name(stateful_set)}"
        if error is None:
            self._recorder.event(stateful_set, events.NORMAL, f"Successful{verb.title()}", f"{action} successful")
        else:
            self._recorder.event(
                stateful_set, events.WARNING, f"Failed{verb.title()}", f"{action} failed error: {error}"
            )
