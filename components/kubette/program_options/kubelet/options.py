"""The command line of the kubelet."""

from typing import Any

from kubette.apimachinery import k8s
from kubette.apimachinery.objects import Object
from kubette.component_base import feature_gates, version
from kubette.component_base.cli import addresses, common_options, flags, option
from kubette.program_options.kubelet import config_fields, field_help
from kubette.program_options.kubelet.credential_provider_options import CredentialProviderOptions

# The sandbox image is the runtime's business; the flag went away in this release.
POD_INFRA_IMAGE_UNTIL = (1, 35)


_SET_IN_FILE = (
    "This parameter should be set via the config file specified by the Kubelet's --config flag. "
    "See https://kubernetes.io/docs/tasks/administer-cluster/kubelet-config-file/ for more information."
)


class Options(CredentialProviderOptions):
    """The command line of the kubelet.

    The flags that stand for a field of the configuration file are added and read through `config_fields`.
    """

    config: str = option.string(
        "",
        "A file with a KubeletConfiguration, which kubeadm puts at /var/lib/kubelet/config.yaml. Flags win over it. "
        "Restart the kubelet after you edit it.",
    )
    config_dir: str = option.string(
        "", "A directory of *.conf files that override parts of --config, in the order of their names."
    )
    kubeconfig: str = option.string(
        "",
        "The kubeconfig with which the kubelet reaches the API server. Without one, it registers no Node and runs "
        "only static pods.",
    )
    bootstrap_kubeconfig: str = option.string(
        "",
        "A kubeconfig for the first contact, usually with a token. The kubelet uses it to ask for a certificate, and "
        "then writes --kubeconfig.",
    )
    cert_dir: str = option.string(
        "/var/lib/kubelet/pki", "Where the kubelet keeps the certificates that it has requested or signed for itself."
    )
    root_dir: str = option.string(
        "/var/lib/kubelet", "Where the kubelet keeps the pods' volumes, the plugins' sockets and its own state."
    )
    hostname_override: str = option.string(
        "", "What the Node is called, if not by the hostname. The kubelet's certificate must be for the same name."
    )
    node_ip: str = option.string(
        "", "The Node's InternalIP, or one of each family. Set it if the kubelet picks the wrong network."
    )
    node_labels: dict[str, str] = option.mapping(
        None, "The labels that a new Node starts with, as in disk=ssd,rack=2. Use 'kubectl label' for one that exists."
    )
    v: int = option.verbosity()
    pod_infra_container_image: str  # `flag_set` adds it for the releases that have it


def flag_set(release: tuple[int, int]) -> flags.FlagSet:
    """Return the flags of the release."""
    known = option.flag_set(
        Options,
        "kubelet",
        "The kubelet runs the pods of one node. It takes them from the API server and from a directory of static "
        "pods, has the container runtime start them, probes them, and reports their status.",
    )
    for path, one in config_fields.flags_of(release[1]):
        if one.flag == "feature-gates":
            feature_gates.add_flag(known, version.git_version())
            known.flags[one.flag].notices = None  # `load` reports them together with the gates of the file.
        else:
            _add_field_flag(known, one.flag, one.kind, field_help.text(path, one))
        known.deprecate(one.flag, _SET_IN_FILE)
    if release < POD_INFRA_IMAGE_UNTIL:
        text = (
            "The pause image, which the kubelet spares when it deletes unused images. It is the runtime that chooses "
            "which one pods use."
        )
        known.string("pod-infra-container-image", "", text)
        known.deprecate(
            "pod-infra-container-image",
            "will be removed in 1.35. Image garbage collector will get sandbox image information from CRI.",
        )
    return common_options.know_upstream_flags(known, release[1])


def _add_field_flag(known: flags.FlagSet, name: str, kind: Any, text: str) -> None:
    """Add a flag whose type matches its configuration field."""
    if name in ("eviction-hard", "eviction-soft"):
        known.custom(name, {}, parse_pairs, text, kind="mapStringString")
    elif name == "register-with-taints":
        known.custom(name, [], _parse_taints, text, kind="string")
    elif name == "manifest-url-header":
        known.custom(name, {}, _parse_headers, text, kind="colonSeparatedMultimapStringString")
    elif name == "reserved-memory":
        known.custom(name, [], _parse_reserved_memory, text, kind="reserved-memory")
        known.flags[name].appends = True
    elif name in ("address", "healthz-bind-address"):
        known.custom(name, "", addresses.parse_ip, text, kind="ip")
    elif name == "logging-format":
        known.string(name, "text", text)
    elif kind == config_fields.BOOL:
        known.bool(name, False, text)
    elif kind in (config_fields.INT32, config_fields.INT64):
        known.int(name, 0, text)
    elif kind == config_fields.DURATION:
        known.duration(name, 0.0, text)
    elif kind == config_fields.TEXTS:
        known.strings(name, (), text)
    elif kind == config_fields.MAP:
        known.mapping(name, None, text)
    else:
        known.string(name, "", text)


def _parse_headers(text: str) -> dict[str, list[str]]:
    """Parse HTTP headers in the form `a:hello,b:again,b:beautiful`."""
    headers: dict[str, list[str]] = {}
    for pair in filter(None, text.split(",")):
        name, colon, value = pair.partition(":")
        if not colon:
            raise ValueError("malformed pair, expect string:string")
        headers.setdefault(name.strip(), []).append(value.strip())
    return headers


def _parse_reserved_memory(text: str) -> list[Object]:
    """Parse the reservations of NUMA nodes in the form `0:memory=1Gi,hugepages-2Mi=2Gi;1:memory=2Gi`."""
    found = []
    for part in filter(None, text.split(";")):
        node, colon, limits = part.partition(":")
        if not colon or not node.isdecimal():
            raise ValueError(
                "the reserved memory has incorrect format, expected numaNodeID:type=quantity[,type=quantity...], "
                f"got {part}"
            )
        found.append({"numaNode": int(node), "limits": flags.parse_map(limits)})
    return found


def _parse_taints(text: str) -> list[k8s.Taint]:
    taints: list[k8s.Taint] = []
    for part in filter(None, text.split(",")):
        body, colon, effect = part.rpartition(":")
        key, _, value = body.partition("=")
        if not colon or effect not in ("NoSchedule", "PreferNoSchedule", "NoExecute") or not key:
            raise ValueError(f"invalid taint spec: {part}")
        taints.append({"key": key, "value": value, "effect": effect} if value else {"key": key, "effect": effect})
    return taints


def parse_pairs(text: str) -> dict[str, str]:
    """Parse a flag such as `memory.available<100Mi,nodefs.available<10%`. Raises ValueError in upstream's words."""
    pairs = [part.partition("<") for part in text.split(",") if part]
    if not all(angle for _, angle, _ in pairs):
        raise ValueError("malformed pair, expect string<string")
    return {name.strip(): limit.strip() for name, _, limit in pairs}
