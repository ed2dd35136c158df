"""Pure: what a CSI driver says of itself."""

from typing import Any

from kubette.apimachinery import field_errors
from kubette.apimachinery.field_errors import FieldError, child
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.strategy import Context, Object, Strategy, immutable

Errors = list[FieldError]
_TOKEN_LIFE_S_MIN = 600


class CSIDriverStrategy(Strategy):
    has_generation = True
    gated = {"MutableCSINodeAllocatableCount": ("spec.nodeAllocatableUpdatePeriodSeconds",)}
    rechecks_name = False
    printer_columns = cells.columns(
        "Name", "AttachRequired?", "PodInfoOnMount?", "StorageCapacity?", "TokenRequests", "RequiresRepublish?", "Modes", "Age"
    )

    def prepare_for_create(self, obj: Object, context: Context) -> None:
        super().prepare_for_create(obj, context)
        del obj["metadata"]["generation"]  # upstream begins to count at the first change

    def default(self, obj: Object) -> None:
        spec = obj.setdefault("spec", {})
        spec.setdefault("attachRequired", True)
        for name in ("podInfoOnMount", "storageCapacity", "requiresRepublish", "seLinuxMount"):
            spec.setdefault(name, False)
        spec.setdefault("fsGroupPolicy", "ReadWriteOnceWithFSType")
        if not spec.get("volumeLifecycleModes"):
            spec["volumeLifecycleModes"] = ["Persistent"]

    def validate_spec(self, obj: Object) -> Errors:
        spec = obj.get("spec") or {}
        errors: Errors = []
        policy = spec.get("fsGroupPolicy")
        if policy not in ("File", "None", "ReadWriteOnceWithFSType"):
            errors.append(field_errors.not_supported("spec.fsGroupPolicy", policy, ("File", "None", "ReadWriteOnceWithFSType")))
        audiences: list[str] = []
        for index, request in enumerate(spec.get("tokenRequests") or []):
            where, audience, seconds = child("spec.tokenRequests", index), request.get("audience") or "", request.get("expirationSeconds")
            if audience in audiences:
                errors.append(field_errors.duplicate(child(where, "audience"), audience))
            audiences.append(audience)
            if seconds is not None and seconds < _TOKEN_LIFE_S_MIN:
                text = "may not specify a duration less than 10 minutes"
                errors.append(field_errors.invalid(child(where, "expirationSeconds"), seconds, text))
        for mode in spec.get("volumeLifecycleModes") or []:
            if mode not in ("Persistent", "Ephemeral"):
                errors.append(field_errors.not_supported("spec.volumeLifecycleModes", mode, ("Persistent", "Ephemeral")))
        return errors

    def validate_transition(self, obj: Object, old: Object) -> Errors:
        paths = {"attachRequired": "spec.attachedRequired", "volumeLifecycleModes": "spec.volumeLifecycleModes"}  # upstream's spelling
        return [error for name, path in paths.items() for error in immutable(obj["spec"][name], old["spec"].get(name), path)]

    def cells(self, obj: Object, now: float) -> list[Any]:
        spec = cells.spec(obj)
        requests = spec.get("tokenRequests")
        return [
            cells.name(obj),
            spec.get("attachRequired", True),
            bool(spec.get("podInfoOnMount")),
            bool(spec.get("storageCapacity")),
            "<unset>" if requests is None else ",".join(str(one.get("audience") or "") for one in requests),
            bool(spec.get("requiresRepublish")),
            ",".join(spec.get("volumeLifecycleModes") or []) or "<none>",
            cells.age(obj, now),
        ]
