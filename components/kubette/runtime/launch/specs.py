"""Pure: the types of a launch specification, which is the JSON file that the runtime writes for the launcher.

The launcher and the exec helper must stay small, so their modules import this one only for the type checker.
"""

from collections.abc import Sequence
from typing import Any, TypedDict


class Process(TypedDict, total=False):
    argv: list[str]
    env: dict[str, str]
    cwd: str
    tty: bool
    user: str
    gid: int
    groups: list[int]
    home: str
    capabilities: list[str]
    no_new_privs: bool
    oom_score_adj: int | None
    cpus: list[int]  # The affinity, on a machine without the cpuset controller.
    rlimits: list[list[int]]
    seccomp: str  # The BPF program, in hexadecimal.
    seccomp_logs: bool
    agent: str  # The socket of `one_id.agent`.
    user_namespace: dict[str, Any]  # The fields of a `membership.UserNamespace`.


class File(TypedDict, total=False):
    content: str
    link: str
    directory: bool
    mode: int


class Image(TypedDict, total=False):
    layers: Sequence[str]
    directories: dict[str, list[int]]
    volumes: list[str]
    refusal_file: str


class ImageVolume(TypedDict, total=False):
    image: Image
    files: dict[str, File]
    sub_path: str


class Tools(TypedDict):
    hidden: list[str]  # directories of the machine
    kept: dict[str, str]  # by its path in the container, a program of the machine


class Root(TypedDict, total=False):
    rootfs: str
    layer: str
    fallback_layer: str
    readonly: bool
    image: Image  # An image of the catalogue has the next four instead.
    directories: dict[str, int]
    binds: list[str]
    files: dict[str, File]
    tools: Tools


class Mount(TypedDict, total=False):
    source: str
    target: str
    readonly: bool
    recursive: bool
    propagation: str
    idmapped: bool
    content: ImageVolume


class Hook(TypedDict):
    point: str
    device: str
    path: str
    args: list[str]
    env: dict[str, str]
    timeout_s: int


class Hooks(TypedDict):
    programs: list[Hook]
    state: dict[str, str]


class Spec(TypedDict, total=False):
    kind: str
    process: Process
    programs: dict[str, str]
    namespaces: dict[str, str | None]
    cgroups: list[str]
    hostname: str
    default_sysctls: dict[str, str]
    sysctls: dict[str, str]
    pause: str
    root: Root
    mounts: list[Mount]
    devices: list[dict[str, Any]]  # The fields of each `device_access.Granted`.
    privileged: bool
    shm: str
    masked: list[str]
    readonly_paths: list[str]
    hooks: Hooks
    pid_file: str
    error_file: str
    pid: int  # The request for an exec names the container's first process.
