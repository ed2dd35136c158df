"""The admission plugin of a copy. It runs first, so that Kubernetes' own plugins see the whole pod."""

from kubette.api.copies import additions, record
from kubette.kube_apiserver.admission.interfaces import AdmissionAttributes, Plugin, forbidden

_NO_BUDGETS = "this copy does not know the original's PodDisruptionBudgets, which might refuse the eviction"


class LikeOriginal(Plugin):
    """Gives a new pod what its siblings have, and refuses evictions if the budgets are unknown."""

    name = "LikeOriginal"

    def __init__(self, original: record.Original) -> None:
        self._original = original

    def handles(self, attrs: AdmissionAttributes) -> bool:
        return attrs.creates("", "pods") or attrs.subresource == "eviction"

    async def admit(self, attrs: AdmissionAttributes) -> None:
        if attrs.subresource:
            if record.BUDGETS in self._original["lacks"]:
                raise forbidden(attrs, _NO_BUDGETS)  # After a budget's 429, kubectl would try again forever.
            return
        assert attrs.object is not None
        if model := record.model_of(self._original, attrs.object, attrs.namespace):
            additions.apply(model.get("additions", {}), attrs.object)
