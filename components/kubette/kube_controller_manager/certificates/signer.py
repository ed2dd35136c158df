"""Signs approved requests of the built-in signers (upstream's csrsigning)."""

import base64

from kubette.api.caveats import Reason
from kubette.apimachinery import k8s, meta, timestamps
from kubette.client import resources
from kubette.client.controller import DONE, Result
from kubette.client.events import CaveatRecorder
from kubette.client.informer import Handler
from kubette.component_base import logs
from kubette.component_base.crypto.go_x509 import certificates
from kubette.kube_controller_manager import objects
from kubette.kube_controller_manager.certificates import requests, signing_files
from kubette.kube_controller_manager.context import Context, QueueController
from kubette.stdx import input_files

log = logs.logger(__name__)

_LEASE = {
    "kind": "Lease",
    "apiVersion": "coordination.k8s.io/v1",
    "namespace": "kube-system",
    "name": "kube-controller-manager",
}


def _count_certificates(path: str) -> int:
    try:
        return len(certificates.encodings_in(input_files.read(path)))
    except OSError:
        return 0  # The next request to sign reports that.


class CSRSigner(QueueController):
    def __init__(self, context: Context) -> None:
        self._client = context.client_of("certificate-controller")
        self._options = context.options
        self._files = signing_files.by_signer(context.options)
        self._clock = context.clock
        self._requests = context.informer(resources.CERTIFICATESIGNINGREQUESTS)
        self._controller = context.controller("certificate_signing", self.reconcile, (self._requests,), workers=1)
        enqueue = self._controller.enqueue
        self._requests.add_handler(Handler(enqueue, lambda _, new: enqueue(new)))

    async def run(self) -> None:
        caveats = CaveatRecorder(self._client, "kube-controller-manager")
        for path in {files.cert_file for files in self._files.values()}:
            if (count := _count_certificates(path)) > 1:
                upstream = f'Upstream\'s controller manager exits with "expected 1 certificate, found {count}".'
                caveats.caveat(_LEASE, Reason.SIGNING_BUNDLE, f"The first of several CAs in {path} signs. {upstream}")
        await caveats.flush()
        await super().run()

    async def reconcile(self, name: str) -> Result:
        csr = self._requests.get(name)
        if csr is None or csr["spec"].get("signerName") not in self._files or not requests.waits_for_signature(csr):
            return DONE
        try:
            certificate = self._sign(csr)
        except requests.RequestError as error:
            await self._fail(csr, str(error))
            return DONE
        signed = {**objects.status(csr), "certificate": base64.b64encode(certificate).decode()}
        await self._client.update(resources.CERTIFICATESIGNINGREQUESTS, objects.with_status(csr, signed), "status")
        log.info("Signed certificate request", csr=name)
        return DONE

    def _sign(self, csr: k8s.CertificateSigningRequest) -> bytes:
        from kubette.kube_controller_manager.certificates.authority import Authority

        spec = csr["spec"]
        usages = list(spec.get("usages") or [])
        requests.validate_for_signer(spec["signerName"], requests.parse(csr), set(usages))
        duration_s = self._options.cluster_signing_duration
        if spec.get("expirationSeconds"):
            # Our own duration is the maximum. Ten minutes is the minimum, or the certificate could expire unused.
            duration_s = min(duration_s, max(600.0, float(spec["expirationSeconds"])))
        files = self._files[spec["signerName"]]
        authority = Authority(files.cert_file, files.key_file)
        return authority.sign(requests.pem_of(csr), usages, duration_s, self._clock.wall())

    async def _fail(self, csr: k8s.CertificateSigningRequest, message: str) -> None:
        if csr["spec"]["signerName"] == requests.LEGACY_UNKNOWN:
            log.info("Ignored a request that cannot be signed", csr=meta.name(csr), err=message)
            return  # The legacy signer never marks a request as failed.
        changed = requests.with_condition(
            csr, "Failed", "SignerValidationFailure", message, timestamps.format_time(self._clock.wall())
        )
        await self._client.update(resources.CERTIFICATESIGNINGREQUESTS, changed, "status")
