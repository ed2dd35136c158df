"""Pure: hands the proxy variables of kubeadm's shell on to the components (upstream: util/env.go)."""

from collections.abc import Mapping

from kubette.apimachinery import k8s


def of(environment: Mapping[str, str]) -> list[k8s.EnvVar]:
    """Return the variables such as `https_proxy` and `NO_PROXY` that have a value, sorted by name."""
    names = sorted(name for name in environment if name.lower().endswith("_proxy"))
    return [{"name": name, "value": environment[name]} for name in names if environment[name]]


def add_to(container: k8s.Container, environment: Mapping[str, str]) -> None:
    """Give a component's container the proxy variables. Those of the configuration's `extraEnvs` win."""
    by_name = {variable["name"]: variable for variable in [*of(environment), *container.get("env", [])]}
    if by_name:
        container["env"] = [by_name[name] for name in sorted(by_name)]
