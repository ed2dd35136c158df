"""Adds to Pods a service account and its token volume, a priority, and tolerations for an unreachable node."""

import random
from collections.abc import Iterator

from kubette.api.mirror_pod import is_mirror
from kubette.api.pod_containers import without_ephemeral
from kubette.api.pod_references import api_resources
from kubette.apimachinery import k8s, meta, names
from kubette.kube_apiserver.admission.interfaces import (
    AdmissionAttributes,
    ListerPlugin,
    Operation,
    Plugin,
    forbidden,
)
from kubette.kube_apiserver.lister import Lister
from kubette.stdx import go_booleans, polling
from kubette.stdx.go_quoting import quoted
from kubette.stdx.mappings import get_in

_TOKEN_VOLUME = "kube-api-access-"
_TOKEN_PATH = "/var/run/secrets/kubernetes.io/serviceaccount"
_TOKEN_LIFETIME_S = 3607  # upstream's value: recognisable, and an hour with a margin
_ACCOUNT_ATTEMPTS = 10
_ACCOUNT_INTERVAL_S = 0.15
_ENFORCE_SECRETS = "kubernetes.io/enforce-mountable-secrets"
_SUFFIX_ALPHABET = "bcdfghjklmnpqrstvwxz2456789"


class OnPodCreate(Plugin):
    """The base of plugins that act only when a pod is created."""

    def handles(self, attrs: AdmissionAttributes) -> bool:
        return attrs.creates("", "pods")


class ServiceAccount(OnPodCreate):
    """Every Pod runs as a ServiceAccount that exists, and gets its token unless automounting is turned off."""

    name = "ServiceAccount"

    def __init__(self, lister: Lister, rng: random.Random) -> None:
        self._lister = lister
        self._rng = rng

    def handles(self, attrs: AdmissionAttributes) -> bool:
        return attrs.creates("", "pods") or attrs.subresource == "ephemeralcontainers"

    async def admit(self, attrs: AdmissionAttributes[k8s.Pod]) -> None:
        if attrs.subresource:
            return
        pod = attrs.object
        assert pod is not None
        spec = pod["spec"]
        if is_mirror(pod):
            _check_mirror(attrs, pod)
            return
        name = spec.get("serviceAccountName") or "default"
        spec["serviceAccountName"] = spec["serviceAccount"] = name
        account = await self._account(attrs, name)
        if _limits_secrets(account):
            _refuse_first(attrs, unmountable(account, spec))
        if spec.get("automountServiceAccountToken", account.get("automountServiceAccountToken", True)):
            self._mount_token(spec)
        if not spec.get("imagePullSecrets") and account.get("imagePullSecrets"):
            spec["imagePullSecrets"] = list(account["imagePullSecrets"])

    async def validate(self, attrs: AdmissionAttributes[k8s.Pod]) -> None:
        """Check ephemeral containers. Check a new pod again, because a webhook or a policy may have changed it."""
        pod = attrs.object
        assert pod is not None
        spec = pod["spec"]
        if is_mirror(pod):
            _check_mirror(attrs, pod)
            return
        if not spec.get("serviceAccountName"):
            raise forbidden(attrs, f"no service account specified for pod {attrs.namespace}/{meta.name(pod)}")
        account = await self._account(attrs, spec["serviceAccountName"])
        if not _limits_secrets(account):
            return
        if attrs.subresource:
            for container in spec.get("ephemeralContainers") or ():
                _refuse_first(attrs, _unlisted_variables(account, container, "ephemeral container"))
        else:
            _refuse_first(attrs, unmountable(account, spec))

    async def _account(self, attrs: AdmissionAttributes, name: str) -> k8s.ServiceAccount:
        """Return the account. The default one is awaited, because a new namespace gets it from a controller."""
        lookup = f"error looking up service account {attrs.namespace}/{name}"
        if problems := names.path_segment(name):
            raise forbidden(attrs, f"{lookup}: invalid resource name {quoted(name)}: [{' '.join(problems)}]")
        attempts = _ACCOUNT_ATTEMPTS if name == "default" else 1
        async for _ in polling.Attempts(pause=_ACCOUNT_INTERVAL_S, count_max=attempts):
            found: k8s.ServiceAccount | None = await self._lister.get("", "serviceaccounts", attrs.namespace, name)
            if found is not None:
                return found
        raise forbidden(attrs, f"{lookup}: serviceaccount {quoted(name)} not found")

    def _mount_token(self, spec: k8s.PodSpec) -> None:
        wanting = [container for container in without_ephemeral(spec) if not _has_token_mount(container)]
        if not wanting:
            return
        # A container that a webhook has added shares the volume of the first round.
        present = next(
            (one["name"] for one in spec.get("volumes") or () if one.get("name", "").startswith(_TOKEN_VOLUME)), ""
        )
        volume = present or _TOKEN_VOLUME + "".join(self._rng.choices(_SUFFIX_ALPHABET, k=5))
        for container in wanting:
            container.setdefault("volumeMounts", []).append(
                {"mountPath": _TOKEN_PATH, "name": volume, "readOnly": True}
            )
        if present:
            return
        sources: list[k8s.VolumeProjection] = [
            {"serviceAccountToken": {"expirationSeconds": _TOKEN_LIFETIME_S, "path": "token"}},
            {"configMap": {"items": [{"key": "ca.crt", "path": "ca.crt"}], "name": "kube-root-ca.crt"}},
            {
                "downwardAPI": {
                    "items": [
                        {"fieldRef": {"apiVersion": "v1", "fieldPath": "metadata.namespace"}, "path": "namespace"}
                    ]
                }
            },
        ]
        spec.setdefault("volumes", []).append({"name": volume, "projected": {"defaultMode": 420, "sources": sources}})


def _check_mirror(attrs: AdmissionAttributes[k8s.Pod], pod: k8s.Pod) -> None:
    if pod["spec"].get("serviceAccountName"):
        raise forbidden(attrs, "a mirror pod may not reference service accounts")
    if "secrets" in api_resources(pod):
        raise forbidden(attrs, "a mirror pod may not reference secrets")
    for volume in pod["spec"].get("volumes") or ():
        if any("serviceAccountToken" in source for source in get_in(volume, "projected", "sources") or ()):
            raise forbidden(attrs, "a mirror pod may not use ServiceAccountToken volume projections")


def _has_token_mount(container: k8s.Container) -> bool:
    return any(mount.get("mountPath") == _TOKEN_PATH for mount in container.get("volumeMounts") or ())


def _limits_secrets(account: k8s.ServiceAccount) -> bool:
    return go_booleans.WORDS.get(meta.annotations(account).get(_ENFORCE_SECRETS, ""), False)


def _refuse_first(attrs: AdmissionAttributes, faults: Iterator[str]) -> None:
    if fault := next(faults, ""):
        raise forbidden(attrs, fault)


def unmountable(account: k8s.ServiceAccount, spec: k8s.PodSpec) -> Iterator[str]:
    """Yield upstream's message for each Secret that the pod uses and its service account does not list."""
    for volume in spec.get("volumes") or ():
        if "secret" in volume:
            yield from _unlisted(account, "volume with", volume["secret"].get("secretName", ""))
    for containers, noun in ((spec.get("initContainers"), "init container"), (spec.get("containers"), "container")):
        for container in containers or ():
            yield from _unlisted_variables(account, container, noun)
    pulled = {one.get("name") for one in account.get("imagePullSecrets") or ()}
    for number, secret in enumerate(spec.get("imagePullSecrets") or ()):
        if secret.get("name") not in pulled:
            yield f'imagePullSecrets[{number}].name="{secret.get("name", "")}" {_why_not(account)} imagePullSecret'


def _unlisted_variables(
    account: k8s.ServiceAccount, container: k8s.Container | k8s.EphemeralContainer, noun: str
) -> Iterator[str]:
    who = f"{noun} {container.get('name', '')}"
    for variable in container.get("env") or ():
        if (reference := get_in(variable, "valueFrom", "secretKeyRef")) is not None:
            use = f"{who} with envVar {variable.get('name', '')} referencing"
            yield from _unlisted(account, use, reference.get("name", ""))
    for source in container.get("envFrom") or ():
        if "secretRef" in source:
            yield from _unlisted(account, f"{who} with envFrom referencing", source["secretRef"].get("name", ""))


def _unlisted(account: k8s.ServiceAccount, use: str, secret: str) -> Iterator[str]:
    if all(one.get("name", "") != secret for one in account.get("secrets") or ()):
        yield f'{use} secret.secretName="{secret}" {_why_not(account)} secret'


def _why_not(account: k8s.ServiceAccount) -> str:
    return f"is not allowed because service account {meta.name(account)} does not reference that"


class Priority(ListerPlugin):
    """Resolves a pod's priorityClassName, or the global default, to a number. It allows only one global default."""

    name = "Priority"

    def handles(self, attrs: AdmissionAttributes) -> bool:
        if (attrs.group, attrs.resource) == ("scheduling.k8s.io", "priorityclasses"):
            return attrs.operation in (Operation.create, Operation.update)
        return attrs.writes("", "pods")

    async def validate(self, attrs: AdmissionAttributes[k8s.PriorityClass]) -> None:
        if attrs.resource != "priorityclasses" or not (attrs.object or {}).get("globalDefault"):
            return
        for other in await self._lister.list("scheduling.k8s.io", "priorityclasses"):
            name = other["metadata"]["name"]
            if other.get("globalDefault") and (name != attrs.name or attrs.operation is Operation.create):
                raise forbidden(attrs, f"PriorityClass {name} is already marked as default. Only one default can exist")

    async def admit(self, attrs: AdmissionAttributes[k8s.Pod]) -> None:
        if attrs.resource != "pods":
            return
        assert attrs.object is not None
        spec = attrs.object["spec"]
        if attrs.old_object is not None:
            # Replacing a pod from its manifest must not remove the values that were resolved for it.
            for field in ("priority", "preemptionPolicy"):
                if field in attrs.old_object["spec"] and field not in spec:
                    spec[field] = attrs.old_object["spec"][field]
            return
        name = spec.get("priorityClassName", "")
        if name:
            found = await self._lister.get("scheduling.k8s.io", "priorityclasses", "", name)
            if found is None:
                raise forbidden(attrs, f"no PriorityClass with name {name} was found")
        else:
            classes: list[k8s.PriorityClass] = await self._lister.list("scheduling.k8s.io", "priorityclasses")
            found = min((c for c in classes if c.get("globalDefault")), key=lambda c: c.get("value", 0), default=None)
            if found is not None:
                spec["priorityClassName"] = found["metadata"]["name"]
        value = found.get("value", 0) if found else 0
        if spec.get("priority") not in (None, value):
            raise forbidden(
                attrs,
                (
                    f"the integer value of priority ({spec['priority']}) must not be provided in pod spec; priority "
                    f"admission controller computed {value} from the given PriorityClass name"
                ),
            )
        spec["priority"] = value
        policy = (found or {}).get("preemptionPolicy", "PreemptLowerPriority")
        if spec.setdefault("preemptionPolicy", policy) != policy:
            raise forbidden(
                attrs,
                (
                    f"the string value of PreemptionPolicy ({spec['preemptionPolicy']}) must not be provided in pod "
                    f"spec; priority admission controller computed {policy} from the given PriorityClass name"
                ),
            )


class DefaultTolerationSeconds(Plugin):
    """Lets a Pod stay for a while on a node that is not ready or unreachable, unless the Pod says otherwise. This also
    applies when its tolerations are updated.
    """

    name = "DefaultTolerationSeconds"

    def __init__(self, not_ready_s: int, unreachable_s: int) -> None:
        self._seconds = {"node.kubernetes.io/not-ready": not_ready_s, "node.kubernetes.io/unreachable": unreachable_s}

    def handles(self, attrs: AdmissionAttributes) -> bool:
        return attrs.writes("", "pods")

    async def admit(self, attrs: AdmissionAttributes[k8s.Pod]) -> None:
        assert attrs.object is not None
        given = attrs.object["spec"].get("tolerations") or []
        more: list[k8s.Toleration] = []
        for key, seconds in self._seconds.items():
            if not any(_tolerates_no_execute(toleration, key) for toleration in given):
                more.append({"effect": "NoExecute", "key": key, "operator": "Exists", "tolerationSeconds": seconds})
        if more:
            attrs.object["spec"]["tolerations"] = [*given, *more]


def _tolerates_no_execute(toleration: k8s.Toleration, key: str) -> bool:
    return toleration.get("key") in (key, None, "") and toleration.get("effect") in ("NoExecute", None, "")
