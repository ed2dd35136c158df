"""Pure: explains why the API server cannot get logs from a kubelet, from the error and the settings of both."""

import re

from kubette.tools.doctor import _commands, _failures, settings
from kubette.tools.doctor._failures import Failure
from kubette.tools.doctor.facts import Facts, Probe


def explain(facts: Facts, probe: Probe) -> tuple[str, str] | None:
    """Return the cause and the advice, if the error shows them."""
    authority = _server_flag(facts, "kubelet-certificate-authority")
    if probe.failure in _failures.OF_CERTIFICATE and authority:
        return _not_verified(facts, probe, authority)
    if probe.failure is Failure.UNRESOLVED:
        advice = "let the control planes resolve it, or set --kubelet-preferred-address-types=InternalIP"
        return "kube-apiserver dials the node by its host name, which it cannot resolve", advice
    is_anonymous = probe.failure in (Failure.UNAUTHORIZED, Failure.ANONYMOUS)
    if is_anonymous and not _server_flag(facts, "kubelet-client-certificate"):
        advice = "give kube-apiserver --kubelet-client-certificate and --kubelet-client-key"
        return "kube-apiserver shows the kubelet no client certificate", advice
    if user := re.search(r"Forbidden \(user=(?!system:anonymous)([^,]+),", probe.detail):
        advice = "bind the ClusterRole system:kubelet-api-admin to that user"
        return f'kube-apiserver\'s client certificate is for the user "{user[1]}", who may not use nodes/proxy', advice
    return None


def _server_flag(facts: Facts, flag: str) -> str:
    values = (machine.flags("kube-apiserver").get(flag) for machine in facts.control_planes)
    return next(filter(None, values), "")


def _not_verified(facts: Facts, probe: Probe, authority: str) -> tuple[str, str]:
    machine = next(each for each in facts.machines if each.name == probe.machine)
    verifies = f"kube-apiserver has --kubelet-certificate-authority={authority}"
    own = settings.of_kubelet(machine, "tls-cert-file", "tlsCertFile")
    is_requested = settings.of_kubelet(machine, "rotate-server-certificates", "serverTLSBootstrap")
    if not own and not is_requested:
        path = settings.kubelet_file(machine) or "the kubelet's configuration"
        advice = f"set serverTLSBootstrap: true in {path}, restart the kubelet, and approve its signing request"
        return f"{verifies}, but this kubelet has signed its own serving certificate", advice
    path = "/var/lib/kubelet/pki/kubelet-server-current.pem" if is_requested else own
    why = f"{verifies}, and {path} must be from that CA and have the address that the API server dials"
    return why, f"on {machine.name}: {_commands.certificate(str(path))}"
