"""Gets the trust bundles and pod certificates of projected volumes (kubelet/clustertrustbundle and podcertificate).

The pod's own syncs drive this. A changed bundle or request wakes the pod, and its periodic sync finds that a refresh is
due. As upstream, the kubelet does not read its keys back, so it requests new certificates after a restart.
"""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Any

from kubette.apimachinery import k8s, meta
from kubette.client import resources
from kubette.client.informer import Informer
from kubette.client.rest import FAILURES, Client
from kubette.component_base import logs
from kubette.component_base.feature_gates import FeatureGates
from kubette.component_base.monitoring.metrics import Registry
from kubette.kubelet.node.node_state import NodeState
from kubette.kubelet.pods.recorder import WARNING, EventRecorder
from kubette.kubelet.volumes import pod_keys, trust_anchors
from kubette.kubelet.volumes.payloads import VolumeError
from kubette.kubelet.volumes.pod_credential import Credential, Pending
from kubette.stdx.clock import Clock
from kubette.stdx.mappings import get_in

log = logs.logger(__name__)

# It takes a pod's UID, a resource, a namespace and a field selector. The cache lasts as long as the pod.
Watch = Callable[[str, resources.Resource, str, str], Awaitable[Informer[Any]]]


class CertificateManager:
    def __init__(
        self,
        client: Client,
        watch: Watch,
        node: NodeState,
        recorder: EventRecorder,
        clock: Clock,
        registry: Registry,
        features: FeatureGates,
    ) -> None:
        self._client = client
        self._watch = watch
        self._node = node
        self._recorder = recorder
        self._clock = clock
        self._features = features
        self._credentials: dict[tuple[str, str, int], Credential] = {}  # by pod UID, volume and index of the source
        self._states = registry.gauge(
            "kubelet_podcertificate_states",
            "The number of podCertificate sources by signer and state.",
            ("signer_name", "state"),
        )

    async def contents(self, pod: k8s.Pod, volume: k8s.Volume) -> dict[str, str]:
        """Return the volume's bundles, keys and certificates by path. Raises VolumeError and StartError."""
        found: dict[str, str] = {}
        credentials = []
        for index, source in enumerate(get_in(volume, "projected", "sources") or ()):
            if "clusterTrustBundle" in source and self._features["ClusterTrustBundleProjection"]:
                bundles = await self._watch(meta.uid(pod), resources.CLUSTERTRUSTBUNDLES, "", "")
                wanted = source["clusterTrustBundle"]
                found[wanted["path"]] = trust_anchors.of_source(wanted, bundles.list())
            elif "podCertificate" in source and self._features["PodCertificateRequest"]:
                key = (meta.uid(pod), volume["name"], index)
                credential = self._credentials.setdefault(key, Credential(source["podCertificate"]))
                await self._advance(pod, credential)
                credentials.append(credential)
        # A missing certificate fails the volume only now, so that all its requests are pending together.
        for credential in credentials:
            found |= credential.files()
        return found

    def forget(self, uid: str) -> None:
        self._credentials = {key: one for key, one in self._credentials.items() if key[0] != uid}
        self._count_states()

    async def _advance(self, pod: k8s.Pod, credential: Credential) -> None:
        # The Node authorizer allows a watch only with the node's name.
        selector = f"spec.nodeName={self._node.name},spec.podName={meta.name(pod)}"
        requests = await self._watch(meta.uid(pod), resources.PODCERTIFICATEREQUESTS, meta.namespace(pod), selector)
        now = self._clock.wall()
        if credential.pending:
            credential.observe(requests.get(credential.pending.request_key), now)
        if credential.state(now) != credential.reported_state:
            credential.reported_state = credential.state(now)
            self._count_states()
            if warning := credential.warning(now):
                self._recorder.pod(pod, WARNING, *warning)
        if not credential.needs_request(now):
            return
        try:
            credential.pending = await self._request(pod, credential.source)
        except FAILURES as error:
            if credential.issued is None:
                raise VolumeError(f"while creating initial PodCertificateRequest: {error}") from error
            log.error("Failed to refresh a pod certificate", err=error, pod=meta.key(pod))

    async def _request(self, pod: k8s.Pod, source: k8s.PodCertificateProjection) -> Pending:
        namespace = meta.namespace(pod)
        account_name = pod["spec"].get("serviceAccountName") or "default"
        account = await self._client.get(resources.SERVICEACCOUNTS, namespace, account_name)
        private_key, proof = await asyncio.to_thread(pod_keys.generate, source.get("keyType", ""))
        spec: k8s.PodCertificateRequestSpec = {
            "signerName": source.get("signerName", ""),
            "podName": meta.name(pod),
            "podUID": meta.uid(pod),
            "serviceAccountName": account_name,
            "serviceAccountUID": meta.uid(account),
            "nodeName": self._node.name,
            "nodeUID": meta.uid(self._node.registered() or {}),
            "stubPKCS10Request": proof,
        }
        if "maxExpirationSeconds" in source:
            spec["maxExpirationSeconds"] = source["maxExpirationSeconds"]
        if "userAnnotations" in source:
            spec["unverifiedUserAnnotations"] = source["userAnnotations"]
        owner: k8s.OwnerReference = {"apiVersion": "v1", "kind": "Pod", "name": meta.name(pod), "uid": meta.uid(pod)}
        metadata: k8s.ObjectMeta = {"generateName": "req-", "ownerReferences": [owner]}
        request = await self._client.create(
            resources.PODCERTIFICATEREQUESTS, namespace, {"metadata": metadata, "spec": spec}
        )
        return Pending(meta.key(request), private_key, self._clock.wall())

    def _count_states(self) -> None:
        self._states.clear()
        for credential in self._credentials.values():
            self._states.inc(credential.source.get("signerName", ""), credential.state(self._clock.wall()))
