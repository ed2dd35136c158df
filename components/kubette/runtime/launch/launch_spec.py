"""Pure: turns a CRI configuration and an image into a launch specification, our form of OCI's config.json.

Kept apart from the runtime's I/O so that every rule about namespaces, users, capabilities and paths is a plain function
of its input.
"""

import posixpath
from dataclasses import dataclass
from typing import Any, cast

from kubette.component_base.installation import programs
from kubette.cri import api_pb2
from kubette.runtime.errors import CriError
from kubette.runtime.image import image_catalogue
from kubette.runtime.launch import accounts, capabilities, specs
from kubette.stdx import ip_family

# containerd's own lists, used when the kubelet gives none (proc mount type Default gives them).
MASKED_PATHS = [
    "/proc/asound", "/proc/acpi", "/proc/kcore", "/proc/keys", "/proc/latency_stats", "/proc/timer_list",
    "/proc/timer_stats", "/proc/sched_debug", "/proc/scsi", "/sys/firmware", "/sys/devices/virtual/powercap",
]  # fmt: skip
READONLY_PATHS = ["/proc/bus", "/proc/fs", "/proc/irq", "/proc/sys", "/proc/sysrq-trigger"]
# containerd 2's enable_unprivileged_ports and enable_unprivileged_icmp.
POD_SYSCTLS = {"net.ipv4.ip_unprivileged_port_start": "0", "net.ipv4.ping_group_range": "0 2147483647"}
PAUSE_OOM_SCORE = -998
_SHORT_PREFIX = "/.python"

_PASSWD = """root:x:0:0:root:/root:/bin/bash
daemon:x:1:1:daemon:/usr/sbin:/usr/sbin/nologin
bin:x:2:2:bin:/bin:/usr/sbin/nologin
sys:x:3:3:sys:/dev:/usr/sbin/nologin
www-data:x:33:33:www-data:/var/www:/usr/sbin/nologin
nginx:x:101:101:nginx user:/nonexistent:/bin/false
nobody:x:65534:65534:nobody:/nonexistent:/usr/sbin/nologin
"""
_GROUP = """root:x:0:
daemon:x:1:
bin:x:2:
sys:x:3:
tty:x:5:
www-data:x:33:
nginx:x:101:
nogroup:x:65534:
"""
CATALOGUE_ACCOUNTS = accounts.Tables(_PASSWD, _GROUP)
# The documentation of supplementalGroupsPolicy relies on this user of the real image.
_AGNHOST_ACCOUNTS = accounts.Tables(
    _PASSWD + "user-defined-in-image:x:1000:1000::/home/user-defined-in-image:/bin/sh\n",
    _GROUP + "user-defined-in-image:x:1000:\ngroup-defined-in-image:x:50000:user-defined-in-image\n",
)
_NSSWITCH = "passwd: files\ngroup: files\nhosts: files dns\n"
DIRECTORIES = {
    "/etc": 0o755, "/home": 0o755, "/media": 0o755, "/mnt": 0o755, "/opt": 0o755, "/root": 0o700, "/run": 0o755,
    "/srv": 0o755, "/tmp": 0o1777, "/var": 0o755, "/var/cache": 0o755, "/var/lib": 0o755, "/var/log": 0o755,
    "/var/tmp": 0o1777,
}  # fmt: skip


def resolv_conf(dns: api_pb2.DNSConfig) -> str:
    """Return the sandbox's /etc/resolv.conf, or an empty string if it uses the machine's."""
    lines = []
    if dns.searches:
        lines.append("search " + " ".join(dns.searches))
    lines += [f"nameserver {server}" for server in dns.servers]
    if dns.options:
        lines.append("options " + " ".join(dns.options))
    return "\n".join(lines) + "\n" if lines else ""


def hosts_file(hostname: str, address: str) -> str:
    """Return a sandbox's /etc/hosts, for containers to which the kubelet gives none."""
    lines = ["127.0.0.1\tlocalhost", "::1\tlocalhost ip6-localhost ip6-loopback"]
    return "\n".join([*lines, *(f"{ip}\t{hostname}" for ip in ip_family.listed(address))]) + "\n"


def sandbox(
    config: api_pb2.PodSandboxConfig, network_namespace: str | None, hostname: str, files: dict[str, str]
) -> specs.Spec:
    """Describe the pause process, which keeps the pod's namespaces alive while its containers come and go.

    `files` has the paths `pid_file`, `error_file` and `pause`.
    """
    options = config.linux.security_context.namespace_options
    own_network = options.network != api_pb2.NODE
    return {
        "kind": "sandbox",
        "hostname": hostname if own_network else "",
        "namespaces": {
            "net": network_namespace,
            "ipc": "new" if options.ipc != api_pb2.NODE else None,
            "uts": "new" if own_network else None,
            "pid": "new" if options.pid == api_pb2.POD else None,
        },
        "default_sysctls": POD_SYSCTLS if own_network else {},
        "sysctls": dict(config.linux.sysctls),
        "cgroups": [],
        "process": {"tty": False, "oom_score_adj": PAUSE_OOM_SCORE, "env": {"PATH": image_catalogue.PATH}},
        **cast(specs.Spec, files),
    }


def argv(config: api_pb2.ContainerConfig, image: image_catalogue.Image) -> list[str]:
    """Return the command line. `command` replaces the image's ENTRYPOINT and CMD, and `args` only its CMD."""
    entrypoint = list(config.command) or list(image.entrypoint)
    arguments = list(config.args)
    if not arguments and not config.command:
        arguments = list(image.command)
    if not entrypoint and not arguments:
        raise CriError("UNKNOWN", "failed to generate container spec: no command specified")
    return [*entrypoint, *arguments]


def environment(
    config: api_pb2.ContainerConfig, image: image_catalogue.Image, tag: str, hostname: str
) -> dict[str, str]:
    """Merge the runtime's defaults, the image's variables and the pod's. A later value wins."""
    values = {"PATH": image_catalogue.PATH}
    if config.tty:
        values["TERM"] = "xterm"
    values["HOSTNAME"] = hostname
    values.update(image.environment(tag))
    values.update({pair.key: pair.value.decode(errors="surrogateescape") for pair in config.envs})
    return values


def process(
    config: api_pb2.ContainerConfig, image: image_catalogue.Image, tables: accounts.Tables = CATALOGUE_ACCOUNTS
) -> specs.Process:
    """Return the user, capabilities and directory that the first process and every exec share."""
    context = config.linux.security_context
    its_user, _, its_group = image.user.partition(":")
    user = context.run_as_username or (
        str(context.run_as_user.value) if context.HasField("run_as_user") else its_user or "0"
    )
    # The kubelet repeats the image's user, without its group.
    group = (
        str(context.run_as_group.value)
        if context.HasField("run_as_group")
        else its_group
        if user == (its_user or "0")
        else ""
    )
    account = tables.find(user, group)
    member_of = () if context.supplemental_groups_policy == api_pb2.Strict else account.member_of
    added = capabilities.recognized(context.capabilities.add_capabilities)
    dropped = capabilities.recognized(context.capabilities.drop_capabilities)
    kept = capabilities.effective(added, dropped, context.privileged)
    return {
        "user": str(account.uid),
        "gid": account.gid,
        "groups": list(dict.fromkeys([account.gid, *member_of, *context.supplemental_groups])),
        "home": account.home,
        "capabilities": kept,
        "no_new_privs": context.no_new_privs and not context.privileged,
        "oom_score_adj": config.linux.resources.oom_score_adj if config.linux.HasField("resources") else None,
        "cwd": config.working_dir or image.working_dir or "/",
    }


def user_namespace(options: api_pb2.NamespaceOption) -> api_pb2.UserNamespace | None:
    """Return the user namespace that is asked for, or None for the machine's own users."""
    if options.HasField("userns_options") and options.userns_options.mode == api_pb2.POD:
        return options.userns_options
    return None


def check_user_namespace(options: api_pb2.NamespaceOption) -> None:
    """Refuse malformed mappings, and modes that would silently give the pod the machine's own users."""
    given = options.userns_options
    if given.mode not in (api_pb2.POD, api_pb2.NODE):
        names = {number: name for name, number in api_pb2.NamespaceMode.items()}
        raise CriError("INVALID_ARGUMENT", f'unsupported user namespace mode: "{names.get(given.mode, given.mode)}"')
    if given.mode == api_pb2.NODE and (given.uids or given.gids):
        raise CriError("INVALID_ARGUMENT", 'invalid user namespace: the mode "NODE" takes no mappings')
    request = user_namespace(options)
    if request is None:
        return
    for kind, mappings in (("uid", request.uids), ("gid", request.gids)):
        if len(mappings) != 1 or mappings[0].container_id != 0 or mappings[0].length == 0:
            cause = f"exactly one {kind} mapping is needed, and it must begin at container ID 0"
            raise CriError("INVALID_ARGUMENT", f"invalid user namespace: {cause}")


def check_supported(config: api_pb2.ContainerConfig, loads_profiles: bool = False) -> None:
    """Refuse what would otherwise be silently missing. `loads_profiles` says whether the kernel has seccomp."""
    context = config.linux.security_context
    for mount in config.mounts:
        _check_mount(mount)
    if has_local_seccomp(config) and not loads_profiles:
        raise CriError(
            "UNKNOWN",
            (
                f'failed to generate seccomp spec opts: cannot load seccomp profile "{context.seccomp.localhost_ref}": '
                "this kernel or architecture is not supported"
            ),
        )
    if context.HasField("apparmor") and context.apparmor.profile_type != api_pb2.SecurityProfile.Unconfined:
        raise CriError("UNKNOWN", "failed to generate apparmor spec opts: apparmor is not supported")
    if context.HasField("run_as_group") and not (context.HasField("run_as_user") or context.run_as_username):
        raise CriError("INVALID_ARGUMENT", "run as user is required when run as group is specified")
    check_user_namespace(context.namespace_options)


def cdi_names(config: api_pb2.ContainerConfig) -> list[str]:
    """Return the CDI devices that a container asks for. Older device plugins name them in annotations."""
    names = [device.name for device in config.CDI_devices]
    for key, value in sorted(config.annotations.items()):
        if key.startswith("cdi.k8s.io/"):
            names += value.split(",")
    return names


def _check_mount(mount: api_pb2.Mount) -> None:
    if not mount.recursive_read_only:
        return
    place = f'(hostPath="{mount.host_path}")'
    if not mount.readonly:
        raise CriError("UNKNOWN", f"recursive read-only mount conflicts with RW mount {place}")
    if mount.propagation != api_pb2.PROPAGATION_PRIVATE:
        given = api_pb2.MountPropagation.Name(mount.propagation)
        raise CriError("UNKNOWN", f'recursive read-only mount needs private propagation, got "{given}" {place}')


def has_local_seccomp(config: api_pb2.ContainerConfig) -> bool:
    context = config.linux.security_context
    return context.seccomp.profile_type == api_pb2.SecurityProfile.Localhost and not context.privileged


def has_default_seccomp(config: api_pb2.ContainerConfig) -> bool:
    """Return whether the container gets RuntimeDefault. As in containerd, a privileged one is never filtered."""
    context = config.linux.security_context
    is_asked = context.HasField("seccomp") and context.seccomp.profile_type == api_pb2.SecurityProfile.RuntimeDefault
    return is_asked and not context.privileged


def _mount(mount: api_pb2.Mount) -> specs.Mount:
    kinds = {api_pb2.PROPAGATION_HOST_TO_CONTAINER: "rslave", api_pb2.PROPAGATION_BIDIRECTIONAL: "rshared"}
    return {
        "source": mount.host_path,
        "target": mount.container_path,
        "readonly": mount.readonly,
        "recursive": mount.recursive_read_only,
        "propagation": kinds.get(mount.propagation, "rprivate"),
    }


def program_files(
    image: image_catalogue.Image, interpreter: str, entry_points: dict[str, str]
) -> tuple[dict[str, specs.File], dict[str, str]]:
    """Return the scripts for an image's programs, and by path the `module:function` that starts each one warm."""
    files: dict[str, specs.File] = {}
    warm: dict[str, str] = {}
    for path, program in image.programs:
        target = entry_points.get(program.removeprefix("ours:"), "") if program.startswith("ours:") else program
        if not target:
            raise CriError(
                "UNKNOWN", f"the catalogue names the program {program}, which is not installed on this machine"
            )
        files[path] = {"content": programs.script(target, interpreter), "mode": 0o755}
        warm[path] = target
    return files, warm


def _accounts(image: image_catalogue.Image) -> accounts.Tables:
    return _AGNHOST_ACCOUNTS if image.repository.endswith("/agnhost") else CATALOGUE_ACCOUNTS


def image_files(image: image_catalogue.Image) -> dict[str, specs.File]:
    """Return the entry's own files, and those that every image has in /etc."""
    files: dict[str, specs.File] = {
        "/etc/passwd": {"content": _accounts(image).passwd},
        "/etc/group": {"content": _accounts(image).group},
        "/etc/nsswitch.conf": {"content": _NSSWITCH},
        "/etc/mtab": {"link": "/proc/mounts"},
        "/var/run": {"link": "/run"},
        "/var/lock": {"link": "/run/lock"},
    }
    for path, content in image.files:
        if path.endswith("/"):
            files[path.rstrip("/")] = {"directory": True}
        else:
            files[path] = {"content": content, "mode": 0o755 if content.startswith("#!") else 0o644}
    for path, target in image.links:
        files[path] = {"link": target}
    return files


@dataclass(frozen=True, slots=True)
class Content:
    """Holds an image's part of the specification's `root`, its programs that start warm, and its users."""

    root: specs.Root
    programs: dict[str, str]
    tables: accounts.Tables


def catalogue_content(
    image: image_catalogue.Image,
    interpreter: str,
    binds: list[str],
    entry_points: dict[str, str],
    tools: specs.Tools | None,
) -> Content:
    """Return the content of a catalogue's image. Without `tools`, it has all the machine's programs."""
    files = image_files(image)
    if tools and not programs.fits_shebang(interpreter):  # The longer first lines of a script would need a shell.
        directory, name = interpreter.rsplit("/bin/", 1)
        files[_SHORT_PREFIX] = {"link": directory}
        interpreter = f"{_SHORT_PREFIX}/bin/{name}"
    program, warm = program_files(image, interpreter, entry_points)
    directories = dict(DIRECTORIES)
    if any(path.startswith("/root/") for path in binds):
        directories["/root"] = 0o711  # Other users must be able to reach the interpreter below it.
    root: specs.Root = {"directories": directories, "binds": binds, "files": {**files, **program}}
    if tools:
        root["tools"] = tools
    return Content(root, warm, _accounts(image))


def own_volumes(config: api_pb2.ContainerConfig, declared: list[str]) -> list[str]:
    """Return the image's volumes for which the pod mounts nothing."""
    taken = {posixpath.normpath(f"/./{mount.container_path}") for mount in config.mounts}
    return sorted({posixpath.normpath(f"/./{path}") for path in declared} - taken)


def container(
    config: api_pb2.ContainerConfig,
    image: image_catalogue.Image,
    tag: str,
    hostname: str,
    namespaces: dict[str, str | None],
    places: dict[str, Any],
    content: Content,
) -> specs.Spec:
    """Return a container's specification.

    `places` carries layer, fallback_layer, rootfs, shm, pid_file, error_file, the sandbox's files in /etc, `devices`,
    and `sources`: what the runtime has found out about each volume, by its path in the container.
    """
    context = config.linux.security_context
    mounts = [_mount(m) for m in config.mounts]
    for mount in mounts:
        mount.update(places.get("sources", {}).get(mount["target"], {}))
    taken = {m["target"].rstrip("/") for m in mounts}
    for target, source in places["etc"].items():
        if target not in taken:
            mounts.insert(
                0, {"source": source, "target": target, "readonly": context.readonly_rootfs, "propagation": "rprivate"}
            )
    masked = list(context.masked_paths)
    readonly_paths = list(context.readonly_paths)
    # Empty lists mean `procMount: Unmasked`, which is allowed only in a user namespace.
    if user_namespace(context.namespace_options) is None:
        masked = masked or MASKED_PATHS
        readonly_paths = readonly_paths or READONLY_PATHS
    if context.privileged:
        masked = []
        readonly_paths = []
    return {
        "kind": "container",
        "hostname": "",
        "namespaces": namespaces,
        "default_sysctls": {},
        "sysctls": {},
        "cgroups": [],
        "privileged": context.privileged,
        "shm": places["shm"],
        "masked": masked,
        "readonly_paths": readonly_paths,
        "mounts": mounts,
        "devices": places.get("devices", []),
        "root": {
            "layer": places["layer"],
            "fallback_layer": places["fallback_layer"],
            "rootfs": places["rootfs"],
            "readonly": context.readonly_rootfs,
            **content.root,
        },
        "programs": content.programs,
        "process": {
            **process(config, image, content.tables),
            "argv": argv(config, image),
            "env": environment(config, image, tag, hostname),
            "tty": config.tty,
        },
        "pid_file": places["pid_file"],
        "error_file": places["error_file"],
    }
