"""The ImagePolicyWebhook plugin asks a backend which images pods may use, and caches the responses for a while."""

import math
from dataclasses import replace

import orjson

from kubette.apimachinery import k8s, meta, validation
from kubette.apimachinery.objects import Object
from kubette.apimachinery.schema import Schema
from kubette.client import kubeconfig
from kubette.client.kubeconfig import KubeconfigError
from kubette.component_base import logs
from kubette.component_base.cli.flags import format_duration
from kubette.component_base.configuration.config_shape import ShapeError
from kubette.kube_apiserver.admission import configuration
from kubette.kube_apiserver.admission.configuration import TEXT
from kubette.kube_apiserver.admission.interfaces import AdmissionAttributes, Operation, Plugin, forbidden
from kubette.kube_apiserver.connections import BadCredentials, Connections, Unreachable
from kubette.kube_apiserver.extensions.webhooks import client
from kubette.kube_apiserver.extensions.webhooks.client import WebhookError
from kubette.stdx import derived, go_urls, polling
from kubette.stdx.backoff import Backoff
from kubette.stdx.clock import Clock
from kubette.stdx.mappings import get_in

log = logs.logger(__name__)


ANSWERS_MAX = 1024  # then the oldest is forgotten
TIMEOUT_S = 30
RETRIES = 4
BACKOFF_FACTOR = 1.5
PASSING = (429, 500, 504)  # codes after which another attempt may do better
AUDIT = "imagepolicywebhook.image-policy.k8s.io/"

_NUMBER = Schema("integer", format="int64")
_FLAG = Schema("boolean")
_SETTINGS = {
    "kubeConfigFile": TEXT,
    "allowTTL": _NUMBER,
    "denyTTL": _NUMBER,
    "retryBackoff": _NUMBER,
    "defaultAllow": _FLAG,
}
_DOCUMENT = configuration.document(
    "AdmissionConfig", imagePolicy=Schema("object", "imagePolicyWebhookConfig", "imagepolicy", properties=_SETTINGS)
)
_STATUS = {"allowed": _FLAG, "reason": TEXT, "auditAnnotations": Schema("map", items=TEXT)}
_REVIEW = configuration.document(
    "ImageReview", status=Schema("object", "ImageReviewStatus", "v1alpha1", properties=_STATUS)
)


class ImagePolicyWebhook(Plugin):
    name = "ImagePolicyWebhook"

    def __init__(self, document: object, connections: Connections, clock: Clock) -> None:
        """Read the configuration, and prepare the connection to the backend.

        Raises StartupError when the configuration cannot be used, or is missing.
        """
        self._connections = connections
        self._clock = clock
        self._answers = derived.Dict[bytes, tuple[float, Object]]()  # the expiry and the status, by request
        try:
            if not isinstance(document, dict):
                raise ShapeError("no config specified")
            validation.conform(document, _DOCUMENT)
            settings = document.get("imagePolicy") or {}
            self._backoff_s = _seconds(settings.get("retryBackoff"), 0.001, default_s=0.5, min_s=1e-9, max_s=300)
            self._allow_s = _seconds(settings.get("allowTTL"), 1, default_s=300, min_s=1, max_s=1800)
            self._deny_s = _seconds(settings.get("denyTTL"), 1, default_s=30, min_s=1, max_s=1800)
            self._fails_open = bool(settings.get("defaultAllow"))
            named = (
                kubeconfig.from_file(path) if (path := settings.get("kubeConfigFile")) else kubeconfig.from_document({})
            )
            url = go_urls.parse(named.server)
            self._server = replace(named, server=f"{url.scheme}://{url.netloc}", may_use_proxy=True)
            self._target = f"{url.path or '/'}?timeout={TIMEOUT_S}s"
            connections.context(self._server)
        except (ValueError, KubeconfigError, BadCredentials) as error:
            raise configuration.unusable(self.name, error) from error

    def handles(self, attrs: AdmissionAttributes) -> bool:
        is_pod = attrs.resource == "pods" and not attrs.group and attrs.subresource in ("", "ephemeralcontainers")
        return is_pod and attrs.operation in (Operation.create, Operation.update)

    async def validate(self, attrs: AdmissionAttributes[k8s.Pod]) -> None:
        pod = attrs.object
        assert pod is not None
        try:
            said = await self._status(_question(pod, attrs.namespace, attrs.subresource))
        except WebhookError as error:
            log.v(2, "Failed to ask the image policy's backend", err=error)
            if not self._fails_open:
                raise forbidden(attrs, str(error)) from error
            attrs.annotate(AUDIT + "failed-open", "true")
            return
        for key, value in (said.get("auditAnnotations") or {}).items():
            attrs.annotate(AUDIT + key, value)
        if said.get("allowed"):
            return
        if said.get("reason"):
            raise forbidden(attrs, f"image policy webhook backend denied one or more images: {said['reason']}")
        raise forbidden(attrs, "one or more images rejected by webhook backend")

    async def _status(self, question: bytes) -> Object:
        known = self._answers.get(question)
        if known is not None and self._clock.monotonic() < known[0]:
            return known[1]
        said = await self._insist(question)
        self._answers[question] = (
            self._clock.monotonic() + (self._allow_s if said.get("allowed") else self._deny_s),
            said,
        )
        if len(self._answers) > ANSWERS_MAX:
            del self._answers[next(iter(self._answers))]
        return said

    async def _insist(self, question: bytes) -> Object:
        pause = Backoff(self._backoff_s, math.inf, BACKOFF_FACTOR)
        async for _ in polling.Attempts(pause=pause, count_max=RETRIES + 1):
            try:
                return await self._ask(question)
            except WebhookError as error:
                if error.code not in PASSING:
                    raise
                failure = error
        raise failure

    async def _ask(self, question: bytes) -> Object:
        try:
            answer = client.decode(
                await self._connections.ask(self._server, self._target, client.HEADERS, TIMEOUT_S, question)
            )
            validation.conform(answer, _REVIEW)
        except (Unreachable, BadCredentials) as error:
            raise WebhookError(f'Post "{self._server.server}{self._target}": {error}') from error
        except validation.DecodeError as error:
            raise WebhookError(str(error)) from error
        return answer.get("status") or {}


def _question(pod: k8s.Pod, namespace: str, subresource: str) -> bytes:
    lists = ("ephemeralContainers",) if subresource else ("containers", "initContainers")
    spec = {
        "containers": [{"image": one["image"]} for name in lists for one in get_in(pod, "spec", name) or ()],
        "namespace": namespace,
    }
    annotations = {key: value for key, value in sorted(meta.annotations(pod).items()) if ".image-policy.k8s.io/" in key}
    head = {"kind": "ImageReview", "apiVersion": "imagepolicy.k8s.io/v1alpha1", "metadata": {}}
    return orjson.dumps(
        {**head, "spec": {**spec, "annotations": annotations} if annotations else spec, "status": {"allowed": False}}
    )


def _seconds(given: int | None, unit_s: float, *, default_s: float, min_s: float, max_s: float) -> float:
    """Convert a configured duration to seconds. 0 selects the default, and -1 means no time at all."""
    if not given or given == -1:
        return 0 if given else default_s
    if not min_s <= given * unit_s <= max_s:
        raise ShapeError(
            "valid value is between {} and {}, got {}".format(*map(format_duration, (min_s, max_s, given * unit_s)))
        )
    return given * unit_s
