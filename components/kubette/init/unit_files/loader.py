"""Loads units from fragments, drop-ins, aliases, masks, templates and `.wants` directories (systemd.unit(5)).

It searches /etc, /run and /usr/local/lib, in systemd's order of precedence. /usr/lib/systemd/system counts only on a
machine, where it holds our units (machines/disk/system_directories.py). Anywhere else it has the host's services.
"""

import os
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from kubette.component_base.node import unit_file
from kubette.component_base.node.unit_file import Remark
from kubette.init.priorities import ERR, NOTICE
from kubette.init.unit_files import builtin_units, fatal_settings, service_spec, socket_spec, timer_spec
from kubette.init.unit_files.service_spec import ServiceSpec, UnitSpec
from kubette.init.unit_files.timer_spec import TimerSpec
from kubette.stdx import boot_id, input_files, saved_text

# `systemctl set-property` writes to the first of these, or with --runtime to the second.
CONTROL_DIRECTORIES = ("/etc/systemd/system.control", "/run/systemd/system.control")
SEARCH_PATH = ("/etc/systemd/system", "/run/systemd/system", "/usr/local/lib/systemd/system")
VENDOR_DIRECTORY = "/usr/lib/systemd/system"
TRANSIENT_DIRECTORY = "/run/systemd/transient"
# `systemctl enable` and `mask` make their links here.
CONFIG_DIRECTORY, RUNTIME_DIRECTORY = SEARCH_PATH[:2]
UNIT_SUFFIXES = ("service", "target", "scope", "slice", "timer", "socket")
UNIT_FILE_BYTES_MAX = 1 << 20


def search_path() -> tuple[str, ...]:
    """Return the directories to read on this machine."""
    own = os.path.exists(boot_id.OF_MACHINE)
    return (*CONTROL_DIRECTORIES, TRANSIENT_DIRECTORY, *SEARCH_PATH, *([VENDOR_DIRECTORY] if own else []))


@dataclass(frozen=True, slots=True)
class LoadedUnit:
    """Holds the result of loading a name. `load_state` is loaded, not-found, masked, bad-setting or error."""

    name: str
    load_state: str
    unit: UnitSpec
    service: ServiceSpec | None = None
    timer: TimerSpec | None = None
    fragment_path: str = ""
    drop_in_paths: tuple[str, ...] = ()
    error: str = ""
    # The path and mtime of each file that was read. If they differ later, the unit has "changed on disk".
    stamps: tuple[tuple[str, int], ...] = ()
    socket: socket_spec.SocketSpec | None = None

    @property
    def is_transient(self) -> bool:
        return self.fragment_path.startswith(TRANSIENT_DIRECTORY)

    @property
    def refusal(self) -> tuple[str, str]:
        """Return the name and the text of the D-Bus error for a unit that has not been loaded."""
        if self.load_state == "not-found":
            return "NoSuchUnit", f"Unit {self.name} not found."
        if self.load_state == "masked":
            return "UnitMasked", f"Unit {self.name} is masked."
        if self.load_state == "bad-setting":
            return "BadUnitSetting", f"Unit {self.name} has a bad unit file setting."
        advice = "please adjust/correct and reload service manager"
        return "LoadFailed", f"Unit {self.name} failed to load properly, {advice}: {self.error}"

    def journal_lines(self) -> list[tuple[int, str]]:
        """Return what is wrong with the files, in the order of their lines and with priorities."""
        own = self.service or self.timer or self.socket
        texts = dict.fromkeys([*self.unit.warnings, *(own.warnings if own else ())])
        remarks = [text if isinstance(text, Remark) else Remark(text) for text in texts]
        ranks = {path: rank for rank, path in enumerate(self.drop_in_paths, 1)}
        remarks.sort(key=lambda remark: (ranks.get(remark.path, 0), remark.line))
        lines = [(remark.priority, str(remark)) for remark in remarks]
        if self.load_state == "bad-setting":
            lines.append((self.error.priority if isinstance(self.error, Remark) else ERR, str(self.error)))
        return lines


@dataclass(frozen=True, slots=True)
class Loader:
    """Reads units from a search path."""

    search_path: Sequence[str] = SEARCH_PATH

    def find_fragment(self, name: str) -> Path | None:
        """Return the file that defines a unit. An instance without a file of its own has its template's."""
        for candidate in filter(None, (name, unit_file.template_of(name))):
            for directory in self.search_path:
                path = Path(directory, candidate)
                if path.is_symlink() or path.is_file():
                    return path
        return None

    def resolve(self, name: str) -> str:
        """Return the unit's true name: an alias is a symbolic link to a file of another name.

        A name that leads into a ring of links stands for itself.
        """
        chain = [name]
        while (target := self._alias_target(chain[-1])) != chain[-1]:
            if target in chain:
                return name
            chain.append(target)
        return chain[-1]

    def aliases(self, name: str) -> list[str]:
        """Return a unit's other names."""
        links = [other for other, path in self.all_files().items() if other != name and path.is_symlink()]
        return [other for other in links if self.resolve(other) == name]

    def _alias_target(self, name: str) -> str:
        path = self.find_fragment(name)
        if path is None or not path.is_symlink():
            return name
        target = os.path.basename(os.readlink(path))
        if not unit_file.NAME_PATTERN.fullmatch(target):
            return name
        return target.replace("@.", f"@{unit_file.name_specifiers(name)['i']}.")

    def drop_ins(self, name: str) -> list[Path]:
        """Return the `.conf` files of every `name.d/`, sorted by name. A higher directory hides a lower one's file."""
        stem, _, suffix = name.rpartition(".")
        template = unit_file.template_of(name)
        dashes = [index for index, letter in enumerate(stem) if letter == "-" and 0 < index < len(stem) - 1]
        # foo-bar.service also gets the drop-ins of foo-.service.
        prefixes = [f"{stem[: index + 1]}.{suffix}.d" for index in reversed(dashes)]
        folders = [f"{name}.d", *([f"{template}.d"] if template else []), *prefixes, f"{suffix}.d"]
        chosen: dict[str, Path] = {}
        for folder in folders:
            for directory in self.search_path:
                for path in sorted(Path(directory, folder).glob("[!.]*.conf")):
                    chosen.setdefault(path.name, path)
        return [path for _, path in sorted(chosen.items()) if os.path.realpath(path) != "/dev/null"]

    def links(self, name: str, kind: str) -> list[str]:
        """Return the units linked in `name.wants/` or `name.requires/`."""
        found: dict[str, None] = {}
        for directory in self.search_path:
            try:
                entries = sorted(os.listdir(os.path.join(directory, f"{name}.{kind}")))
            except OSError:
                continue
            found.update(dict.fromkeys(entry for entry in entries if unit_file.NAME_PATTERN.fullmatch(entry)))
        return list(found)

    def load(self, name: str) -> LoadedUnit:
        """Read a unit. Problems are reported in `load_state` and `error`, and never raised."""
        nothing = UnitSpec(name, name)
        if not unit_file.NAME_PATTERN.fullmatch(name) or name.rpartition(".")[2] not in UNIT_SUFFIXES:
            return LoadedUnit(name, "not-found", nothing)
        fragment = self.find_fragment(name)
        builtin = builtin_units.text(name)
        if fragment is None and builtin is None:
            if name.endswith(".slice"):
                return LoadedUnit(
                    name, "loaded", UnitSpec(name, f"Slice {name.removesuffix('.slice').replace('-', '/')}")
                )
            return LoadedUnit(name, "not-found", nothing)
        if fragment is not None and (os.path.realpath(fragment) == "/dev/null" or _is_empty(fragment)):
            return LoadedUnit(name, "masked", nothing, fragment_path=str(fragment))
        if fragment is not None and (code := link_error(fragment)):
            warning = Remark.at("", 0, f"{name}: Failed to open {fragment}: {os.strerror(code)}", NOTICE)
            return LoadedUnit(name, "not-found", replace(nothing, warnings=(warning,)))
        return self._load_files(name, fragment, builtin or "")

    def _load_files(self, name: str, fragment: Path | None, builtin: str) -> LoadedUnit:
        values = specifiers(name)
        drop_ins = self.drop_ins(name)
        stamps = tuple((str(path), _stamp(path)) for path in (fragment, *drop_ins) if path)
        own = _parse(fragment) if fragment else unit_file.parse(builtin)
        parsed, is_fatal = fatal_settings.usable_part(own, values)
        for path in drop_ins:
            usable, _ = fatal_settings.usable_part(_parse(path), values)
            parsed.extend(usable)
        loaded = self._interpret(name, parsed, values, fragment, tuple(map(str, drop_ins)), stamps)
        if is_fatal:
            error = Remark.at("", 0, f"{name}: Unit configuration has fatal error, unit will not be started.", NOTICE)
            return replace(loaded, load_state="bad-setting", error=error)
        if own.syntax_error:
            return replace(loaded, load_state="error", error=own.syntax_error)
        return loaded

    def _interpret(
        self,
        name: str,
        parsed: unit_file.UnitFile,
        values: dict[str, str],
        fragment: Path | None,
        drop_ins: tuple[str, ...],
        stamps: tuple[tuple[str, int], ...],
    ) -> LoadedUnit:
        for index, entry in enumerate(parsed.assignments):
            # Specifiers in [Unit] are expanded everywhere; in [Service] each setting says whether it takes them.
            if entry.section in ("Unit", "Install"):
                parsed.assignments[index] = replace(entry, value=unit_file.expand_specifiers(entry.value, values))
        spec = service_spec.unit_spec(name, parsed)
        dependencies = dict(spec.dependencies)
        for kind, key in (("wants", "Wants"), ("requires", "Requires")):
            linked = self.links(name, kind)
            if linked:
                dependencies[key] = tuple(dict.fromkeys((*dependencies[key], *linked)))
                if name.endswith(".target"):
                    dependencies["After"] = tuple(dict.fromkeys((*dependencies["After"], *linked)))
        spec = replace(spec, dependencies=dependencies)
        path = str(fragment) if fragment else ""
        service = timer = socket = None
        try:
            if name.endswith(".service"):
                service = service_spec.read_unverified(parsed, values)
                service_spec.verify(service)
            elif name.endswith(".scope"):
                service = service_spec.read_scope(parsed, values)
            elif name.endswith(".timer"):
                timer = timer_spec.read(name, parsed, values)
            elif name.endswith(".socket"):
                socket = socket_spec.read(name, parsed, values)
                spec = replace(spec, dependencies={**dependencies, "Before": (*spec.of("Before"), socket.service)})
        except ValueError as error:
            spec = replace(spec, warnings=(*spec.warnings, *getattr(error, "warnings", ())))
            return LoadedUnit(name, "bad-setting", spec, service, None, path, drop_ins, f"{name}: {error}", stamps)
        return LoadedUnit(name, "loaded", spec, service, timer, path, drop_ins, stamps=stamps, socket=socket)

    def changed_on_disk(self, loaded: LoadedUnit) -> bool:
        """Return whether reading the unit again could give something else."""
        if any(_stamp(path) != stamp for path, stamp in loaded.stamps):
            return True
        if loaded.load_state == "not-found":
            return os.path.exists(self.find_fragment(loaded.name) or "")
        if not loaded.stamps:
            return False
        fragment = self.find_fragment(loaded.name)
        return (
            str(fragment or "") != loaded.fragment_path
            or tuple(str(path) for path in self.drop_ins(loaded.name)) != loaded.drop_in_paths
        )

    def all_files(self) -> dict[str, Path]:
        """Return all unit files and templates by name. The highest directory wins."""
        found: dict[str, Path] = {}
        for directory in self.search_path:
            try:
                entries = sorted(os.listdir(directory))
            except OSError:
                continue
            for entry in entries:
                path = Path(directory, entry)
                if unit_file.NAME_PATTERN.fullmatch(entry) and not path.is_dir():
                    found.setdefault(entry, path)
        return found


def _parse(path: Path) -> unit_file.UnitFile:
    """Read and parse one file. Invalid bytes are left to the parser, because they do no harm in a comment."""
    try:
        content = input_files.read(path, UNIT_FILE_BYTES_MAX)
    except FileNotFoundError:  # systemd skips a drop-in that is a dangling link.
        return unit_file.UnitFile()
    except OSError as error:
        cause = f"{error.strerror}: {path}"
        return unit_file.UnitFile(warnings=[f"Failed to read a file of the unit: {cause}"], syntax_error=cause)
    return unit_file.parse(saved_text.decode_leniently(content, "surrogateescape"), str(path))


def link_error(path: Path) -> int:
    """Return the errno of a link that leads to no file, or 0."""
    try:
        os.stat(path)
    except OSError as error:
        return error.errno or 0
    return 0


def _stamp(path: Path | str) -> int:
    try:
        return os.stat(path).st_mtime_ns
    except OSError:
        return 0


def _is_empty(path: Path) -> bool:
    try:
        return path.stat().st_size == 0
    except OSError:
        return False


def specifiers(name: str) -> dict[str, str]:
    """Return the specifiers of a system unit on this machine."""
    uname = os.uname()
    return unit_file.name_specifiers(name) | {
        "H": uname.nodename,
        "l": uname.nodename.partition(".")[0],
        "v": uname.release,
        "a": {"x86_64": "x86-64", "aarch64": "arm64"}.get(uname.machine, uname.machine),
        "m": read_id("/etc/machine-id"),
        "b": boot_id.read().replace("-", ""),
        "t": "/run",
        "S": "/var/lib",
        "C": "/var/cache",
        "L": "/var/log",
        "E": "/etc",
        "T": "/tmp",
        "V": "/var/tmp",
        "h": "/root",
        "s": "/bin/sh",
        "u": "root",
        "U": "0",
        "g": "root",
        "G": "0",
    }


def read_id(path: str) -> str:
    """Return the ID in a file of one line, or an empty string if there is none."""
    try:
        with open(path) as file:
            return file.readline().strip()
    except OSError:
        return ""
