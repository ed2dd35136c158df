"""A member of etcd as its machine describes it, in a manifest or in a unit."""

from collections.abc import Mapping, Sequence

from kubette.apimachinery import k8s
from kubette.cluster.errors import CommandError
from kubette.stdx import go_urls
from kubette.stdx.mappings import get_in
from kubette.tools.doctor import manifests
from kubette.tools.doctor.facts import MANIFESTS, File
from kubette.tools.snapshots.member import Member


def read(machine: str, files: Mapping[str, File]) -> Member:
    """Read a machine's member from its files. Raises CommandError if it has none that we can handle."""
    command = manifests.commands(files, {}).get("etcd")
    if command is None:
        raise CommandError(f'machine "{machine}" has no etcd: neither {MANIFESTS}/etcd.yaml nor an etcd.service')
    flags = flags_of(command)
    if lacking := next(
        (name for name in ("name", "data-dir", "initial-advertise-peer-urls") if not flags.get(name)), ""
    ):
        raise CommandError(
            f'etcd of machine "{machine}" is started without --{lacking}, which kubette needs to identify it'
        )
    if flags.get("wal-dir"):
        raise CommandError(f'etcd of machine "{machine}" keeps its log elsewhere (--wal-dir): not supported')
    manifest = files.get(f"{MANIFESTS}/etcd.yaml")
    data_dir = (
        flags["data-dir"]
        if manifest is None
        else _on_machine(manifests.parse("", manifest.text).document, flags["data-dir"])
    )
    urls = flags.get("listen-client-urls", "").split(",")
    local = (
        next(
            (url for url in urls if go_urls.parse_or_empty(url).hostname in ("127.0.0.1", "::1", "localhost")), urls[0]
        )
        or "http://127.0.0.1:2379"
    )
    certificates = (flags.get("trusted-ca-file", ""), flags.get("cert-file", ""), flags.get("key-file", ""))
    return Member(
        machine,
        flags["name"],
        manifest is None,
        data_dir.rstrip("/"),
        flags["initial-advertise-peer-urls"].split(",")[0],
        local,
        *certificates,
    )


def flags_of(command: Sequence[str]) -> dict[str, str]:
    """Return the last value of each flag."""
    return {name: values[-1] for name, values in all_flags_of(command, bare="").items()}


def all_flags_of(command: Sequence[str], bare: str = "true") -> dict[str, list[str]]:
    """Read `--name value` and `--name=value`. A flag that has no value gets `bare`."""
    found: dict[str, list[str]] = {}
    waiting = ""
    for word in command[1:]:
        if word.startswith("-"):
            name, separator, value = word.lstrip("-").partition("=")
            found.setdefault(name, []).append(value if separator else bare)
            waiting = "" if separator else name
        elif waiting:
            found[waiting][-1] = word
            waiting = ""
    return found


def _on_machine(pod: k8s.Pod | None, inside: str) -> str:
    """Translate a directory of a pod's first container into a path on its machine."""
    spec = (pod or {}).get("spec") or {}
    paths = {volume.get("name"): get_in(volume, "hostPath", "path", default="") for volume in spec.get("volumes") or []}
    for mount in (spec.get("containers") or [{}])[0].get("volumeMounts") or []:
        if mount.get("mountPath", "").rstrip("/") == inside.rstrip("/"):
            return str(paths.get(mount.get("name")) or inside)
    return inside
