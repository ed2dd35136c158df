"""Pure: what a CSI driver says of itself."""

from kubette.api.changes import Change
from kubette.api.validation.walk import Field
from kubette.apimachinery import k8s
from kubette.apimachinery.field_errors import Errors
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.strategy import Context, Strategy, restore

_SPELLS_ATTACH_REQUIRED = Change(38)
_TOKEN_LIFE_S_MIN = 600
_TOKEN_LIFE_S_MAX = 2**32
_UPDATE_PERIOD_S_MIN = 10
_TOKENS_IN_SECRETS_SINCE_MINOR = 35
_TOKENS_IN_ATTRIBUTES = (
    "spec.serviceAccountTokenInSecrets is unset; "
    "if supported by this CSI driver, set to true to prevent possible logging of tokens in volume attributes"
)


class CSIDriverStrategy(Strategy[k8s.CSIDriver]):
    allow_unconditional_update = False
    has_generation = True
    gated = {
        "MutableCSINodeAllocatableCount": ("spec.nodeAllocatableUpdatePeriodSeconds",),
        "VolumeLimitScaling": ("spec.preventPodSchedulingIfMissing",),
    }
    rechecks_name = False
    printer_columns = cells.columns(
        "Name",
        "AttachRequired?",
        "PodInfoOnMount?",
        "StorageCapacity?",
        "TokenRequests",
        "RequiresRepublish?",
        "Modes",
        "Age",
    )

    def prepare_for_create(self, obj: k8s.CSIDriver, context: Context) -> None:
        sent = obj["metadata"].copy()
        super().prepare_for_create(obj, context)
        restore(obj["metadata"], sent, "generation")  # upstream begins to count at the first change

    def default(self, obj: k8s.CSIDriver) -> None:
        spec = obj.setdefault("spec", {})
        spec.setdefault("attachRequired", True)
        spec.setdefault("podInfoOnMount", False)
        spec.setdefault("storageCapacity", False)
        spec.setdefault("requiresRepublish", False)
        spec.setdefault("seLinuxMount", False)
        spec.setdefault("fsGroupPolicy", "ReadWriteOnceWithFSType")
        # Without gates, the release of a stored object is unknown.
        if self.features is not None and self.features["VolumeLimitScaling"]:
            spec.setdefault("preventPodSchedulingIfMissing", False)
        if not spec.get("volumeLifecycleModes"):
            spec["volumeLifecycleModes"] = ["Persistent"]

    def validate_spec(self, obj: k8s.CSIDriver) -> Errors:
        spec = Field(obj)["spec"]
        errors = spec["fsGroupPolicy"].one_of("File", "None", "ReadWriteOnceWithFSType")
        audiences = set()
        for request in spec["tokenRequests"]:
            audience = request["audience"].otherwise("")
            seconds = request["expirationSeconds"]
            if audience.value in audiences:
                errors += audience.duplicate()
            elif seconds.is_set and seconds.value < _TOKEN_LIFE_S_MIN:
                errors += seconds.invalid("may not specify a duration less than 10 minutes")
            elif seconds.is_set and seconds.value > _TOKEN_LIFE_S_MAX:
                errors += seconds.invalid("may not specify a duration larger than 2^32 seconds")
            audiences.add(audience.value)
        modes = spec["volumeLifecycleModes"]
        for mode in modes:
            errors += mode.named_as(modes).one_of("Persistent", "Ephemeral")
        period = spec["nodeAllocatableUpdatePeriodSeconds"]
        if period.is_set and period.value < _UPDATE_PERIOD_S_MIN:
            errors += period.invalid(f"must be greater than or equal to {_UPDATE_PERIOD_S_MIN} seconds")
        in_secrets = spec["serviceAccountTokenInSecrets"]
        if in_secrets.is_set and not spec["tokenRequests"]:
            errors += in_secrets.invalid("serviceAccountTokenInSecrets is set but no tokenRequests are specified")
        return errors

    def warnings(self, obj: k8s.CSIDriver, old: k8s.CSIDriver | None = None) -> list[str]:
        spec = Field(obj)["spec"]
        if self.minor < _TOKENS_IN_SECRETS_SINCE_MINOR or spec["serviceAccountTokenInSecrets"].is_set:
            return []
        has_new_requests = spec["tokenRequests"] and spec["tokenRequests"] != Field(old)["spec"]["tokenRequests"]
        return [_TOKENS_IN_ATTRIBUTES] if has_new_requests else []

    def validate_transition(self, obj: k8s.CSIDriver, old: k8s.CSIDriver) -> Errors:
        spec = Field(obj)["spec"]
        before = Field(old)["spec"]
        blamed = spec["attachRequired" if _SPELLS_ATTACH_REQUIRED.is_in(self.minor) else "attachedRequired"]
        errors = spec["attachRequired"].named_as(blamed).same_as(before["attachRequired"])
        return errors + spec["volumeLifecycleModes"].same_as(before["volumeLifecycleModes"])

    def cells(self, obj: k8s.CSIDriver, now: float) -> list[object]:
        spec = obj.get("spec") or {}
        requests = spec.get("tokenRequests")
        return [
            cells.name(obj),
            spec.get("attachRequired", True),
            bool(spec.get("podInfoOnMount")),
            bool(spec.get("storageCapacity")),
            "<unset>" if requests is None else ",".join((one.get("audience") or "") for one in requests),
            bool(spec.get("requiresRepublish")),
            ",".join(spec.get("volumeLifecycleModes") or []) or "<none>",
            cells.age(obj, now),
        ]
