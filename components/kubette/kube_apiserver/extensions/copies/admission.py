"""The admission plugin of a copy. It runs first, so that Kubernetes' own plugins see the whole pod."""

from kubette.api.copies import additions, record
from kubette.kube_apiserver.admission.interfaces import AdmissionAttributes, Plugin

_NO_BUDGETS = (
    "this copy was made from files without PodDisruptionBudgets, so the original may refuse what is evicted here"
)


class LikeOriginal(Plugin):
    """Gives a new pod what its siblings have, and warns of an eviction that no budget could have refused."""

    name = "LikeOriginal"

    def __init__(self, original: record.Original) -> None:
        self._original = original

    def handles(self, attrs: AdmissionAttributes) -> bool:
        return attrs.creates("", "pods") or attrs.subresource == "eviction"

    async def admit(self, attrs: AdmissionAttributes) -> None:
        if attrs.subresource:
            if record.BUDGETS in self._original["lacks"]:
                attrs.warn(_NO_BUDGETS)
            return
        assert attrs.object is not None
        if model := record.model_of(self._original, attrs.object, attrs.namespace):
            additions.apply(model.get("additions", {}), attrs.object)
