"""Pure: the containers of a pod's spec, one kind after the other (upstream's podutil.VisitContainers)."""

from collections.abc import Iterator

from kubette.apimachinery import k8s


def all_containers(spec: k8s.PodSpec) -> Iterator[k8s.Container]:
    yield from spec.get("initContainers") or ()
    yield from spec.get("containers") or ()
    yield from spec.get("ephemeralContainers") or ()


def without_ephemeral(spec: k8s.PodSpec) -> Iterator[k8s.Container]:
    """Yield the containers that the pod was created with. Only their resources count."""
    yield from spec.get("initContainers") or ()
    yield from spec.get("containers") or ()


def restart_action(container: k8s.Container, exit_code: int) -> str:
    """Return the action of the first restart rule that matches the exit code, or an empty string."""
    for rule in container.get("restartPolicyRules") or []:
        codes = rule.get("exitCodes") or {}
        if (exit_code in (codes.get("values") or [])) == (codes.get("operator") == "In"):
            return str(rule["action"])
    return ""
