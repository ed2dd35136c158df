"""Pure: the rules for a pod that do not hold for a template (upstream's `ValidatePodCreate`)."""

from kubette.api import mirror_pod
from kubette.api.pod_spec import container_validation, pod_annotations, pod_validation, release_rules
from kubette.api.validation.walk import Field
from kubette.apimachinery import k8s, meta
from kubette.apimachinery.field_errors import FieldError

# Upstream reports the errors of a whole pod under a path with an empty name.
NOWHERE = Field(None).entry("")


def spec_errors(obj: k8s.Pod) -> list[FieldError]:
    pod = Field(obj)
    spec = pod["spec"]
    annotations = pod["metadata"]["annotations"]
    errors = pod_annotations.validate(annotations, spec) + spec.check(pod_validation.pod_spec, meta.name(obj))
    if spec["resourceClaims"] and mirror_pod.is_mirror(obj):
        errors += NOWHERE.forbidden("static pods do not support resource claims")
    if not spec.value.get("serviceAccountName"):
        errors += _tokens_without_account(spec["volumes"])
    errors += release_rules.images_without_reference(spec["volumes"])
    return errors + spec.check(container_validation.untrimmed_images)


def creation_errors(obj: k8s.Pod) -> list[FieldError]:
    """Apply the rules that hold only for a new pod."""
    pod = Field(obj)
    spec = pod["spec"]
    errors: list[FieldError] = []
    if spec["ephemeralContainers"]:
        errors += spec["ephemeralContainers"].forbidden("cannot be set on create")
    if spec["schedulingGates"] and spec["nodeName"]:
        errors += spec["nodeName"].forbidden("cannot be set until all schedulingGates have been cleared")
    return errors + pod_annotations.contradictions(pod["metadata"]["annotations"], spec)


def _tokens_without_account(volumes: Field) -> list[FieldError]:
    """Refuse projected tokens in a pod without a service account. Admission has already set any default."""
    tokens = (source["serviceAccountToken"] for volume in volumes for source in volume["projected"]["sources"])
    return [
        error
        for token in tokens
        if token.is_set
        for error in token.forbidden("must not be specified when serviceAccountName is not set")
    ]
