"""Pure: fills kubeadm's defaults into a user's configuration of the kubelet or kube-proxy (upstream: componentconfigs).

Go cannot tell an empty field from a missing one. Templates rely on that, such as Kubespray's with its `kubeconfig:`.
"""

from collections.abc import Mapping


def filled(defaults: Mapping[str, object], wanted: Mapping[str, object]) -> dict[str, object]:
    """Return `wanted` with the default of each field that is missing, null or an empty string."""
    result = {**defaults, **wanted}
    for name, default in defaults.items():
        value = wanted.get(name)
        if value in (None, ""):
            result[name] = default
        elif isinstance(value, Mapping) and isinstance(default, Mapping):
            result[name] = filled(default, value)
    return result
