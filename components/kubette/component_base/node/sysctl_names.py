"""Pure: the names of kernel parameters, and the namespaces that they belong to."""

_IPC_NAMES = frozenset(
    f"kernel.{name}" for name in ("sem", "shmall", "shmmax", "shmmni", "shm_rmid_forced", "msgmax", "msgmnb", "msgmni")
)


def dotted(name: str) -> str:
    """Return the name with dots. If its first separator is a slash, dots and slashes swap, as in sysctl.d(5)."""
    is_path = "/" in name.partition(".")[0]
    return name.translate(str.maketrans("./", "/.")) if is_path else name


def namespace_of(name: str) -> str:
    """Return the kind of namespace that has its own value of a dotted parameter, or "" if there is none."""
    if name in _IPC_NAMES or name.startswith("fs.mqueue."):
        return "ipc"
    if name == "kernel.domainname":
        return "uts"
    kind, dot, _ = name.partition(".")
    return kind if dot and kind in ("net", "user") else ""
