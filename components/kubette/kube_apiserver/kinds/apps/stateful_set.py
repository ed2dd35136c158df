"""Pure: stateful sets, their claim templates included."""

from kubette.api.changes import Change
from kubette.api.validation import claim_specs, field_checks, rules
from kubette.api.validation.walk import Field
from kubette.apimachinery import field_errors, go_structs, k8s, names
from kubette.apimachinery.field_errors import Errors
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.core import persistent_volume_claim
from kubette.kube_apiserver.kinds.shared import workload
from kubette.kube_apiserver.kinds.strategy import Context
from kubette.stdx.mappings import get_in

_NAMES_IMMUTABLE_FIELDS = Change(37)
_VALID_CLAIM_TEMPLATES_SINCE_MINOR = 34
_VALID_SERVICE_NAME_SINCE_MINOR = 33
_MUTABLE_HISTORY_LIMIT_SINCE_MINOR = 33

_RETENTION = ("Retain", "Delete")
_MUTABLE = (
    "replicas",
    "ordinals",
    "template",
    "updateStrategy",
    "revisionHistoryLimit",
    "persistentVolumeClaimRetentionPolicy",
    "minReadySeconds",
)
_IMMUTABLE_TEXT = (
    "updates to statefulset spec for fields other than 'replicas', 'ordinals', 'template', 'updateStrategy', "
    "'revisionHistoryLimit', 'persistentVolumeClaimRetentionPolicy' and 'minReadySeconds' are forbidden"
)

_STATUS = rules.all_of(
    rules.counts(
        "replicas",
        "readyReplicas",
        "currentReplicas",
        "updatedReplicas",
        "availableReplicas",
        "observedGeneration",
        "collisionCount",
    ),
    rules.not_above("replicas", "readyReplicas", "currentReplicas", "updatedReplicas", "availableReplicas"),
    rules.not_above("readyReplicas", "availableReplicas"),
)


class StatefulSetStrategy(workload.WorkloadStrategy[k8s.StatefulSet]):
    name_check = staticmethod(names.dns1123_label)  # The name is the prefix of the pods' host names.
    initial_status = {"replicas": 0, "availableReplicas": 0}
    status_rule = staticmethod(_STATUS)
    printer_columns = cells.columns("Name", "Ready", "Age", "Containers*", "Images*")

    def default(self, obj: k8s.StatefulSet) -> None:
        spec = obj.setdefault("spec", {})
        workload.default_template(spec)
        spec.setdefault("podManagementPolicy", "OrderedReady")
        strategy = spec.setdefault("updateStrategy", {})
        if not strategy.get("type"):
            strategy["type"] = "RollingUpdate"
            strategy.setdefault("rollingUpdate", {})
        if strategy["type"] == "RollingUpdate" and strategy.get("rollingUpdate") is not None:
            strategy["rollingUpdate"].setdefault("partition", 0)
            # Without gates, the release of a stored object is unknown.
            if self.features is not None and self.features["MaxUnavailableStatefulSet"]:
                strategy["rollingUpdate"].setdefault("maxUnavailable", 1)
        if spec.get("ordinals") is not None:
            spec["ordinals"].setdefault("start", 0)
        retention = spec.setdefault("persistentVolumeClaimRetentionPolicy", {})
        retention.setdefault("whenDeleted", "Retain")
        retention.setdefault("whenScaled", "Retain")
        spec.setdefault("replicas", 1)
        spec.setdefault("revisionHistoryLimit", 10)
        for claim in spec.get("volumeClaimTemplates") or []:
            claim["apiVersion"] = "v1"
            claim["kind"] = "PersistentVolumeClaim"
            persistent_volume_claim.default(claim)

    def prepare_for_create(self, obj: k8s.StatefulSet, context: Context) -> None:
        super().prepare_for_create(obj, context)
        _prepare_max_unavailable(obj, context)

    def prepare_for_update(
        self, obj: k8s.StatefulSet, old: k8s.StatefulSet, subresource: str = "", context: Context | None = None
    ) -> None:
        assert context is not None
        if not subresource and "maxUnavailable" not in _rolling_update(old):
            _prepare_max_unavailable(obj, context)
        super().prepare_for_update(obj, old, subresource, context)

    def prepare_for_status_update(self, obj: k8s.StatefulSet, old: k8s.StatefulSet) -> None:
        super().prepare_for_status_update(obj, old)
        obj.setdefault("status", {}).setdefault("availableReplicas", 0)

    def validate(self, obj: k8s.StatefulSet) -> Errors:
        # Immutable fields are validated only on creation.
        spec = Field(obj)["spec"]
        errors: Errors = []
        if self.minor >= _VALID_CLAIM_TEMPLATES_SINCE_MINOR:
            for claim in spec["volumeClaimTemplates"]:
                errors += claim["spec"].check_struct(claim_specs.claim_spec)
        if self.minor >= _VALID_SERVICE_NAME_SINCE_MINOR and spec["serviceName"]:
            errors += spec["serviceName"].text(names.dns1123_label)
        return self.validate_metadata(obj) + errors + self.validate_spec(obj) + self.validate_ratcheted(obj)

    def validate_spec(self, obj: k8s.StatefulSet) -> Errors:
        spec = Field(obj)["spec"]
        policy = spec["podManagementPolicy"]
        strategy = spec["updateStrategy"].otherwise({})
        errors = (
            []
            if policy.value in ("OrderedReady", "Parallel")
            else policy.invalid("must be 'OrderedReady' or 'Parallel'")
        )
        rolling = strategy["rollingUpdate"]
        has_recreate = self.has_feature("StatefulSetRecreateStrategy")
        if strategy["type"].value == "OnDelete" or (has_recreate and strategy["type"].value == "Recreate"):
            errors += rolling.invalid("only allowed for updateStrategy 'RollingUpdate'") if rolling.is_set else []
        elif strategy["type"].value == "RollingUpdate":
            errors += rolling["partition"].not_negative() + rolling["maxUnavailable"].check(_max_unavailable)
        elif has_recreate:
            errors += strategy.invalid("must be 'RollingUpdate', 'OnDelete', or 'Recreate'")
        else:
            errors += strategy.invalid("must be 'RollingUpdate' or 'OnDelete'")
        for name in ("whenDeleted", "whenScaled"):
            errors += spec["persistentVolumeClaimRetentionPolicy"][name].one_of(*_RETENTION)
        errors += spec.check(rules.counts("replicas", "minReadySeconds")) + spec["ordinals"]["start"].not_negative()
        errors += workload.selected_template(
            spec, "statefulset", template=_pods_template(obj.get("spec") or {}), no_selector=""
        )
        return errors + workload.runs_for_ever(spec["template"], "StatefulSet")

    def validate_transition(self, obj: k8s.StatefulSet, old: k8s.StatefulSet) -> Errors:
        if _NAMES_IMMUTABLE_FIELDS.is_in(self.minor):
            return _changed_fields(Field(obj)["spec"], Field(old)["spec"])
        is_same = go_structs.same(self._fixed_part(obj), self._fixed_part(old), "apps.StatefulSetSpec")
        return [] if is_same else Field(obj)["spec"].forbidden(_IMMUTABLE_TEXT)

    def _fixed_part(self, obj: k8s.StatefulSet) -> dict[str, object]:
        mutable = set(_MUTABLE)
        if self.minor < _MUTABLE_HISTORY_LIMIT_SINCE_MINOR:
            mutable.remove("revisionHistoryLimit")
        return {name: value for name, value in (obj.get("spec") or {}).items() if name not in mutable}

    def warnings(self, obj: k8s.StatefulSet, old: k8s.StatefulSet | None = None) -> list[str]:
        texts = super().warnings(obj, old)
        for claim in Field(obj)["spec"]["volumeClaimTemplates"]:
            # Upstream's paths differ between a creation and an update.
            resources = claim["spec"].named_as(claim if old is None else claim["Spec"])["resources"]
            for side in ("requests", "limits"):
                texts += field_checks.fractional_bytes(resources[side].entry("storage"))
        limit = Field(obj)["spec"]["revisionHistoryLimit"].otherwise(0)
        if limit.value < 0 and self.minor >= _MUTABLE_HISTORY_LIMIT_SINCE_MINOR:
            texts += limit.warning("a negative value retains all historical revisions; a value >= 0 is recommended")
        return texts

    def cells(self, obj: k8s.StatefulSet, now: float) -> list[object]:
        ready = f"{get_in(obj, 'status', 'readyReplicas') or 0}/{get_in(obj, 'spec', 'replicas', default=1)}"
        return [cells.name(obj), ready, cells.age(obj, now), *cells.containers(cells.template(obj))]


def _changed_fields(spec: Field, before: Field) -> Errors:
    errors: Errors = []
    for name in ("selector", "volumeClaimTemplates", "serviceName", "podManagementPolicy"):
        if not go_structs.same({name: spec[name].value}, {name: before[name].value}, "apps.StatefulSetSpec"):
            shown = spec[name].otherwise("") if name == "serviceName" else spec[name]
            errors += shown.invalid(field_errors.IMMUTABLE)
    return errors


def _pods_template(spec: k8s.StatefulSetSpec) -> k8s.PodTemplateSpec:
    """Return the pods' template, in which each claim template is a volume that replaces any of the same name."""
    template = spec.get("template") or {}
    pod = (template.get("spec") or {}).copy()
    pod.pop("hostname", None)
    pod.pop("subdomain", None)
    claims = dict.fromkeys(get_in(claim, "metadata", "name") or "" for claim in spec.get("volumeClaimTemplates") or [])
    if claims:
        own = [volume for volume in pod.get("volumes") or [] if volume.get("name") not in claims]
        pod["volumes"] = [{"name": name, "persistentVolumeClaim": {"claimName": name}} for name in claims]
        pod["volumes"] += own
    return {**template, "spec": pod}


def _rolling_update(obj: k8s.StatefulSet) -> k8s.RollingUpdateStatefulSetStrategy:
    return get_in(obj, "spec", "updateStrategy", "rollingUpdate") or {}


def _prepare_max_unavailable(obj: k8s.StatefulSet, context: Context) -> None:
    """Drop `maxUnavailable` if its feature is off."""
    if not context.features["MaxUnavailableStatefulSet"]:
        _rolling_update(obj).pop("maxUnavailable", None)


def _max_unavailable(value: int | str | None, path: str) -> Errors:
    if value is None:
        return []
    errors = workload.int_or_percent(value, path)
    if workload.is_zero(value):
        errors.append(field_errors.invalid(path, value, "cannot be 0"))
    return errors + workload.at_most_all(value, path)
