"""The small plugins that are off unless --enable-admission-plugins names them: each is one rule."""

from kubette.api.pod_containers import all_containers, without_ephemeral
from kubette.apimachinery import k8s, status
from kubette.kube_apiserver.admission.interfaces import (
    AdmissionAttributes,
    Ensure,
    ListerPlugin,
    Operation,
    Plugin,
    forbidden,
)
from kubette.kube_apiserver.admission.pods import OnPodCreate
from kubette.kube_apiserver.lister import Lister
from kubette.stdx.mappings import get_in

_HOSTNAME = "kubernetes.io/hostname"
_NODE_SELECTOR = "scheduler.alpha.kubernetes.io/node-selector"


class AlwaysAdmit(Plugin):
    """Admits every request. Upstream keeps it for old command lines."""

    name = "AlwaysAdmit"


class AlwaysDeny(Plugin):
    """Denies every request. It is meant for tests."""

    name = "AlwaysDeny"

    async def validate(self, attrs: AdmissionAttributes) -> None:
        raise forbidden(attrs, "admission control is denying all modifications")


class AlwaysPullImages(Plugin):
    """Forces image pulls, so that a user who may not pull an image cannot run the node's cached copy."""

    name = "AlwaysPullImages"

    def handles(self, attrs: AdmissionAttributes) -> bool:
        return attrs.writes("", "pods")

    async def admit(self, attrs: AdmissionAttributes[k8s.Pod]) -> None:
        assert attrs.object is not None
        for container in all_containers(attrs.object["spec"]):
            container["imagePullPolicy"] = "Always"


class DenyServiceExternalIPs(Plugin):
    """Refuses new external IPs, which would let a user intercept any address. Existing ones may stay."""

    name = "DenyServiceExternalIPs"

    def handles(self, attrs: AdmissionAttributes) -> bool:
        return attrs.writes("", "services")

    async def validate(self, attrs: AdmissionAttributes[k8s.Service]) -> None:
        new = set(get_in(attrs.object or {}, "spec", "externalIPs") or ())
        old = set(get_in(attrs.old_object or {}, "spec", "externalIPs") or ())
        if new - old:
            raise forbidden(attrs, "Use of external IPs is denied by admission control")


class ExtendedResourceToleration(OnPodCreate):
    """A pod that asks for a device tolerates the taint that keeps others from its nodes."""

    name = "ExtendedResourceToleration"

    async def admit(self, attrs: AdmissionAttributes[k8s.Pod]) -> None:
        assert attrs.object is not None
        spec = attrs.object["spec"]
        asked = {
            name
            for one in without_ephemeral(spec)
            for name in get_in(one, "resources", "requests") or {}
            if _is_extended(name)
        }
        given: list[k8s.Toleration] = spec.get("tolerations") or []
        more: list[k8s.Toleration] = [
            {"key": name, "operator": "Exists", "effect": "NoSchedule"} for name in sorted(asked)
        ]
        more = [one for one in more if one not in given]
        if more:
            spec["tolerations"] = [*given, *more]


def _is_extended(name: str) -> bool:
    domain, slash, _ = name.partition("/")
    return (
        bool(slash)
        and domain != "kubernetes.io"
        and not domain.endswith(".kubernetes.io")
        and not name.startswith("requests.")
    )


class LimitPodHardAntiAffinityTopology(Plugin):
    """Limits required anti-affinity, so that a pod cannot keep others out of a whole zone."""

    name = "LimitPodHardAntiAffinityTopology"

    def handles(self, attrs: AdmissionAttributes) -> bool:
        return attrs.writes("", "pods")

    async def validate(self, attrs: AdmissionAttributes[k8s.Pod]) -> None:
        assert attrs.object is not None
        affinity = get_in(attrs.object["spec"], "affinity", "podAntiAffinity") or {}
        for term in affinity.get("requiredDuringSchedulingIgnoredDuringExecution") or ():
            key = term.get("topologyKey")
            if key != _HOSTNAME:
                why = (
                    f"affinity.PodAntiAffinity.RequiredDuringScheduling has TopologyKey {key} but only key "
                    f"{_HOSTNAME} is allowed"
                )
                raise forbidden(attrs, why)


class NamespaceAutoProvision(Plugin):
    """A namespace is made when the first object is created in it."""

    name = "NamespaceAutoProvision"

    def __init__(self, lister: Lister, ensure: Ensure) -> None:
        self._lister = lister
        self._ensure = ensure

    def handles(self, attrs: AdmissionAttributes) -> bool:
        is_content = bool(attrs.namespace) and (attrs.group, attrs.resource) != ("", "namespaces")
        return attrs.operation is Operation.create and is_content and not attrs.dry_run

    async def admit(self, attrs: AdmissionAttributes) -> None:
        if await self._lister.get("", "namespaces", "", attrs.namespace) is None:
            try:
                await self._ensure(
                    "", "namespaces", {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": attrs.namespace}}
                )
            except status.ApiError as error:
                raise forbidden(attrs, error.message) from error


class NamespaceExists(ListerPlugin):
    """Refuses every write in a namespace that does not exist. NamespaceLifecycle lets deletions pass."""

    name = "NamespaceExists"

    def handles(self, attrs: AdmissionAttributes) -> bool:
        return (
            bool(attrs.namespace)
            and attrs.operation is not Operation.connect
            and (attrs.group, attrs.resource) != ("", "namespaces")
        )

    async def validate(self, attrs: AdmissionAttributes) -> None:
        if await self._lister.get("", "namespaces", "", attrs.namespace) is None:
            raise status.not_found("namespaces", attrs.namespace)


class PodNodeSelector(OnPodCreate):
    """The pods of a namespace run on the nodes that its annotation, or the plugin's configuration, names."""

    name = "PodNodeSelector"

    def __init__(self, lister: Lister, document: object) -> None:
        """The document gives the cluster's default selector, and the labels that each namespace's pods may use."""
        self._lister = lister
        self._selectors: dict[str, str] = ((document or {}) if isinstance(document, dict) else {}).get(
            "podNodeSelectorPluginConfig"
        ) or {}

    async def admit(self, attrs: AdmissionAttributes[k8s.Pod]) -> None:
        assert attrs.object is not None
        namespace: k8s.Namespace | None = await self._lister.get("", "namespaces", "", attrs.namespace)
        annotations = (namespace or {}).get("metadata", {}).get("annotations") or {}
        wanted = _labels(annotations.get(_NODE_SELECTOR, self._selectors.get("clusterDefaultNodeSelector", "")))
        given = attrs.object["spec"].get("nodeSelector") or {}
        if any(given.get(key, value) != value for key, value in wanted.items()):
            raise forbidden(attrs, "pod node label selector conflicts with its namespace node label selector")
        merged = {**wanted, **given}
        allowed = _labels(self._selectors.get(attrs.namespace, ""))
        if allowed and any(allowed.get(key) != value for key, value in merged.items()):
            raise forbidden(attrs, "pod node label selector labels conflict with its namespace whitelist")
        if merged:
            attrs.object["spec"]["nodeSelector"] = merged


def _labels(selector: str) -> dict[str, str]:
    """Parse labels of the form `a=b,c=d`."""
    pairs = (part.partition("=") for part in selector.split(",") if part.strip())
    return {key.strip(): value.strip() for key, _, value in pairs}
