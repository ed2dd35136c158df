"""Pure: the metadata of the kinds whose names upstream checks by a tag (`ValidateObjectMetaWithOpts`)."""

from kubette.api.changes import Change
from kubette.api.kinds import Kind
from kubette.apimachinery import names, object_meta
from kubette.apimachinery.field_errors import Errors
from kubette.component_base.feature_gates import FeatureGates
from kubette.kube_apiserver.kinds.shared import declared
from kubette.kube_apiserver.kinds.strategy import Strategy
from kubette.kube_apiserver.object_type import Stored

_BY_TAG = Change(35)


class LongNameStrategy(Strategy[Stored]):
    """The tag looks only at the name. So `generateName` merely has to fit into a URL."""

    def __init__(self, kind: Kind, minor: int, features: FeatureGates | None = None) -> None:
        super().__init__(kind, minor, features)
        self.rechecks_name = not _BY_TAG.is_in(minor)

    def validate_metadata(self, obj: Stored) -> Errors:
        errors = super().validate_metadata(obj)
        if not _BY_TAG.is_in(self.minor):
            return errors
        of_name = [declared.in_bytes(error) for error in errors if error.field == "metadata.name"]
        others = [error for error in errors if error.field not in ("metadata.name", "metadata.generateName")]
        if errors := of_name + others:
            return errors
        return object_meta.generated_name(obj, names.path_segment)
