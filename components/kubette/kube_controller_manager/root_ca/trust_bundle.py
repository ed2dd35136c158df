"""Publishes the root CA as the only ClusterTrustBundle of its signer (upstream's clustertrustbundlepublisher)."""

import hashlib

from kubette.apimachinery import k8s, meta
from kubette.client import resources
from kubette.client.controller import DONE, Result
from kubette.kube_controller_manager.context import Context, QueueController

SIGNER = "kubernetes.io/kube-apiserver-serving"


class TrustBundlePublisher(QueueController):
    def __init__(self, context: Context) -> None:
        self._client = context.client_of("kube-apiserver-serving-clustertrustbundle-publisher")
        self._ca = context.root_ca().decode(errors="replace")
        self._bundles = context.informer(resources.CLUSTERTRUSTBUNDLES, field_selector=f"spec.signerName={SIGNER}")
        self._controller = context.controller(
            "ca_cert_publisher_cluster_trust_bundles", self.reconcile, (self._bundles,)
        )
        digest = hashlib.sha256(self._ca.encode()).hexdigest()[:24]
        name = f"{SIGNER.replace('/', ':')}:{digest}"
        self._bundles.on_change(lambda _: self._controller.enqueue_key(name))
        self._controller.enqueue_key(name)

    async def reconcile(self, name: str) -> Result:
        spec: k8s.ClusterTrustBundleSpec = {"signerName": SIGNER, "trustBundle": self._ca}
        existing = self._bundles.get(name)
        if existing is None:
            await self._client.create(resources.CLUSTERTRUSTBUNDLES, "", {"metadata": {"name": name}, "spec": spec})
        elif existing["spec"] != spec:
            await self._client.update(resources.CLUSTERTRUSTBUNDLES, {**existing, "spec": spec})
        # The bundle of a former CA is deleted last, so that the signer is never without one.
        for other in self._bundles.list():
            if meta.name(other) != name:
                await self._client.delete(resources.CLUSTERTRUSTBUNDLES, "", meta.name(other))
        return DONE
