"""Pure: pods (upstream's `pkg/registry/core/pod`). What they share with templates is in `pod_spec`."""

from collections.abc import Callable

from kubette.api import changes, mirror_pod, pod_status_text, qos
from kubette.api.kinds import Kind
from kubette.api.pod_containers import all_containers
from kubette.api.pod_spec import (
    app_armor,
    container_validation,
    label_keys,
    pod_annotations,
    pod_defaults,
    release_rules,
    whole_pod,
)
from kubette.api.releases import NEWEST_MINOR
from kubette.api.validation.field_checks import INT32_MAX
from kubette.api.validation.walk import Field
from kubette.apimachinery import go_structs, k8s, meta, names
from kubette.apimachinery.field_errors import FieldError
from kubette.apimachinery.validation import copy
from kubette.component_base.feature_gates import FeatureGates
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.core import gated_pod, pod_resize, pod_status
from kubette.kube_apiserver.kinds.pod_spec import feature_fields, pod_warnings, replicas
from kubette.kube_apiserver.kinds.strategy import USER_METADATA, Context, Row, Strategy, drop, restore
from kubette.stdx.mappings import get_in

# Since this release `metadata.generation` of pods counts.
_GENERATION_SINCE_MINOR = 33

# What an update of a pod may change (beside adding tolerations and lowering activeDeadlineSeconds).
_UPDATE_TEXT = (
    "pod updates may not change fields other than `spec.containers[*].image`,`spec.initContainers[*].image`,"
    "`spec.activeDeadlineSeconds`,"
    "`spec.tolerations` (only additions to existing tolerations),`spec.terminationGracePeriodSeconds` "
    "(allow it to be set to 1 if it was previously negative),`spec.schedulingGates` (only deletions of existing "
    "scheduling gates),`spec.nodeSelector` (only additions, and only while the pod has scheduling gates),"
    "`spec.affinity.nodeAffinity` (only while the pod has scheduling gates)"
)


class PodStrategy(Strategy[k8s.Pod]):
    """Pods: little may change once they exist."""

    status_keeps = ("ownerReferences",)
    initial_status = {"phase": "Pending"}
    selectable = (
        "spec.nodeName",
        "spec.restartPolicy",
        "spec.schedulerName",
        "spec.serviceAccountName",
        "spec.hostNetwork",
        "status.phase",
        "status.podIP",
        "status.podIPs",
        "status.nominatedNodeName",
    )
    gated = {
        "DRAExtendedResource": ("status.extendedResourceClaimStatus",),
        "InPlacePodLevelResourcesVerticalScaling": ("status.allocatedResources", "status.resources"),
        "PodObservedGenerationTracking": ("status.observedGeneration", "status.conditions.observedGeneration"),
    }
    printer_columns = cells.columns(
        "Name", "Ready", "Status", "Restarts", "Age", "IP*", "Node*", "Nominated Node*", "Readiness Gates*"
    )

    def __init__(self, kind: Kind, minor: int = NEWEST_MINOR, features: FeatureGates | None = None) -> None:
        super().__init__(kind, minor, features)
        self._spec_errors = replicas.SharedCheck(whole_pod.spec_errors)
        self._release_errors = replicas.SharedCheck(lambda pod: release_rules.validate(pod, Field(pod)["spec"], minor))
        self._spec_warnings = replicas.SharedCheck(lambda pod: pod_warnings.of_template(Field(pod), minor))

    def default(self, obj: k8s.Pod) -> None:
        pod_defaults.default_pod(obj)
        # Without gates, the release of a stored object is unknown.
        if self.features is not None and self.features["H2CContainerProbe"]:
            for action in _http_actions(obj):
                action.setdefault("protocol", "HTTP1")

    def settle_defaults(self, obj: k8s.Pod, old: k8s.Pod | None, now: Callable[[], str]) -> None:
        """Take back the protocols that a pod from an older release lacks, or they would count as a forbidden change."""
        if old is None:
            return
        for action, before in zip(_http_actions(obj), _http_actions(old), strict=False):
            if "protocol" not in before and action.get("protocol") == "HTTP1":
                del action["protocol"]

    def prepare_for_create(self, obj: k8s.Pod, context: Context) -> None:
        super().prepare_for_create(obj, context)
        feature_fields.drop_unsupported(obj, obj["spec"], None, self.minor, context.features)
        pod_defaults.default_pod_level_resources(obj["spec"], self.minor)
        label_keys.merge(obj["spec"], meta.labels(obj), self.minor)
        self._align_app_armor(obj, context)
        obj["status"]["qosClass"] = qos.qos_class(obj, self.minor)
        if context.minor >= _GENERATION_SINCE_MINOR:
            meta.metadata(obj)["generation"] = 1
        _mend_grace_period(obj["spec"])
        gates = get_in(obj, "spec", "schedulingGates")
        if gates:
            obj["status"]["conditions"] = [
                {
                    "type": "PodScheduled",
                    "status": "False",
                    "lastTransitionTime": context.now,
                    "reason": "SchedulingGated",
                    "message": "Scheduling is blocked due to non-empty scheduling gates",
                }
            ]

    def _align_app_armor(self, obj: k8s.Pod, context: Context) -> None:
        """Let a new pod's AppArmor annotations and profiles say the same."""
        annotations = meta.annotations(obj)
        if deprecated := app_armor.without_fields(annotations, obj["spec"]):
            for text in app_armor.warnings(Field(obj)["metadata"]["annotations"].showing(deprecated)):
                context.warn(text)
        app_armor.copy_to_fields(annotations, obj["spec"])
        if self.minor < app_armor.FIELDS_ALONE_SINCE_MINOR and (copied := app_armor.of_fields(obj["spec"])):
            meta.metadata(obj)["annotations"] = copied | annotations

    def prepare_for_update(
        self, obj: k8s.Pod, old: k8s.Pod, subresource: str = "", context: Context | None = None
    ) -> None:
        if context is not None:
            feature_fields.drop_unsupported(
                obj, obj.setdefault("spec", {}), old.get("spec") or {}, self.minor, context.features
            )
        _mend_grace_period(obj.get("spec") or {})
        self._default_resources_of_update(obj.setdefault("spec", {}), old.get("spec") or {}, subresource)
        super().prepare_for_update(obj, old, subresource, context)
        if subresource == "ephemeralcontainers":
            # Only the list of ephemeral containers is taken from the request.
            added = get_in(obj, "spec", "ephemeralContainers")
            obj["spec"] = copy(old.get("spec") or {})
            obj["spec"].pop("ephemeralContainers", None)
            if added:
                obj["spec"]["ephemeralContainers"] = added
            for container in added or []:
                pod_defaults.default_container(container)
        elif subresource == "resize":
            obj["spec"] = pod_resize.resized_spec(obj["spec"], old["spec"], self.minor, self.features)
        if subresource in ("ephemeralcontainers", "resize"):
            restore(obj, old, "status")
            for field in USER_METADATA:
                restore(obj["metadata"], old["metadata"], field)
        generation = meta.generation(old)
        if generation:
            changed = subresource != "status" and self.differs(obj, old, "spec")
            meta.metadata(obj)["generation"] = generation + changed

    def _default_resources_of_update(self, spec: k8s.PodSpec, old: k8s.PodSpec, subresource: str) -> None:
        if not pod_defaults.FULLER_POD_RESOURCES.is_in(self.minor):
            # A pod that an earlier kubette stored without these defaults must stay updatable.
            if spec.get("resources") != old.get("resources"):
                pod_defaults.default_pod_level_resources(spec, self.minor)
            return
        if "resources" in old:
            spec.setdefault("resources", copy(old["resources"]))
        if subresource == "resize":
            pod_defaults.default_pod_level_resources(spec, self.minor)

    def prepare_for_status_update(self, obj: k8s.Pod, old: k8s.Pod) -> None:
        super().prepare_for_status_update(obj, old)
        pod_status.default(obj.get("status") or {})
        pod_status.drop_disabled(obj.get("status") or {}, self.minor)
        has_claims = self.has_feature("DynamicResourceAllocation") or get_in(old, "spec", "resourceClaims")
        if changes.DROPS_DISABLED_CLAIM_STATUSES.is_in(self.minor) and not has_claims:
            drop(obj.get("status") or {}, "resourceClaimStatuses")
        pod_status.keep_observed_generations(obj.get("status") or {}, old.get("status") or {})
        kept = ["qosClass"] if changes.KEEPS_QOS_CLASS.is_in(self.minor) else []
        if changes.KEEPS_CLAIM_STATUSES.is_in(self.minor):
            kept += ["resourceClaimStatuses", "extendedResourceClaimStatus"]
        for field in kept:
            if get_in(old, "status", field) and field not in obj.setdefault("status", {}):
                restore(obj["status"], old["status"], field)

    def validate(self, obj: k8s.Pod) -> list[FieldError]:
        return super().validate(obj) + whole_pod.creation_errors(obj)

    def validate_spec(self, obj: k8s.Pod) -> list[FieldError]:
        return self._spec_errors(obj)

    def validate_ratcheted(self, obj: k8s.Pod) -> list[FieldError]:
        return self._release_errors(obj)

    def validate_update(self, obj: k8s.Pod, old: k8s.Pod, subresource: str = "") -> list[FieldError]:
        if subresource not in ("ephemeralcontainers", "resize", "binding"):
            errors = super().validate_update(obj, old, subresource) + _annotation_changes(obj, old, subresource)
            return sorted(errors, key=lambda error: error.detail.startswith(_UPDATE_TEXT))
        errors = self.validate_metadata_update(obj, old) + self.new_violations(obj, old)
        if subresource == "binding":
            return errors
        errors += self.validate_spec(obj)
        if subresource == "resize":
            return errors + pod_resize.validate(obj, old, self.minor, self.features)
        if mirror_pod.is_mirror(old):
            return whole_pod.NOWHERE.forbidden("static pods do not support ephemeral containers")
        return errors + container_validation.ephemeral_containers(obj, old)

    def stored_errors(self, old: k8s.Pod, subresource: str = "") -> list[FieldError]:
        # An update that changes nothing would skip most rules.
        return self.validate_metadata_update(old, old) + self.validate_spec(old) + self.validate_status(old, old)

    def new_violations(self, obj: k8s.Pod, old: k8s.Pod) -> list[FieldError]:
        return [] if obj.get("spec") == old.get("spec") else super().new_violations(obj, old)

    def validate_change(self, obj: k8s.Pod, old: k8s.Pod) -> list[FieldError]:
        # Most updates of a pod are of its labels or finalizers, and its spec is the most expensive part to validate.
        is_as_it_was = obj.get("spec") == old.get("spec") and meta.annotations(obj) == meta.annotations(old)
        return [] if is_as_it_was else super().validate_change(obj, old)

    def validate_transition(self, obj: k8s.Pod, old: k8s.Pod) -> list[FieldError]:
        new_spec = obj.get("spec") or {}
        old_spec = old.get("spec") or {}
        if new_spec == old_spec:
            return []
        errors: list[FieldError] = []
        spec = Field(obj)["spec"]
        allowed = copy(new_spec)
        for name in ("containers", "initContainers"):
            new_list = allowed.get(name) or []
            old_list = get_in(old, "spec", name) or []
            if len(new_list) != len(old_list):
                return spec[name].forbidden("pod updates may not add or remove containers")
            errors += [error for one in spec[name] if not one["image"] for error in one["image"].required()]
            for new_container, old_container in zip(new_list, old_list, strict=True):
                new_container["image"] = old_container.get("image")
        if wrong := _deadline(spec["activeDeadlineSeconds"], old_spec.get("activeDeadlineSeconds")):
            return errors + wrong
        restore(allowed, old_spec, "activeDeadlineSeconds")
        errors += _tolerations_only_grow(spec["tolerations"], old_spec.get("tolerations") or [])
        restore(allowed, old_spec, "tolerations")
        if (old_spec.get("terminationGracePeriodSeconds") or 0) < 0 and new_spec.get(
            "terminationGracePeriodSeconds"
        ) == 1:
            restore(allowed, old_spec, "terminationGracePeriodSeconds")
        old_gates = [gate.get("name") for gate in old_spec.get("schedulingGates") or []]
        errors += _gates_only_shrink(spec["schedulingGates"], old_gates)
        restore(allowed, old_spec, "schedulingGates")
        if old_gates:
            errors += gated_pod.validate_update(spec, old_spec)
            gated_pod.restore_choice_of_nodes(allowed, old_spec)
        if not go_structs.same(allowed, old_spec, "core.PodSpec"):
            errors += spec.forbidden(
                _UPDATE_TEXT + go_structs.difference(old_spec, allowed, "core.PodSpec", self.minor)
            )
        return errors

    def validate_status(self, obj: k8s.Pod, old: k8s.Pod) -> list[FieldError]:
        return Field(obj)["status"].check_struct(pod_status.validate, old, self.minor)

    def warnings(self, obj: k8s.Pod, old: k8s.Pod | None = None) -> list[str]:
        if old is not None:
            return []  # The user could not fix any of it now.
        return pod_warnings.of_name(obj, used_in="the Pod's hostname") + self._spec_warnings(obj)

    def selectable_fields(self, obj: k8s.Pod) -> dict[str, str]:
        fields = super().selectable_fields(obj)
        fields["spec.hostNetwork"] = fields["spec.hostNetwork"] or "false"
        fields["status.podIP"] = str((get_in(obj, "status", "podIPs") or [{}])[0].get("ip") or fields["status.podIP"])
        fields["status.podIPs"] = ""  # a legal name upstream, which no pod has a value for
        return fields

    def cells(self, obj: k8s.Pod, now: float) -> list[object]:
        spec = obj.get("spec") or {}
        status = obj.get("status") or {}
        text = pod_status_text.pod_text(obj, self.minor)
        pod_ips = status.get("podIPs") or []
        address = pod_ips[0].get("ip") if pod_ips else status.get("podIP")
        gates = spec.get("readinessGates") or []
        conditions = {one.get("type"): one.get("status") for one in status.get("conditions") or []}
        met = sum(conditions.get(gate.get("conditionType")) == "True" for gate in gates)
        return [
            cells.name(obj),
            text.ready,
            text.status,
            text.restarts_cell(now),
            cells.age(obj, now),
            address or "<none>",
            spec.get("nodeName") or "<none>",
            status.get("nominatedNodeName") or "<none>",
            f"{met}/{len(gates)}" if gates else "<none>",
        ]

    def row(self, obj: k8s.Pod, now: float) -> Row:
        row = super().row(obj, now)
        phase = get_in(obj, "status", "phase")
        if phase in ("Succeeded", "Failed"):
            message = "The pod failed." if phase == "Failed" else "The pod has completed successfully."
            row["conditions"] = [{"type": "Completed", "status": "True", "reason": phase, "message": message}]
        return row


def _http_actions(pod: k8s.Pod) -> list[k8s.HTTPGetAction]:
    return [action for one in all_containers(pod.get("spec") or {}) for action in pod_defaults.http_actions(one)]


def _annotation_changes(pod: k8s.Pod, old: k8s.Pod, subresource: str) -> list[FieldError]:
    if meta.annotations(pod) == meta.annotations(old):
        return []
    annotations = Field(pod)["metadata"]["annotations"]
    errors = mirror_pod.validate_update(pod, old) + app_armor.unchanged(annotations, meta.annotations(old))
    if subresource == "status":  # Any other update has validated them with the spec.
        errors += pod_annotations.validate(annotations, Field(pod)["spec"])
    return errors


def _mend_grace_period(spec: k8s.PodSpec) -> None:
    if (spec.get("terminationGracePeriodSeconds") or 0) < 0:
        spec["terminationGracePeriodSeconds"] = 1


def _deadline(wanted: Field, current: int | None) -> list[FieldError]:
    if not wanted.is_set:
        return [] if current is None else wanted.invalid("must not update from a positive integer to nil value")
    if not 0 <= wanted.value <= INT32_MAX:
        return wanted.invalid(names.between(0, INT32_MAX))
    return (
        wanted.invalid("must be less than or equal to previous value")
        if current is not None and current < wanted.value
        else []
    )


def _tolerations_only_grow(new: Field, old: list[k8s.Toleration]) -> list[FieldError]:
    but_for_seconds = [{**one.value, "tolerationSeconds": None} for one in new]
    if all({**toleration, "tolerationSeconds": None} in but_for_seconds for toleration in old):
        return []
    return new.forbidden("existing toleration can not be modified except its tolerationSeconds")


def _gates_only_shrink(new: Field, old_names: list[str | None]) -> list[FieldError]:
    added = {gate["name"].value: gate["name"] for gate in new if gate["name"].value not in old_names}
    return [
        error
        for name in added.values()
        for error in name.forbidden(f"only deletion is allowed, but found new scheduling gate '{name.value or ''}'")
    ]
