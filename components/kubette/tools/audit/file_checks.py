"""Pure: looks at the modes and owners of files."""

from collections.abc import Iterator

from kubette.stdx import shell_quoting
from kubette.tools.audit.check import Look, Shortfall
from kubette.tools.audit.facts import ETCD, Facts, File

_READABLE = 0o644


def _files(facts: Facts, purpose: str, endings: tuple[str, ...] = ("",)) -> Iterator[tuple[str, File]]:
    return (
        (machine.name, file)
        for machine in facts.machines
        for file in machine.files.get(purpose, ())
        if file.path.endswith(endings)
    )


def mode(purpose: str, most: int, *endings: str, kubeadm: str = "", judgement: str = "") -> Look:
    """Build a check that no mode exceeds `most`. The excuses cover files that others can read, but not change."""

    def look(facts: Facts) -> Iterator[Shortfall | None]:
        excuse = f"this is kubeadm's default: {kubeadm}" if kubeadm and facts.style == "kubeadm" else judgement
        for machine, file in _files(facts, purpose, endings or ("",)):
            seen = f"{file.path} has mode {file.mode:o}"
            remedy = _chmod(file.path, most)
            yield (
                Shortfall(machine, seen, remedy, "" if file.mode & ~_READABLE else excuse)
                if file.mode & ~most
                else None
            )

    return look


def _chmod(path: str, wanted: int) -> str:
    """Return the command that fixes a file's mode. /usr may be read-only, so a unit is overridden in /etc."""
    if path.startswith("/usr/lib/systemd/"):
        copy = shell_quoting.quote(path.replace("/usr/lib", "/etc", 1))
        return f"install -D -m {wanted:o} {shell_quoting.quote(path)} {copy}; systemctl daemon-reload"
    return shell_quoting.command("chmod", f"{wanted:o}", path)


def owner(purpose: str) -> Look:
    """Build a check that root owns the files, or a component's user on a control plane that does not run as root."""

    def look(facts: Facts) -> Iterator[Shortfall | None]:
        users = {}
        for each in facts.machines:
            users[each.name] = {process.user for process in each.processes.values()} - {"root"}
        for machine, file in _files(facts, purpose):
            is_right = (file.owner, file.group) == ("root", "root") or file.owner in users[machine]
            yield None if is_right else _owned(machine, file, shell_quoting.command("chown root:root", file.path))

    return look


def etcd_owns_its_data(facts: Facts) -> Iterator[Shortfall | None]:
    for machine, process in facts.running(ETCD):
        for folder in machine.files.get("etcd data", ()):
            path = shell_quoting.quote(folder.path)
            if folder.owner != process.user:
                yield _owned(machine.name, folder, shell_quoting.command("chown -R", f"{process.user}:", folder.path))
            elif process.user == "root":
                remedy = f"run etcd as a dedicated user, and make that user the owner of {path} and its keys"
                yield _owned(machine.name, folder, remedy, "etcd runs as root, as kubeadm and the hard way set it up")
            else:
                yield None


def _owned(machine: str, file: File, remedy: str, excuse: str = "") -> Shortfall:
    return Shortfall(machine, f"{file.path} belongs to {file.owner}:{file.group}", remedy, excuse)
