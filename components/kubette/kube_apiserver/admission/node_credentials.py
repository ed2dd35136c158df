"""The part of NodeRestriction that limits which tokens and certificates a kubelet may request."""

from typing import Any

from kubette.api.changes import Change
from kubette.api.mirror_pod import is_mirror
from kubette.api.signing_requests import subject_of
from kubette.api.volumes import ephemeral_claim
from kubette.apimachinery import field_errors, k8s, meta, status
from kubette.kube_apiserver.admission.interfaces import AdmissionAttributes, Operation, forbidden
from kubette.kube_apiserver.auth.interfaces import Authorizer, AuthzAttributes
from kubette.kube_apiserver.lister import Lister, require
from kubette.stdx.mappings import get_in

_SHORTER_REFUSAL = Change(37)
_PERMISSION_OUTWEIGHS_MISSING_VOLUMES = Change(38)
_KUBELET_SIGNERS = ("kubernetes.io/kubelet-serving", "kubernetes.io/kube-apiserver-client-kubelet")


def check_signing_request(attrs: AdmissionAttributes[k8s.CertificateSigningRequest]) -> None:
    """Refuse a request for a kubelet's certificate in another node's name."""
    spec = (attrs.object or {}).get("spec") or {}
    if attrs.operation is not Operation.create or spec.get("signerName") not in _KUBELET_SIGNERS:
        return
    try:
        subject = subject_of(spec.get("request") or "")
    except ValueError as error:
        raise forbidden(attrs, f"unable to parse csr: {error}") from None
    if subject.common_name != attrs.user.name:
        raise forbidden(attrs, f"can only create a node CSR with CN={attrs.user.name}")


async def check_token(
    attrs: AdmissionAttributes[k8s.TokenRequest],
    node: str,
    lister: Lister,
    audience_authorizer: Authorizer | None,
    minor: int,
) -> None:
    """Require that the token is bound to a pod of the node."""
    reference = get_in(attrs.object, "spec", "boundObjectRef") or {}
    if (reference.get("apiVersion"), reference.get("kind")) != ("v1", "Pod") or not reference.get("name"):
        raise forbidden(attrs, "node requested token not bound to a pod")
    if not reference.get("uid"):
        raise forbidden(attrs, "node requested token with a pod binding without a uid")
    pod: k8s.Pod = await require(lister, "", "pods", attrs.namespace, reference["name"])
    if meta.uid(pod) != reference["uid"]:
        raise forbidden(
            attrs,
            f"the UID in the bound object reference ({reference['uid']}) does not match the UID in record. "
            "The object might have been deleted and then recreated",
        )
    if pod["spec"].get("nodeName") != node:
        raise forbidden(attrs, "node requested token bound to a pod scheduled on a different node")
    if audience_authorizer is not None:
        await _check_audience(attrs, pod, lister, audience_authorizer, minor)


async def _check_audience(
    attrs: AdmissionAttributes[k8s.TokenRequest], pod: k8s.Pod, lister: Lister, authorizer: Authorizer, minor: int
) -> None:
    audience, *others = get_in(attrs.object, "spec", "audiences") or [""]
    if others:
        raise forbidden(attrs, "node may only request 0 or 1 audiences")
    missing = []
    for volume in pod["spec"].get("volumes") or ():
        try:
            if audience in await _audiences_of(pod, volume, lister):
                return
        except status.ApiError as error:
            missing.append(error.message)
    verb = "request-serviceaccounts-token-audience"
    question = AuthzAttributes(attrs.user, verb, "", "v1", audience, "", attrs.namespace, attrs.name)
    decision = await authorizer.authorize(question)
    if decision.allowed and (not missing or _PERMISSION_OUTWEIGHS_MISSING_VOLUMES.is_in(minor)):
        return
    if missing:
        raise forbidden(attrs, f'error validating audience "{audience}": {field_errors.joined(dict.fromkeys(missing))}')
    is_short = _SHORTER_REFUSAL.is_in(minor)
    wish = f'request tokens for audience "{audience}"' if is_short else "request tokens for this audience"
    why = f"{attrs.user.name} is not authorized to {wish}"
    if decision.error:
        why = f"error authorizing {attrs.user.name} to {wish}: {decision.error}"
    raise forbidden(attrs, why if is_short else f'audience "{audience}" not found in pod spec volume, {why}')


async def _audiences_of(pod: k8s.Pod, volume: k8s.Volume, lister: Lister) -> list[str]:
    """Return the audiences of a volume's projected tokens, or those that its CSI driver asks for. Raises NotFound."""
    if "projected" in volume:
        sources = get_in(volume, "projected", "sources") or ()
        tokens = [source["serviceAccountToken"] for source in sources if source.get("serviceAccountToken")]
        return [token.get("audience", "") for token in tokens]
    driver_name = get_in(volume, "csi", "driver")
    claim_name = get_in(volume, "persistentVolumeClaim", "claimName")
    if "ephemeral" in volume:
        claim_name = ephemeral_claim(pod, volume)
    if claim_name:
        claim = await require(lister, "", "persistentvolumeclaims", meta.namespace(pod), claim_name)
        bound = await require(lister, "", "persistentvolumes", "", claim["spec"].get("volumeName", ""))
        driver_name = get_in(bound, "spec", "csi", "driver")
    if not driver_name:
        return []
    driver: k8s.CSIDriver = await require(lister, "storage.k8s.io", "csidrivers", "", driver_name)
    return [request.get("audience", "") for request in get_in(driver, "spec", "tokenRequests") or ()]


async def check_pod_certificate_request(
    attrs: AdmissionAttributes, node: str, lister: Lister, authorizer: Authorizer | None
) -> None:
    """Require that the request describes a pod of the node truthfully, because signers rely on that.

    A missing object or a wrong UID may be due to a stale cache. Those give a 500, so that the kubelet tries again.
    """
    if attrs.operation is not Operation.create:
        raise forbidden(attrs, f"unexpected operation {attrs.operation}")

    def given(field: str) -> str:
        return get_in(attrs.object, "spec", field) or ""

    if given("nodeName") != node:
        why = f'PodCertificateRequest.Spec.NodeName="{given("nodeName")}", which is not the requesting node "{node}"'
        raise forbidden(attrs, why)
    the_pod = f'pod "{attrs.namespace}/{given("podName")}"'
    request = f"PodCertificateRequest for {the_pod}"
    uid = meta.uid(await _named(lister, "node", "nodes", "", node))
    if given("nodeUID") != uid:
        raise status.untyped(
            f'{request} names node UID "{given("nodeUID")}", inconsistent with the running node ("{uid}")'
        )

    pod: k8s.Pod = await _named(lister, "pod", "pods", attrs.namespace, given("podName"))
    if given("podUID") != meta.uid(pod):
        raise status.untyped(
            f'{request} contains pod UID ("{given("podUID")}") which differs from running pod "{meta.uid(pod)}"'
        )
    if pod["spec"].get("nodeName") != node:
        raise forbidden(attrs, f'{the_pod} is not running on node "{node}" named in the PodCertificateRequest')
    if is_mirror(pod):
        raise forbidden(attrs, f"{the_pod} is a mirror pod")

    account = pod["spec"].get("serviceAccountName", "")
    if given("serviceAccountName") != account:
        why = f'serviceAccountName ("{given("serviceAccountName")}") that differs from running pod ("{account}")'
        raise forbidden(attrs, f"{request} contains {why}")
    uid = meta.uid(await _named(lister, "service account", "serviceaccounts", attrs.namespace, account))
    if given("serviceAccountUID") != uid:
        why = f'"{given("serviceAccountUID")}", which differs from the running service account ("{uid}")'
        raise status.untyped(f"{request} names service account UID {why}")
    await _check_signer(attrs, pod, given("signerName"), authorizer)


async def _check_signer(attrs: AdmissionAttributes, pod: k8s.Pod, signer: str, authorizer: Authorizer | None) -> None:
    """Require that the pod asks for a certificate of this signer, or that the node has a permission for it."""
    for volume in pod["spec"].get("volumes") or ():
        for source in get_in(volume, "projected", "sources") or ():
            if get_in(source, "podCertificate", "signerName") == signer:
                return
    verb = "request-serviceaccounts-podcertificate-signer"
    resource = signer.replace("/", ":")  # RBAC would take a slash for the start of a subresource.
    account = pod["spec"].get("serviceAccountName", "")
    question = AuthzAttributes(attrs.user, verb, attrs.group, "v1", resource, "", attrs.namespace, account)
    if authorizer is None or not (await authorizer.authorize(question)).allowed:
        why = f'pod "{meta.key(pod)}" does not mount a podCertificate projected volume for signer "{signer}"'
        raise forbidden(attrs, why)


async def _named(lister: Lister, noun: str, resource: str, namespace: str, name: str) -> Any:
    try:
        return await require(lister, "", resource, namespace, name)
    except status.ApiError as error:
        key = f"{namespace}/{name}" if namespace else name
        why = f'while retrieving {noun} "{key}" named in the PodCertificateRequest: {error.message}'
        raise status.untyped(why) from None
