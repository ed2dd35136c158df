"""PodTolerationRestriction limits the tolerations of pods according to their namespace's annotations (upstream:
plugin/pkg/admission/podtolerationrestriction).
"""

from typing import cast

from kubette.api import qos
from kubette.apimachinery import codec, k8s
from kubette.apimachinery.objects import Object
from kubette.apimachinery.status import ApiError
from kubette.kube_apiserver.admission.interfaces import AdmissionAttributes, Operation, Plugin, forbidden
from kubette.kube_apiserver.lister import Lister
from kubette.stdx.mappings import get_in

DEFAULTS = "scheduler.alpha.kubernetes.io/defaultTolerations"
ALLOWED = "scheduler.alpha.kubernetes.io/tolerationsWhitelist"


def covers(allowed: k8s.Toleration, toleration: k8s.Toleration) -> bool:
    """Return whether the allowed toleration includes the other one."""
    if allowed == toleration:
        return True
    exists = allowed.get("operator") == "Exists"
    if allowed.get("key", "") != toleration.get("key", "") and (allowed.get("key") or not exists):
        return False
    if allowed.get("effect") and allowed["effect"] != toleration.get("effect"):
        return False
    limit_s = allowed.get("tolerationSeconds")
    wanted_s = toleration.get("tolerationSeconds")
    if allowed.get("effect") == "NoExecute" and limit_s is not None and (wanted_s is None or wanted_s > limit_s):
        return False
    # As upstream, a toleration that leaves its operator out is covered only by an equal one, or by `Exists`.
    return exists or (toleration.get("operator") == "Equal" and allowed.get("value", "") == toleration.get("value", ""))


def add(spec: k8s.PodSpec, more: list[k8s.Toleration]) -> None:
    """Add tolerations to a pod, and leave out all that another one covers."""
    waiting = [*(spec.get("tolerations") or ()), *more]
    kept: list[k8s.Toleration] = []
    for index, toleration in enumerate(waiting):
        later = [one for one in waiting[index + 1 :] if one != toleration]
        if not _is_allowed(toleration, kept + later):
            kept.append(toleration.copy())
    if kept:
        spec["tolerations"] = kept


class PodTolerationRestriction(Plugin):
    name = "PodTolerationRestriction"

    def __init__(self, lister: Lister, document: object) -> None:
        """The document has `default` and `whitelist` for namespaces without annotations."""
        self._lister = lister
        self._config: Object = document if isinstance(document, dict) else {}

    def handles(self, attrs: AdmissionAttributes) -> bool:
        return attrs.writes("", "pods")

    async def _of_namespace(self, attrs: AdmissionAttributes, annotation: str) -> list[k8s.Toleration] | None:
        namespace: k8s.Namespace | None = await self._lister.get("", "namespaces", "", attrs.namespace)
        text = get_in((namespace or {}).get("metadata", {}), "annotations", annotation)
        if text is None:
            return None
        try:
            found = codec.decode_json(text.encode()) if text else []
        except codec.CodecError as error:
            raise forbidden(attrs, f"{annotation} of its namespace: {error}") from None
        return [cast(k8s.Toleration, one) for one in found if isinstance(one, dict)] if isinstance(found, list) else []

    async def admit(self, attrs: AdmissionAttributes[k8s.Pod]) -> None:
        assert attrs.object is not None
        spec = attrs.object["spec"]
        more: list[k8s.Toleration] = []
        if attrs.operation is Operation.create:
            defaults = await self._of_namespace(attrs, DEFAULTS)
            more += (self._config.get("default") or []) if defaults is None else defaults
        if qos.qos_class(attrs.object) != "BestEffort":
            more.append({"key": "node.kubernetes.io/memory-pressure", "operator": "Exists", "effect": "NoSchedule"})
        if more:
            add(spec, more)
        await self.validate(attrs)

    async def validate(self, attrs: AdmissionAttributes[k8s.Pod]) -> None:
        assert attrs.object is not None
        allowed = await self._of_namespace(attrs, ALLOWED)
        scope = "namespace"
        if allowed is None:
            allowed = self._config.get("whitelist") or []
            scope = "cluster"
        if allowed and not all(_is_allowed(each, allowed) for each in attrs.object["spec"].get("tolerations") or ()):
            # Upstream returns a plain error here, which its server sends as 500.
            raise ApiError(
                500,
                "",
                (
                    "pod tolerations (possibly merged with namespace default tolerations) conflict with its "
                    f"{scope} whitelist"
                ),
            )


def _is_allowed(toleration: k8s.Toleration, allowed: list[k8s.Toleration]) -> bool:
    return any(covers(one, toleration) for one in allowed)
