"""Pure: keeps the API's webhooks and policies from taking the names of those that a server loads from files."""

from kubette.api.validation.walk import Field
from kubette.apimachinery import meta
from kubette.apimachinery.field_errors import Errors
from kubette.kube_apiserver.kinds.strategy import Strategy
from kubette.kube_apiserver.object_type import Stored

_WARNED_SINCE_MINOR = 36
_REFUSED_SINCE_MINOR = 37  # ManifestBasedAdmissionControlConfig is on.
_SUFFIX = ".static.k8s.io"
_RESERVED = (
    f'names ending with "{_SUFFIX}" are reserved for static manifest-based configurations and cannot be managed via '
    "the API"
)


class ReservedNamesStrategy(Strategy[Stored]):
    """The base of every strategy of this group."""

    def validate_metadata(self, obj: Stored) -> Errors:
        errors = super().validate_metadata(obj)
        if self.minor >= _REFUSED_SINCE_MINOR and meta.name(obj).endswith(_SUFFIX):
            errors += Field(obj)["metadata"]["name"].invalid(_RESERVED)
        return errors

    def warnings(self, obj: Stored, old: Stored | None = None) -> list[str]:
        if self.minor >= _WARNED_SINCE_MINOR and meta.name(obj).endswith(_SUFFIX):
            return Field(obj)["metadata"]["name"].warning(_RESERVED)
        return []
