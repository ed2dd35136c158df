"""Signs approved requests of the built-in signers (upstream's csrsigning)."""

import base64

from kubette.api import signing_requests
from kubette.apimachinery import k8s, meta, timestamps
from kubette.client import resources
from kubette.client.controller import DONE, Result
from kubette.client.informer import Handler
from kubette.component_base import logs
from kubette.component_base.installation import accepted_settings
from kubette.kube_controller_manager import objects
from kubette.kube_controller_manager.certificates import requests
from kubette.kube_controller_manager.context import Context, QueueController
from kubette.program_options.kube_controller_manager import signing_files
from kubette.stdx import input_files

log = logs.logger(__name__)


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
        # The file may have been replaced since the start.
        bundles = signing_files.tolerable_problems(files, input_files.read_or_nothing)
        for problem in accepted_settings.unless_accepted("kube-controller-manager", bundles):
            raise ValueError(problem)
        authority = Authority(files.cert_file, files.key_file)
        return authority.sign(requests.pem_of(csr), usages, duration_s, self._clock.wall())

    async def _fail(self, csr: k8s.CertificateSigningRequest, message: str) -> None:
        if csr["spec"]["signerName"] == signing_requests.LEGACY_UNKNOWN:
            log.info("Ignored a request that cannot be signed", csr=meta.name(csr), err=message)
            return  # The legacy signer never marks a request as failed.
        changed = requests.with_condition(
            csr, "Failed", "SignerValidationFailure", message, timestamps.format_time(self._clock.wall())
        )
        await self._client.update(resources.CERTIFICATESIGNINGREQUESTS, changed, "status")
