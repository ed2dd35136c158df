"""Adds our context to the user's kubeconfig and removes it, without touching other entries (upstream: clientcmd)."""

import base64
import contextlib
import copy
import fcntl
import os
import stat
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path
from typing import Any

import yaml

from kubette.cluster.access import kubeconfig_owner
from kubette.cluster.errors import CommandError
from kubette.machines import layout
from kubette.stdx import files, go_yaml, input_files, look_alikes, polling

SECTIONS = ("clusters", "users", "contexts")
# The keys of a cluster entry that say how to reach and verify the server. Other keys are the user's.
_CONNECTION_KEYS = (
    "server",
    "certificate-authority",
    "certificate-authority-data",
    "insecure-skip-tls-verify",
    "tls-server-name",
)
LOCK_ATTEMPTS = 20
LOCK_PAUSE_S = 0.1
_LOCK_MODE = 0o600  # kubectl creates its lock with mode 0.


def all_paths(environ: dict[str, str]) -> list[Path]:
    """Return every file that kubectl reads."""
    return [Path(p) for p in environ.get("KUBECONFIG", "").split(os.pathsep) if p] or [default_path(environ)]


def default_path(environ: dict[str, str]) -> Path:
    """Where a new context is written: the first file of $KUBECONFIG that exists, else its last, else ~/.kube/config."""
    named = [Path(p) for p in environ.get("KUBECONFIG", "").split(os.pathsep) if p]
    if named:
        return next((p for p in named if p.exists()), named[-1])
    return Path.home() / ".kube" / "config"


def current_context(environ: dict[str, str]) -> str:
    """Return kubectl's current context, from the first file that names one, or "" if it does not exist."""
    configs = [read(path) for path in all_paths(environ)]
    found = next((str(config["current-context"]) for config in configs if config.get("current-context")), "")
    return (
        found if any(entry.get("name") == found for config in configs for entry in config.get("contexts") or []) else ""
    )


def current_cluster(environ: dict[str, str]) -> str:
    """Return the name of the cluster entry that kubectl uses. The user may have made a context of any name for it."""
    name = current_context(environ)
    contexts = (kubeconfig_owner.entry(read(path), "context", name) for path in all_paths(environ))
    return str(next(filter(None, contexts), {}).get("cluster", ""))


def for_host(admin: dict[str, Any], context: str, api_port: int) -> dict[str, Any]:
    """Return admin.conf for the host, with the loopback port and the cluster's own names."""
    cluster = dict(admin["clusters"][0]["cluster"]) | {"server": f"https://127.0.0.1:{api_port}"}
    return {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": context, "cluster": cluster}],
        "users": [{"name": context, "user": dict(admin["users"][0]["user"])}],
        "contexts": [{"name": context, "context": {"cluster": context, "user": context}}],
        "current-context": context,
        "preferences": {},
    }


def with_alias(config: dict[str, Any], name: str) -> dict[str, Any]:
    """Return `config` with one more name for its current context. That name becomes the current one."""
    alias = {"name": name, "context": dict(kubeconfig_owner.entry(config, "context", config.get("current-context")))}
    others = [each for each in config.get("contexts") or () if each.get("name") != name]
    return config | {"contexts": [*others, alias], "current-context": name}


def renamed(config: dict[str, Any], old: str, new: str) -> dict[str, Any]:
    """Return a kubeconfig that has only the cluster and the user named `old`, under the name `new`."""
    return {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": new, "cluster": kubeconfig_owner.entry(config, "cluster", old)}],
        "users": [{"name": new, "user": kubeconfig_owner.entry(config, "user", old)}],
        "contexts": [{"name": new, "context": {"cluster": new, "user": new}}],
        "current-context": new,
    }


def merged(current: dict[str, Any], addition: dict[str, Any]) -> dict[str, Any]:
    """Return `current` with the entries of `addition` replaced or added, and with its context as the current one.

    What the user has added to our context and cluster, such as a namespace or a proxy, is kept.
    """
    addition = _with_user_settings(current, addition)
    result = {"apiVersion": "v1", "kind": "Config", **current}
    for section in SECTIONS:
        names = {entry["name"] for entry in addition[section]}
        result[section] = [e for e in current.get(section) or [] if e.get("name") not in names] + addition[section]
    return result | {"current-context": addition["current-context"]}


def _with_user_settings(current: dict[str, Any], addition: dict[str, Any]) -> dict[str, Any]:
    name = addition["current-context"]
    result = copy.deepcopy(addition)
    cluster = kubeconfig_owner.entry(result, "cluster", name)
    old_cluster = kubeconfig_owner.entry(current, "cluster", name)
    for key, value in old_cluster.items():
        if key not in _CONNECTION_KEYS:
            cluster.setdefault(key, value)
    context = kubeconfig_owner.entry(result, "context", name)
    old_context = kubeconfig_owner.entry(current, "context", name)
    for key, value in old_context.items():
        context.setdefault(key, value)
    # Another user's credentials are valid only as long as this is the same cluster, with the same CA.
    has_same_ca = old_cluster.get("certificate-authority-data") == cluster.get("certificate-authority-data")
    if has_same_ca and kubeconfig_owner.entry(current, "user", old_context.get("user")):
        context["user"] = old_context["user"]
    return result


def without(current: dict[str, Any], context: str, sections: Iterable[str] = SECTIONS) -> dict[str, Any]:
    """Return `current` without the entries of this name. If that was the current context, none is."""
    result = dict(current)
    for section in sections:
        result[section] = [e for e in current.get(section) or [] if e.get("name") != context]
    if current.get("current-context") == context and not kubeconfig_owner.entry(result, "context", context):
        result["current-context"] = ""
    return result


def ca_certificate(config: dict[str, Any]) -> bytes:
    """Return the cluster's CA in PEM."""
    return base64.b64decode(config["clusters"][0]["cluster"]["certificate-authority-data"])


def read(path: Path) -> dict[str, Any]:
    """Read a kubeconfig, which may be missing or empty. Raises CommandError for one that writing would destroy."""
    try:
        config = look_alikes.parse(input_files.read(path), go_yaml.load)
    except FileNotFoundError:
        return {}
    except (OSError, ValueError) as error:
        raise CommandError(f"cannot read kubeconfig {path}: {' '.join(str(error).split())}") from error
    if config is None:
        return {}
    if not isinstance(config, dict):
        raise CommandError(f"cannot read kubeconfig {path}: it is not a mapping")
    for section in SECTIONS:
        entries = config.get(section) or []
        if not isinstance(entries, list) or not all(isinstance(entry, dict) for entry in entries):
            raise CommandError(f"cannot read kubeconfig {path}: {section} is not a list of mappings")
    return config


def check_writable(path: Path) -> None:
    """Raise CommandError if the context could not be written, so that a start fails early."""
    read(path)
    folder = path.parent
    while not folder.exists() and folder != folder.parent:
        folder = folder.parent
    if not os.access(path if path.exists() else folder, os.W_OK):
        raise CommandError(f"cannot write kubeconfig {path}: permission denied; set KUBECONFIG to use another file")


@contextlib.contextmanager
def locked(path: Path) -> Iterator[None]:
    """Hold kubectl's own lock, so that a concurrent `kubectl config` loses nothing."""
    path.parent.mkdir(parents=True, exist_ok=True, mode=0o750)
    lock = path.with_name(path.name + ".lock")
    for _ in polling.Attempts(pause=LOCK_PAUSE_S, count_max=LOCK_ATTEMPTS):
        try:
            fd = _maybe_lock(lock)
        except OSError as error:
            raise CommandError(f"cannot write kubeconfig {path}: {error.strerror}") from error
        if fd is not None:
            break
    else:
        raise CommandError(f"cannot write kubeconfig {path}: {lock} exists; remove it if no kubectl is running")
    try:
        yield
    finally:
        lock.unlink(missing_ok=True)
        os.close(fd)


def _maybe_lock(lock: Path) -> int | None:
    """Return the descriptor that holds the lock. A file with our mode and no flock was left by a killed kubette."""
    try:
        fd = os.open(lock, os.O_RDWR | os.O_CREAT | os.O_EXCL, _LOCK_MODE)
        is_ours = True
    except FileExistsError:
        try:
            fd = os.open(lock, os.O_RDWR | os.O_NOFOLLOW)
        except OSError:
            return None
        status = os.fstat(fd)
        is_ours = status.st_mode == stat.S_IFREG | _LOCK_MODE and status.st_size == 0
    with contextlib.suppress(BlockingIOError, FileNotFoundError):
        fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
        if is_ours and os.path.samestat(os.fstat(fd), lock.lstat()):
            return fd
    os.close(fd)
    return None


def write(path: Path, config: Mapping[str, object]) -> None:
    """Replace the file atomically. It keeps its mode and owner, and a link stays a link. A new file is private."""
    target = path.resolve()
    text = yaml.safe_dump(config, sort_keys=False)
    if not target.exists():
        files.write_atomic(target, text, 0o600, durable=True)
    elif target.is_file():  # KUBECONFIG=/dev/null must not replace the device.
        before = target.stat()
        files.write_atomic(target, text, stat.S_IMODE(before.st_mode), durable=True)
        with contextlib.suppress(OSError):
            os.chown(target, before.st_uid, before.st_gid)


def check_free(paths: Path | Iterable[Path], cluster_dir: layout.Layout, context: str) -> None:
    """Raise CommandError if a context, cluster or user of this name belongs to anybody but this cluster.

    If a path is one of the files of $KUBECONFIG, the others are checked too, because kubectl merges them.
    """
    named = [paths] if isinstance(paths, Path) else list(paths)
    _check_free(named, cluster_dir, context, kubeconfig_owner.own_config(cluster_dir))


def _check_free(paths: list[Path], cluster_dir: layout.Layout | None, name: str, own: dict[str, object]) -> None:
    of_kubectl = all_paths(dict(os.environ))
    if set(paths) & set(of_kubectl):
        paths = paths + of_kubectl
    for path in dict.fromkeys(paths):
        verdict = kubeconfig_owner.judge(read(path), name, cluster_dir, own)
        if not verdict.foreign:
            continue
        if verdict.rival:
            cause = f"it belongs to the cluster in {verdict.rival.root}"
        else:
            kinds = " and a ".join(verdict.foreign)
            cause = f"the file has a {kinds} of that name that kubette did not write"
        raise CommandError(
            f'cannot use context "{name}" in {path}: {cause}; choose another name, or set KUBECONFIG to another file'
        )


def add(
    path: Path, addition: dict[str, Any], cluster_dir: layout.Layout | None = None, *, selects: bool = True
) -> None:
    """Add a cluster's entries, or refuse like `check_free`. By default, the cluster is looked up in the home."""
    name = addition["current-context"]
    cluster_dir = cluster_dir or kubeconfig_owner.find_cluster(addition, name)
    with locked(path):
        _check_free([path], cluster_dir, name, addition)
        before = read(path)
        config = merged(before, addition)
        if not selects:
            config["current-context"] = before.get("current-context", "")
        write(path, kubeconfig_owner.marked(config, name, cluster_dir))


def path_to_renew(cluster_dir: layout.Layout, environment: dict[str, str]) -> str:
    """Return the user's file that gets a cluster's credentials after a rollback, if any does.

    Writing the context also selects it, and a rollback must not lead kubectl to another cluster.
    """
    is_current = current_context(environment) == cluster_dir.load().context
    users = default_path(environment).absolute()
    return str(users) if is_current and users != cluster_dir.kubeconfig else ""


def has_cluster(path: Path, cluster_dir: layout.Layout) -> bool:
    """Return whether the file can be read, and has entries that provably belong to this cluster."""
    try:
        current = read(path)
    except CommandError:
        return False
    return _without_cluster(current, cluster_dir) != current


def remove_cluster(path: Path, cluster_dir: layout.Layout) -> None:
    """Remove the entries that provably belong to this cluster. If there are none, nothing is locked or written."""
    current = read(path)
    if _without_cluster(current, cluster_dir) != current:
        with locked(path):
            current = read(path)
            remaining = _without_cluster(current, cluster_dir)
            if remaining.get("current-context") != current.get("current-context"):
                remaining["current-context"] = _next_context(path, remaining, current["current-context"])
            write(path, remaining)


def _next_context(path: Path, remaining: dict[str, Any], removed: str) -> str:
    """Return the current context of a file that has lost its own. It must not lead a script to a surprising cluster."""
    own = kubeconfig_owner.own_contexts(remaining)
    if len(own) == 1:
        ((name, cluster),) = own.items()
        if not cluster.is_copy and not cluster.is_fork:
            return name
    # If this file named no context, kubectl would take that of a later file, which may be production's.
    paths = [each.absolute() for each in all_paths(dict(os.environ))]
    later = paths[paths.index(path.absolute()) + 1 :] if path.absolute() in paths else []
    return removed if any(map(_may_name_context, later)) else ""


def _may_name_context(path: Path) -> bool:
    try:
        return bool(read(path).get("current-context"))
    except CommandError:
        return True


def _without_cluster(config: dict[str, Any], cluster_dir: layout.Layout) -> dict[str, Any]:
    own = kubeconfig_owner.own_config(cluster_dir)
    # Every name is judged, because the files that would tell the cluster's context may be gone.
    for entry in (config.get("clusters") or []) + (config.get("users") or []):
        name = str(entry.get("name"))
        if kinds := kubeconfig_owner.judge(config, name, cluster_dir, own).own:
            config = without(config, name, [f"{kind}s" for kind in kinds])
    return config
