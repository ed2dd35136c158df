"""Decides who owns the entries of a kubeconfig.

Our cluster entry has an extension, the mark, with the cluster's directory and digests of what we wrote. The digests
are needed because `kubectl config` keeps extensions when a user puts other credentials under the same name.
Entries of earlier releases have no mark. They are compared with the cluster's own kubeconfig, or else recognised by
their certificates.
"""

import base64
import contextlib
import copy
import hashlib
import json
import os
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from kubette.machines import layout, spec
from kubette.stdx import go_yaml, input_files

KINDS = ("context", "cluster", "user")
_EXTENSION = "kubette.io/owner"
_CA = "certificate-authority-data"
_LOOPBACK = "https://127.0.0.1:"
_ADMINISTRATORS = (
    {"kubernetes-admin", "kubeadm:cluster-admins"},
    {"kubernetes-admin", "system:masters"},
    {"admin", "system:masters"},
)


@dataclass(frozen=True, slots=True)
class Verdict:
    """Says who owns the entries of one name."""

    own: tuple[str, ...]  # These kinds of entry provably belong to the cluster.
    foreign: tuple[str, ...]  # These belong to somebody else. Any others are left over from a deleted cluster.
    rival: layout.Layout | None = None  # This other cluster of kubette's has the name.


def entry(config: dict[str, object], kind: str, name: str | None) -> dict[str, Any]:
    """Return the settings of the cluster, user or context with this name. They are empty if there is none."""
    for candidate in _mappings(config.get(f"{kind}s")):
        if candidate.get("name") == name and isinstance(settings := candidate.get(kind), dict):
            return settings
    return {}


def marked(config: dict[str, object], name: str, cluster_dir: layout.Layout | None) -> dict[str, object]:
    """Return `config` with the mark on the entries of this name."""
    result = copy.deepcopy(config)
    cluster = entry(result, "cluster", name)
    mark = {
        "context": name,
        "directory": str(cluster_dir.root) if cluster_dir else "",
        "server-digest": _digest(cluster.get("server")),
        "authority-digest": _digest(cluster.get(_CA)),
        "user-digest": _digest(entry(result, "user", name)),
    }
    others = [each for each in _mappings(cluster.get("extensions")) if each.get("name") != _EXTENSION]
    cluster["extensions"] = [*others, {"name": _EXTENSION, "extension": mark}]
    return result


def own_config(cluster_dir: layout.Layout) -> dict[str, object]:
    """Return the cluster's own kubeconfig. It is empty if the file is missing or damaged."""
    try:
        config = go_yaml.load(input_files.read(cluster_dir.kubeconfig))
    except (OSError, go_yaml.YamlError):
        return {}
    return config if isinstance(config, dict) else {}


def find_cluster(config: dict[str, object], name: str) -> layout.Layout | None:
    """Return the cluster, in this home or the default one, that the entries of this name were copied from."""
    for cluster_dir in layout.clusters() + layout.clusters(Path(os.path.expanduser("~/.kubette"))):
        if _is_same_cluster(config, own_config(cluster_dir), name):
            return cluster_dir
    return None


def own_contexts(config: dict[str, object]) -> dict[str, spec.Cluster]:
    """Return the contexts that kubette has written and that still lead to their clusters, by name."""
    found = {}
    for name in (str(each.get("name")) for each in _mappings(config.get("contexts"))):
        cluster = entry(config, "cluster", name)
        mark = _valid_mark(cluster, name)
        # The servers that take over an export have the same CA, so the address must be ours too.
        has_our_server = mark.get("server-digest") == _digest(cluster.get("server"))
        if has_our_server and mark.get("directory") and entry(config, "context", name).get("cluster") == name:
            with contextlib.suppress(OSError, spec.SpecError):  # The cluster is gone or damaged.
                found[name] = layout.Layout(Path(str(mark["directory"]))).load()
    return found


def has_same_authority(one: layout.Layout, other: layout.Layout) -> bool:
    """Return whether kubectl would take either cluster for the other, as it does a fork for its original."""
    first, second = (_authorities(own_config(each)) for each in (one, other))
    return not first.isdisjoint(second)


def _authorities(config: dict[str, object]) -> set[object]:
    names = [str(each.get("name")) for each in _mappings(config.get("clusters"))]
    return {entry(config, "cluster", name).get(_CA) for name in names} - {None}


def judge(config: dict[str, object], name: str, cluster_dir: layout.Layout | None, own: dict[str, object]) -> Verdict:
    """Judge the entries of this name for a cluster whose own kubeconfig is `own`."""
    present = tuple(kind for kind in KINDS if entry(config, kind, name))
    cluster = entry(config, "cluster", name)
    own_cluster = entry(own, "cluster", name)
    mark = _valid_mark(cluster, name)
    is_own = _is_same_cluster(config, own, name) if cluster else bool(own_cluster)
    if mark.get("directory"):
        holder: layout.Layout | None = layout.Layout(Path(str(mark["directory"])))
    else:
        holder = find_cluster(config, name) if cluster and not is_own else None

    if holder and cluster_dir and os.path.realpath(holder.root) == os.path.realpath(cluster_dir.root):
        is_own = True
    elif holder and _uses_name(holder, name):
        return Verdict((), present, holder)
    elif cluster and not is_own and not mark:
        if not _is_of_earlier_release(cluster):
            return Verdict((), present)
        is_own = cluster_dir is not None and not own_cluster and _has_address(cluster_dir, name, cluster)

    user = entry(config, "user", name)
    context = entry(config, "context", name)
    is_known_user = user == entry(own, "user", name) or _digest(user) == mark.get("user-digest")
    is_by_kubette = {
        "cluster": True,
        "context": context.get("cluster") == name and (bool(cluster) or context.get("user") == name),
        "user": is_known_user or _is_administrator(user, cluster or own_cluster),
    }
    foreign = tuple(kind for kind in present if not is_by_kubette[kind])
    # Without a cluster entry, a context may lead to somebody else's cluster in another file.
    is_proven = is_own and bool(cluster or (user and is_by_kubette["user"]))
    return Verdict(tuple(kind for kind in present if is_proven and is_by_kubette[kind]), foreign)


def _mappings(value: object) -> list[dict[str, object]]:
    return [each for each in value if isinstance(each, dict)] if isinstance(value, list) else []


def _digest(value: object) -> str:
    return "sha256:" + hashlib.sha256(json.dumps(value, sort_keys=True, default=str).encode()).hexdigest()[:32]


def _valid_mark(cluster: dict[str, object], name: str) -> dict[str, object]:
    """Return the mark, unless the user has copied the entry or has pointed it at another cluster."""
    mark = entry(cluster, "extension", _EXTENSION)
    if cluster.get(_CA):
        is_unchanged = mark.get("authority-digest") == _digest(cluster[_CA])
    else:  # kubectl drops the CA when it is told to skip verification.
        is_unchanged = mark.get("server-digest") == _digest(cluster.get("server"))
    return mark if is_unchanged and mark.get("context") == name else {}


def _is_same_cluster(config: dict[str, object], own: dict[str, object], name: str) -> bool:
    cluster = entry(config, "cluster", name)
    own_cluster = entry(own, "cluster", name)
    if cluster.get(_CA):
        return cluster.get(_CA) == own_cluster.get(_CA)
    # The address alone is no proof, because many clusters are at 127.0.0.1:6443.
    has_same_user = entry(config, "user", name) == entry(own, "user", name)
    return bool(own_cluster) and cluster.get("server") == own_cluster.get("server") and has_same_user


def _uses_name(cluster_dir: layout.Layout, name: str) -> bool:
    try:
        return cluster_dir.exists() and cluster_dir.load().context == name
    except (OSError, spec.SpecError):  # A cluster that we cannot read may still be in use.
        return True


def _has_address(cluster_dir: layout.Layout, name: str, cluster: dict[str, object]) -> bool:
    try:
        state = cluster_dir.load()
    except (OSError, spec.SpecError):
        return False
    return state.initialized and state.context == name and cluster.get("server") == f"{_LOOPBACK}{state.api_port}"


def _is_of_earlier_release(cluster: dict[str, str]) -> bool:
    """Return whether the entry leads to the loopback address and has a CA that kubette generated.

    The real kind writes the same names and addresses. Like kubeadm's CA, ours repeats its name as a DNS name. But
    kubeadm's serial numbers have at most 63 bits, and ours have up to 159.
    """
    if not str(cluster.get("server")).startswith(_LOOPBACK):
        return False
    from kubette.component_base.crypto.go_x509 import certificates

    try:
        authority = certificates.parse_pem(base64.b64decode(cluster[_CA]))[0]
    except (KeyError, TypeError, ValueError):
        return False
    subject = (authority.subject.common_name, *authority.subject.organizations)
    return subject == authority.extensions.alternatives.dns and authority.serial.bit_length() > 64


def _is_administrator(user: dict[str, str], cluster: dict[str, str]) -> bool:
    """Return whether the entry holds just the cluster's admin certificate, which may have been renewed since."""
    if user.keys() != {"client-certificate-data", "client-key-data"}:
        return False
    from kubette.component_base.crypto.go_x509 import certificates, chains

    try:
        certificate = certificates.parse_pem(base64.b64decode(user["client-certificate-data"]))[0]
        authority = certificates.parse_pem(base64.b64decode(cluster[_CA]))[0]
    except (KeyError, TypeError, ValueError):
        return False
    subject = {certificate.subject.common_name, *certificate.subject.organizations}
    return chains.has_signed(authority, certificate) and subject in _ADMINISTRATORS
