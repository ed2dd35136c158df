"""Pure: the names that systemd gives exit codes and signals."""

# The named exit codes of C and sysexits.h (systemd.exec(5), "Process Exit Codes").
EXIT_STATUSES = {
    "SUCCESS": 0, "FAILURE": 1, "INVALIDARGUMENT": 2, "NOTIMPLEMENTED": 3, "NOPERMISSION": 4, "NOTINSTALLED": 5,
    "NOTCONFIGURED": 6, "NOTRUNNING": 7, "USAGE": 64, "DATAERR": 65, "NOINPUT": 66, "NOUSER": 67, "NOHOST": 68,
    "UNAVAILABLE": 69, "SOFTWARE": 70, "OSERR": 71, "OSFILE": 72, "CANTCREAT": 73, "IOERR": 74, "TEMPFAIL": 75,
    "PROTOCOL": 76, "NOPERM": 77, "CONFIG": 78,
}  # fmt: skip

# sysexits-like names systemd gives exit codes (systemd.exec(5), "Process Exit Codes").
EXIT_STATUS_NAMES = {
    **{number: name for name, number in EXIT_STATUSES.items()},
    200: "CHDIR", 201: "NICE", 202: "FDS", 203: "EXEC", 204: "MEMORY",
    205: "LIMITS", 206: "OOM_ADJUST", 207: "SIGNAL_MASK", 208: "STDIN", 209: "STDOUT", 210: "CHROOT",
    213: "SETSCHEDULER", 216: "GROUP", 217: "USER", 222: "STDERR", 233: "RUNTIME_DIRECTORY", 238: "STATE_DIRECTORY",
    239: "CACHE_DIRECTORY", 240: "LOGS_DIRECTORY", 241: "CONFIGURATION_DIRECTORY", 219: "CGROUP", 226: "NAMESPACE",
    255: "EXCEPTION",
}  # fmt: skip
SIGNAL_NAMES = {
    1: "HUP", 2: "INT", 3: "QUIT", 4: "ILL", 5: "TRAP", 6: "ABRT", 7: "BUS", 8: "FPE", 9: "KILL", 10: "USR1",
    11: "SEGV", 12: "USR2", 13: "PIPE", 14: "ALRM", 15: "TERM", 24: "XCPU", 25: "XFSZ", 31: "SYS",
}  # fmt: skip


def describe_status(code: str, status: int) -> str:
    """Format a status as `1/FAILURE` or `15/TERM`, or as a bare number if it has no name."""
    name = (EXIT_STATUS_NAMES if code == "exited" else SIGNAL_NAMES).get(status)
    return f"{status}/{name}" if name else f"{status}/n/a"
