"""Pure: interprets the settings of a `UnitFile`, and returns them as one frozen value.

Covers [Unit] for every kind of unit and [Service] for services (and for transient scopes, which are run as services). A
setting that systemd knows and init does not apply (`without_effect`) is named in `warnings`, so that nobody relies on a
sandbox that is not there.
"""

import re
import signal
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace

from kubette.component_base.node import unit_file
from kubette.component_base.node.unit_file import ExecCommand, UnitFileError
from kubette.init.priorities import NOTICE
from kubette.init.unit_files import sandbox_settings, without_effect
from kubette.init.unit_files.resource_settings import SETTINGS, Amount
from kubette.init.unit_files.sandbox_settings import Sandbox
from kubette.init.unit_files.settings_reader import NO_STATUS, ExitStatusSet, Reader

DEFAULT_TIMEOUT_START_S = 90.0
DEFAULT_TIMEOUT_STOP_S = 90.0
DEFAULT_RESTART_S = 0.1
DEFAULT_START_LIMIT_INTERVAL_S = 10.0
DEFAULT_START_LIMIT_BURST = 5

SERVICE_TYPES = ("simple", "exec", "forking", "notify", "oneshot", "idle")
RESTART_MODES = ("no", "on-success", "on-failure", "on-abnormal", "on-abort", "on-watchdog", "always")
KILL_MODES = ("control-group", "mixed", "process", "none")
EXEC_KEYS = ("ExecCondition", "ExecStartPre", "ExecStart", "ExecStartPost", "ExecReload", "ExecStop", "ExecStopPost")

DEPENDENCY_KEYS = (
    "Requires", "Requisite", "Wants", "BindsTo", "PartOf", "Upholds", "Conflicts", "Before", "After", "OnFailure",
    "OnSuccess", "PropagatesStopTo",
)  # fmt: skip
CONDITION_KEYS = (
    "PathExists", "PathExistsGlob", "PathIsDirectory", "PathIsSymbolicLink", "PathIsReadWrite", "DirectoryNotEmpty",
    "FileNotEmpty", "FileIsExecutable", "Environment", "Host", "User", "Virtualization", "Architecture",
    "KernelCommandLine", "Capability", "FirstBoot",
)  # fmt: skip
_UNIT_KEYS = {
    "AllowIsolate", "IgnoreOnIsolate", "Description", "Documentation", "DefaultDependencies", "RefuseManualStart",
    "RefuseManualStop", "StartLimitBurst", "StartLimitIntervalSec", "StartLimitInterval", "SourcePath",
    "RequiresMountsFor", *DEPENDENCY_KEYS, *(f"Condition{key}" for key in CONDITION_KEYS),
    *(f"Assert{key}" for key in CONDITION_KEYS),
}  # fmt: skip
_INSTALL_KEYS = {"WantedBy", "RequiredBy", "Alias", "Also", "DefaultInstance"}
_SERVICE_KEYS = {
    "Type",
    "RemainAfterExit",
    "GuessMainPID",
    "PIDFile",
    "NotifyAccess",
    "Restart",
    "RestartSec",
    "TimeoutStartSec",
    "TimeoutStopSec",
    "TimeoutSec",
    "RuntimeMaxSec",
    "SuccessExitStatus",
    "RestartPreventExitStatus",
    "RestartForceExitStatus",
    "StartLimitBurst",
    "StartLimitInterval",
    "WatchdogSec",
    "KillMode",
    "KillSignal",
    "FinalKillSignal",
    "SendSIGKILL",
    "SendSIGHUP",
    "Environment",
    "EnvironmentFile",
    "PassEnvironment",
    "UnsetEnvironment",
    "WorkingDirectory",
    "User",
    "Group",
    "SupplementaryGroups",
    "UMask",
    "Nice",
    "OOMScoreAdjust",
    "StandardInput",
    "StandardOutput",
    "StandardError",
    "SyslogIdentifier",
    "SyslogLevel",
    "RuntimeDirectory",
    "RuntimeDirectoryMode",
    "RuntimeDirectoryPreserve",
    "StateDirectory",
    "StateDirectoryMode",
    "LogsDirectory",
    "LogsDirectoryMode",
    "CacheDirectory",
    "CacheDirectoryMode",
    "ConfigurationDirectory",
    "ConfigurationDirectoryMode",
    "Slice",
    "IgnoreSIGPIPE",
    "CPUAffinity",
    # Delegation and accounting would not change what init does.
    "Delegate",
    "CPUAccounting",
    "MemoryAccounting",
    "TasksAccounting",
    "IOAccounting",
    "OOMPolicy",
    *EXEC_KEYS,
    *SETTINGS,
}
LIMIT_KEYS = {
    "LimitCPU": "RLIMIT_CPU", "LimitFSIZE": "RLIMIT_FSIZE", "LimitDATA": "RLIMIT_DATA", "LimitSTACK": "RLIMIT_STACK",
    "LimitCORE": "RLIMIT_CORE", "LimitNOFILE": "RLIMIT_NOFILE", "LimitAS": "RLIMIT_AS", "LimitNPROC": "RLIMIT_NPROC",
    "LimitMEMLOCK": "RLIMIT_MEMLOCK", "LimitMSGQUEUE": "RLIMIT_MSGQUEUE", "LimitNICE": "RLIMIT_NICE",
    "LimitRSS": "RLIMIT_RSS", "LimitRTPRIO": "RLIMIT_RTPRIO", "LimitRTTIME": "RLIMIT_RTTIME",
    "LimitSIGPENDING": "RLIMIT_SIGPENDING",
}  # fmt: skip


@dataclass(frozen=True, slots=True)
class Condition:
    """Holds a condition such as `ConditionPathExists=!/x`. `!` negates it, and `|` makes it an alternative."""

    kind: str
    argument: str
    negated: bool = False
    trigger: bool = False
    is_assert: bool = False

    def __str__(self) -> str:
        marks = ("|" if self.trigger else "") + ("!" if self.negated else "")
        return f"{'Assert' if self.is_assert else 'Condition'}{self.kind}={marks}{self.argument}"


@dataclass(frozen=True, slots=True)
class UnitSpec:
    """The settings of [Unit] and [Install], which every kind of unit has."""

    name: str
    description: str
    documentation: tuple[str, ...] = ()
    dependencies: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    conditions: tuple[Condition, ...] = ()
    wanted_by: tuple[str, ...] = ()
    required_by: tuple[str, ...] = ()
    aliases: tuple[str, ...] = ()
    also: tuple[str, ...] = ()
    default_instance: str = ""
    start_limit_burst: int = DEFAULT_START_LIMIT_BURST
    start_limit_interval_s: float = DEFAULT_START_LIMIT_INTERVAL_S
    refuse_manual_start: bool = False
    refuse_manual_stop: bool = False
    allow_isolate: bool = False
    ignore_on_isolate: bool = False
    warnings: tuple[str, ...] = ()

    @property
    def title(self) -> str:
        """Return how the journal names the unit."""
        return self.name if self.description == self.name else f"{self.name} - {self.description}"

    def of(self, key: str) -> tuple[str, ...]:
        """Return the units named by a dependency setting."""
        return self.dependencies.get(key, ())


@dataclass(frozen=True, slots=True)
class ServiceSpec:
    """The validated settings of [Service]."""

    type: str = "simple"
    commands: Mapping[str, tuple[ExecCommand, ...]] = field(default_factory=dict)
    remain_after_exit: bool = False
    pid_file: str = ""
    notify_access: str = "none"
    restart: str = "no"
    restart_s: float = DEFAULT_RESTART_S
    timeout_start_s: float = DEFAULT_TIMEOUT_START_S
    timeout_stop_s: float = DEFAULT_TIMEOUT_STOP_S
    runtime_max_s: float = unit_file.INFINITY
    watchdog_s: float = 0.0
    success_exit: ExitStatusSet = NO_STATUS
    restart_prevent_exit: ExitStatusSet = NO_STATUS
    restart_force_exit: ExitStatusSet = NO_STATUS
    kill_mode: str = "control-group"
    kill_signal: int = signal.SIGTERM
    final_kill_signal: int = signal.SIGKILL
    send_sigkill: bool = True
    send_sighup: bool = False
    environment: tuple[tuple[str, str], ...] = ()
    environment_files: tuple[str, ...] = ()
    pass_environment: tuple[str, ...] = ()
    unset_environment: tuple[str, ...] = ()
    working_directory: str = ""
    user: str = ""
    group: str = ""
    supplementary_groups: tuple[str, ...] = ()
    umask: int = 0o022
    nice: int = 0
    oom_score_adjust: int | None = None
    limits: Mapping[str, tuple[int, int]] = field(default_factory=dict)
    standard_input: str = "null"
    standard_output: str = "journal"
    standard_error: str = "inherit"
    syslog_identifier: str = ""
    syslog_level: int = 6
    directories: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    directory_modes: Mapping[str, int] = field(default_factory=dict)
    preserve_runtime_directory: str = "no"  # yes, no, or restart (kept until the service stops for good)
    slice: str = "system.slice"
    ignore_sigpipe: bool = True
    cpus: frozenset[int] = frozenset()  # An empty set means all CPUs.
    sandbox: Sandbox = sandbox_settings.NONE
    resources: Mapping[str, Amount] = field(default_factory=dict)
    warnings: tuple[str, ...] = ()
    wait_for_attach_s: float = 0.0


def unit_spec(name: str, unit: unit_file.UnitFile) -> UnitSpec:
    """Read [Unit] and [Install]. Never raises: a bad value keeps its default and becomes a warning, as with systemd."""
    reader = Reader(unit, "Unit")
    suffix = name.rpartition(".")[2]
    dependencies = _dependencies(reader)
    if reader.boolean("DefaultDependencies", True):
        _add_default_dependencies(name, suffix, dependencies)
    limit_section = (
        "Service"
        if unit.values("Service", "StartLimitBurst") or unit.values("Service", "StartLimitInterval")
        else "Unit"
    )
    limits = Reader(unit, limit_section)
    interval = limits.span("StartLimitIntervalSec", limits.span("StartLimitInterval", DEFAULT_START_LIMIT_INTERVAL_S))
    burst = limits.value(
        "StartLimitBurst", int, DEFAULT_START_LIMIT_BURST, "Failed to parse unsigned value, ignoring: {}"
    )
    install = Reader(unit, "Install")
    reader.note_unknown(_UNIT_KEYS, without_effect.UNIT)
    install.note_unknown(_INSTALL_KEYS)
    return UnitSpec(
        name=name,
        description=unit.value("Unit", "Description", name),
        documentation=tuple(reader.words("Documentation")),
        dependencies=dependencies,
        conditions=tuple(_conditions(unit)),
        wanted_by=tuple(install.words("WantedBy")),
        required_by=tuple(install.words("RequiredBy")),
        aliases=tuple(install.words("Alias")),
        also=tuple(install.words("Also")),
        default_instance=unit.value("Install", "DefaultInstance"),
        start_limit_burst=burst,
        start_limit_interval_s=interval,
        refuse_manual_start=reader.boolean("RefuseManualStart", False),
        refuse_manual_stop=reader.boolean("RefuseManualStop", False),
        allow_isolate=reader.boolean("AllowIsolate", False),
        ignore_on_isolate=reader.boolean("IgnoreOnIsolate", False),
        warnings=(
            *unit.warnings,
            *_unknown_sections(unit, suffix),
            *reader.warnings,
            *limits.warnings,
            *install.warnings,
        ),
    )


def _dependencies(reader: Reader) -> dict[str, tuple[str, ...]]:
    """Read the dependencies. Unlike other lists, they cannot be reset by an empty assignment."""
    found: dict[str, tuple[str, ...]] = dict.fromkeys(DEPENDENCY_KEYS, ())
    for entry in reader.unit.assignments:
        if entry.section != "Unit" or entry.key not in found:
            continue
        for name in entry.value.split():
            if not unit_file.NAME_PATTERN.fullmatch(name):
                reader.warn(entry, f"Failed to add dependency on {name}, ignoring: Invalid argument")
            elif name not in found[entry.key]:
                found[entry.key] += (name,)
    return found


def _unknown_sections(unit: unit_file.UnitFile, suffix: str) -> Iterator[str]:
    known = {"Unit", "Install", suffix.capitalize()}
    for path, line, name in unit.sections:
        if name not in known and not name.startswith("X-"):
            yield unit_file.Remark.at(path, line, f"Unknown section '{name}'. Ignoring.")


def _add_default_dependencies(name: str, suffix: str, dependencies: dict[str, tuple[str, ...]]) -> None:
    """Add the dependencies of DefaultDependencies=yes (systemd.service(5), systemd.target(5))."""

    def add(key: str, *names: str) -> None:
        dependencies[key] = tuple(dict.fromkeys((*dependencies[key], *names)))

    if suffix == "service":
        add("Requires", "sysinit.target")
        add("After", "sysinit.target", "basic.target")
        add("Conflicts", "shutdown.target")
        add("Before", "shutdown.target")
    elif suffix in ("timer", "socket"):
        add("Requires", "sysinit.target")
        add("After", "sysinit.target")
        add("Conflicts", "shutdown.target")
        add("Before", "shutdown.target")
    elif suffix == "target" and name != "shutdown.target":
        # A target is reached when what it wants is up.
        before = set(dependencies["Before"])
        add("After", *(other for key in ("Wants", "Requires") for other in dependencies[key] if other not in before))
        add("Conflicts", "shutdown.target")
        add("Before", "shutdown.target")


def _default_slice(specifiers: Mapping[str, str]) -> str:
    """Return system.slice, or the slice in it that the instances of a template share."""
    if not specifiers.get("i"):
        return "system.slice"
    template = specifiers["p"].replace("\\", r"\x5c").replace("-", r"\x2d")
    return f"system-{template}.slice"


def _conditions(unit: unit_file.UnitFile) -> list[Condition]:
    found: list[Condition] = []
    for entry in unit.assignments:
        match = re.fullmatch(r"(Condition|Assert)([A-Za-z]+)", entry.key)
        if entry.section != "Unit" or match is None or match[2] not in CONDITION_KEYS:
            continue
        if not entry.value:
            found.clear()  # an empty assignment resets all conditions, of every kind
            continue
        argument = entry.value
        trigger = argument.startswith("|")
        argument = argument.removeprefix("|").lstrip()
        negated = argument.startswith("!")
        found.append(Condition(match[2], argument.removeprefix("!").lstrip(), negated, trigger, match[1] == "Assert"))
    return found


def _type(reader: Reader, commands: Mapping[str, Sequence[object]]) -> str:
    """Return the service's Type=."""
    default_type = "simple" if commands["ExecStart"] else "oneshot"
    kind = reader.choice("Type", (*SERVICE_TYPES, "dbus"), default_type, "service type")
    if kind == "dbus":
        reader.warnings.append(
            "Type=dbus: there is no message bus on this machine, the service counts as started when it runs."
        )
        kind = "simple"
    return kind


def verify(spec: ServiceSpec) -> None:
    """Raise UnitFileError if the settings do not fit together."""
    starts = spec.commands["ExecStart"]
    is_oneshot = spec.type == "oneshot"
    if not starts and not spec.commands["ExecStop"]:
        flaw = "no ExecStart=, ExecStop=, or SuccessAction="
    elif not starts and not is_oneshot:
        flaw = "no ExecStart= setting, which is only allowed for Type=oneshot services"
    elif not starts and not spec.remain_after_exit:
        flaw = "no ExecStart= and no SuccessAction= settings and does not have RemainAfterExit=yes set"
    elif len(starts) > 1 and not is_oneshot:
        flaw = "more than one ExecStart= setting, which is only allowed for Type=oneshot services"
    elif is_oneshot and spec.restart in ("always", "on-success"):
        flaw = "Restart= set to either always or on-success, which isn't allowed for Type=oneshot services"
    else:
        return
    raise UnitFileError(f"Service has {flaw}. Refusing.")


def _output(reader: Reader, specifiers: Mapping[str, str], key: str, default: str) -> str:
    return reader.value(key, _stream(_OUTPUTS, specifiers), default, "Failed to parse output specifier, ignoring: {}")


def service_spec(unit: unit_file.UnitFile, specifiers: Mapping[str, str]) -> ServiceSpec:
    """Read [Service]. Raises UnitFileError when the unit cannot be run at all, for example without ExecStart=."""
    spec = read_unverified(unit, specifiers)
    verify(spec)
    return spec


def read_scope(unit: unit_file.UnitFile, specifiers: Mapping[str, str]) -> ServiceSpec:
    """Read [Scope]. A scope runs as a forking service without commands, which ends with its last process."""
    entries = [replace(entry, section="Service") for entry in unit.assignments if entry.section == "Scope"]
    return replace(read_unverified(unit_file.UnitFile(entries), specifiers), type="forking")


def is_of_unit_section(key: str) -> bool:
    return key in _UNIT_KEYS or key in without_effect.UNIT


def read_unverified(unit: unit_file.UnitFile, specifiers: Mapping[str, str]) -> ServiceSpec:
    """Read [Service] even if `verify` will refuse it, because a warning often explains the refusal."""

    def expanded(key: str) -> str:
        return unit_file.expand_specifiers(unit.value("Service", key), specifiers)

    def timeout_s(key: str, default_s: float, what: str) -> float:
        return _unlimited(reader.span(key, both if both >= 0 else default_s, f"Failed to parse {what}, ignoring: {{}}"))

    reader = Reader(unit, "Service")
    commands = {key: _commands(reader, key, specifiers) for key in EXEC_KEYS}
    pid_file = expanded("PIDFile")
    kind = _type(reader, commands)
    remain = reader.boolean("RemainAfterExit", False)
    restart = reader.choice("Restart", RESTART_MODES, "no", "service restart specifier")
    both = reader.span("TimeoutSec", -1.0, "Failed to parse TimeoutSec= parameter, ignoring: {}")
    start_default = unit_file.INFINITY if kind == "oneshot" else DEFAULT_TIMEOUT_START_S
    directories, modes = _directories(reader, specifiers)
    reader.note_unknown(_SERVICE_KEYS | set(LIMIT_KEYS) | sandbox_settings.KEYS, without_effect.SERVICE)
    _note_outdated(reader)
    watchdog_s = reader.span("WatchdogSec", 0.0)
    access = reader.choice("NotifyAccess", ("none", "main", "exec", "all"), "none", "notify access specifier")
    stdin = reader.value(
        "StandardInput", _stream(_INPUTS, specifiers), "null", "Failed to parse input specifier, ignoring: {}"
    )
    return ServiceSpec(
        type=kind,
        commands=commands,
        remain_after_exit=remain,
        pid_file=pid_file if not pid_file or pid_file.startswith("/") else "/run/" + pid_file,
        notify_access="main" if access == "none" and (kind == "notify" or watchdog_s) else access,
        restart=restart,
        restart_s=reader.span("RestartSec", DEFAULT_RESTART_S),
        timeout_start_s=timeout_s("TimeoutStartSec", start_default, "TimeoutStartSec= parameter"),
        timeout_stop_s=timeout_s("TimeoutStopSec", DEFAULT_TIMEOUT_STOP_S, "time value"),
        runtime_max_s=_unlimited(reader.span("RuntimeMaxSec", unit_file.INFINITY)),
        watchdog_s=watchdog_s,
        success_exit=reader.exit_statuses("SuccessExitStatus"),
        restart_prevent_exit=reader.exit_statuses("RestartPreventExitStatus"),
        restart_force_exit=reader.exit_statuses("RestartForceExitStatus"),
        kill_mode=reader.choice("KillMode", KILL_MODES, "control-group", "kill mode specification"),
        kill_signal=reader.signal("KillSignal", signal.SIGTERM),
        final_kill_signal=reader.signal("FinalKillSignal", signal.SIGKILL),
        send_sigkill=reader.boolean("SendSIGKILL", True),
        send_sighup=reader.boolean("SendSIGHUP", False),
        environment=_environment(reader, specifiers),
        environment_files=tuple(_environment_files(reader, specifiers)),
        pass_environment=tuple(reader.words("PassEnvironment")),
        unset_environment=tuple(reader.words("UnsetEnvironment")),
        working_directory=expanded("WorkingDirectory"),
        user=expanded("User"),
        group=expanded("Group"),
        supplementary_groups=tuple(reader.words("SupplementaryGroups")),
        umask=reader.mode("UMask", 0o022),
        nice=reader.value(
            "Nice", _between(-20, 19), 0, "Failed to parse nice priority '{}', ignoring: Invalid argument"
        ),
        oom_score_adjust=reader.value(
            "OOMScoreAdjust",
            _between(-1000, 1000),
            None,
            "Failed to parse the OOM score adjust value '{}', ignoring: Invalid argument",
        ),
        limits=_limits(reader),
        standard_input=stdin,
        standard_output=_output(reader, specifiers, "StandardOutput", "socket" if stdin == "socket" else "journal"),
        standard_error=_output(reader, specifiers, "StandardError", "inherit"),
        wait_for_attach_s=reader.span("X-WaitForAttachSec", 0.0),
        syslog_identifier=expanded("SyslogIdentifier"),
        syslog_level=reader.value("SyslogLevel", _SYSLOG_LEVELS.index, 6, "Failed to parse log level, ignoring: {}"),
        directories=directories,
        directory_modes=modes,
        preserve_runtime_directory=reader.value(
            "RuntimeDirectoryPreserve", _preserve, "no", "Failed to parse runtime directory preserve mode, ignoring: {}"
        ),
        slice=unit.value("Service", "Slice", _default_slice(specifiers)),
        ignore_sigpipe=reader.boolean("IgnoreSIGPIPE", True),
        cpus=reader.value("CPUAffinity", _cpus, frozenset(), "Failed to parse CPU affinity '{}'"),
        resources=_resources(reader),
        sandbox=sandbox_settings.read(reader, specifiers),
        warnings=tuple(reader.warnings),
    )


def _note_outdated(reader: Reader) -> None:
    """Warn as systemd does of the settings that older guides still have."""
    for entry in (*reader.entries("StandardOutput"), *reader.entries("StandardError")):
        if entry.value in ("syslog", "syslog+console"):
            successor = entry.value.replace("syslog", "journal")
            text = (
                f"Standard output type {entry.value} is obsolete, automatically updating to {successor}. "
                "Please update your unit file, and consider removing the setting altogether."
            )
            reader.warn(entry, text, NOTICE)
    for entry in reader.entries("PIDFile"):
        if entry.value.startswith("/var/run/"):
            text = (
                f"PIDFile= references a path below legacy directory /var/run/, updating {entry.value} → "
                f"{entry.value.removeprefix('/var')}; please update the unit file accordingly."
            )
            reader.warn(entry, text, NOTICE)
    for entry in reader.entries("KillMode"):
        if entry.value == "none":
            text = (
                "Unit uses KillMode=none. This is unsafe, as it disables systemd's process lifecycle management for "
                "the service. Please update the service to use a safer KillMode=, such as 'mixed' or "
                "'control-group'. Support for KillMode=none is deprecated and will eventually be removed."
            )
            reader.warn(entry, text)


def _resources(reader: Reader) -> dict[str, Amount]:
    """Return the resource settings that set a limit."""
    read = {
        key: reader.value(key, one.parse, Amount(), f"Invalid {one.meaning} '{{}}', ignoring: Invalid argument")
        for key, one in SETTINGS.items()
    }
    return {key: amount for key, amount in read.items() if amount != Amount()}


_SYSLOG_LEVELS = ("emerg", "alert", "crit", "err", "warning", "notice", "info", "debug")
# The values that a stream may have. All logs and consoles map to the journal, as a machine has no others.
_INPUTS = {each: each for each in ("null", "pipe", "pty", "socket")}
_OUTPUTS = {each: each for each in ("null", "journal", "inherit", "socket")} | dict.fromkeys(
    ("syslog", "kmsg", "journal+console", "syslog+console", "kmsg+console", "tty"), "journal"
)


def _stream(words: Mapping[str, str], specifiers: Mapping[str, str]) -> Callable[[str], str]:
    def parse(text: str) -> str:
        kind, _, path = text.partition(":")
        if path and kind in ("file", "append", "truncate", "cri", "caller"):
            return unit_file.expand_specifiers(text, specifiers)
        if text not in words:
            raise ValueError(text)
        return words[text]

    return parse


def _between(low: int, high: int) -> Callable[[str], int]:
    def parse(text: str) -> int:
        if not low <= int(text) <= high:
            raise ValueError(text)
        return int(text)

    return parse


def _cpus(text: str) -> frozenset[int]:
    """Parse a list of CPUs, such as `0 2-3,5`."""
    found = set[int]()
    for part in text.replace(",", " ").split():
        first, _, last = part.partition("-")
        found.update(range(int(first), int(last or first) + 1))
    return frozenset(found)


def _preserve(text: str) -> str:
    return text if text == "restart" else "yes" if unit_file.parse_boolean(text) else "no"


def _environment(reader: Reader, specifiers: Mapping[str, str]) -> tuple[tuple[str, str], ...]:
    found = {}
    for entry in reader.entries("Environment"):
        try:
            for word in unit_file.scan_words(entry.value):
                name, separator, content = unit_file.expand_specifiers(word.text, specifiers).partition("=")
                if unit_file.has_unknown_specifier(word.text):
                    reader.warn(entry, f"Failed to resolve specifiers in {word.text}, ignoring: Invalid slot")
                elif separator and unit_file.VARIABLE_NAME.fullmatch(name):
                    found[name] = content
                else:
                    reader.warn(entry, f"Invalid environment assignment, ignoring: {word.text}")
        except UnitFileError:
            reader.warn(entry, f"Invalid syntax, ignoring: {entry.value}")
    return tuple(found.items())


def _environment_files(reader: Reader, specifiers: Mapping[str, str]) -> Iterator[str]:
    for entry in reader.entries("EnvironmentFile"):
        path = unit_file.expand_specifiers(entry.value, specifiers)
        if path.removeprefix("-").startswith("/"):
            yield path
        else:
            reader.warn(entry, f"EnvironmentFile= path is not absolute, ignoring: {path}")


def _unlimited(seconds: float) -> float:
    """Turn zero into infinity, because both disable a timeout."""
    return seconds or unit_file.INFINITY


def _commands(reader: Reader, key: str, specifiers: Mapping[str, str]) -> tuple[ExecCommand, ...]:
    found: list[ExecCommand] = []
    for entry in reader.entries(key):
        try:
            commands = unit_file.parse_exec(entry.value)
        except UnitFileError as error:
            reader.warn(entry, f'{error}, ignoring: "{entry.value}"')
            continue
        for word in unit_file.scan_words(entry.value):
            if word.has_unknown_escape and word.written != "\\;":
                reader.warn(entry, f'Ignoring unknown escape sequences: "{word.text}"')
        for command in commands:
            expanded = tuple(unit_file.expand_specifiers(word, specifiers) for word in command.argv)
            path = unit_file.expand_specifiers(command.path, specifiers)
            found.append(
                ExecCommand(expanded, path, command.ignore_failure, command.expand_environment, command.full_privileges)
            )
    return tuple(found)


def _directories(reader: Reader, specifiers: Mapping[str, str]) -> tuple[dict[str, tuple[str, ...]], dict[str, int]]:
    names = {}
    modes = {}
    for kind in ("RuntimeDirectory", "StateDirectory", "LogsDirectory", "CacheDirectory", "ConfigurationDirectory"):
        chosen = []
        for word in reader.words(kind):
            expanded = unit_file.expand_specifiers(word, specifiers)
            if expanded.startswith("/") or ".." in expanded.split("/"):
                reader.warnings.append(f"{kind}= path is not valid, ignoring assignment: {word}")
            else:
                chosen.append(expanded)
        if chosen:
            names[kind] = tuple(chosen)
            modes[kind] = reader.mode(kind + "Mode", 0o755)
    return names, modes


_SIZE_FACTORS = {"K": 1 << 10, "M": 1 << 20, "G": 1 << 30, "T": 1 << 40}


def _limits(reader: Reader) -> dict[str, tuple[int, int]]:
    """Turn `LimitNOFILE=1024:65536` into {"RLIMIT_NOFILE": (1024, 65536)}. -1 means infinity."""

    def parse(text: str) -> tuple[int, int]:
        soft, _, hard = text.partition(":")
        return _limit(soft), _limit(hard or soft)

    read = {
        name: reader.value(key, parse, None, "Failed to parse resource value, ignoring: {}")
        for key, name in LIMIT_KEYS.items()
    }
    return {name: value for name, value in read.items() if value is not None}


def _limit(text: str) -> int:
    body = text.strip()
    if body == "infinity":
        return -1
    if body[-1:] in _SIZE_FACTORS:
        return int(body[:-1]) * _SIZE_FACTORS[body[-1]]
    return int(body)
