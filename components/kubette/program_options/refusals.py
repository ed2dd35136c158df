"""Says why a component would not start, without starting it.

It calls the checks that the components make themselves, and goes on after an error, so that one run names them all.
Files are only looked at where a release has changed their rules. The scheduler's file is left out, and so are
most combinations of etcd's flags.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from kubette.component_base import feature_gates, logs
from kubette.component_base.cli import common_options, shared_checks
from kubette.component_base.cli.flags import FlagError, FlagSet, HelpRequested, VersionRequested
from kubette.component_base.configuration.config_shape import ShapeError
from kubette.component_base.installation import foreign_program
from kubette.component_base.run import StartupError
from kubette.component_base.upstream import known_flags, support
from kubette.program_options.definitions import command_lines
from kubette.program_options.etcd import checks as etcd_checks
from kubette.program_options.etcd import flag_table
from kubette.program_options.kube_apiserver import checks as apiserver_checks
from kubette.program_options.kube_apiserver import options as kube_apiserver
from kubette.program_options.kube_controller_manager import checks as controller_manager_checks
from kubette.program_options.kube_controller_manager import options as kube_controller_manager
from kubette.program_options.kube_controller_manager import signing_files
from kubette.program_options.kube_proxy import config as kube_proxy
from kubette.program_options.kube_proxy import field_types
from kubette.program_options.kube_scheduler import options as kube_scheduler
from kubette.program_options.kubelet import checks as kubelet_checks
from kubette.program_options.kubelet import config_fields, config_validation
from kubette.program_options.kubelet import options as kubelet
from kubette.stdx import mappings

_GATES = "feature-gates"
_FLAG_SETS = {
    "kube-apiserver": kube_apiserver.flag_set,
    "kube-controller-manager": kube_controller_manager.flag_set,
    "kube-proxy": kube_proxy.flag_set,
    "kube-scheduler": kube_scheduler.flag_set,
}


@dataclass(frozen=True, slots=True)
class Start:
    """What a program is started with. `release` is its own, and `document` is its configuration file.

    `read` returns a file by the path that the program has for it, or nothing. With `is_upstream`, the question is
    about upstream's program, which takes the settings that only kubette lacks.
    """

    program: str
    release: str
    arguments: Sequence[str]
    document: Mapping[str, Any] = field(default_factory=dict)
    read: Callable[[str], bytes] = lambda _: b""
    is_unit: bool = False
    has_cgroup_v1: bool = False
    is_upstream: bool = False

    @property
    def minor(self) -> int:
        return foreign_program.release_of(self.release)[1]


@dataclass(slots=True)
class Refusals:
    """The errors of one start. `accepted_settings.py` explains the tolerable ones."""

    problems: list[str] = field(default_factory=list)
    tolerable_problems: list[str] = field(default_factory=list)


def of(start: Start) -> Refusals:
    found = Refusals()
    options = _parsed(start, found)
    if start.program == "etcd":
        found.tolerable_problems += etcd_checks.tolerable_problems(options)
    else:
        found.tolerable_problems += shared_checks.tolerable_problems(options, start.release)
        found.problems += filter(None, [logs.format_problem(options.logging_format)])
    if start.program in ("kube-controller-manager", "kube-scheduler"):
        found.problems += filter(None, [options.lock_problem()])
    try:
        match start.program:
            case "kube-apiserver":
                _check_api_server(start, options, found)
            case "kube-controller-manager":
                _check_controller_manager(start, options, found)
            case "kubelet":
                _check_kubelet(start, options, found)
            case "kube-proxy":
                _check_proxy(start, options, found)
    except (StartupError, ShapeError) as error:
        found.problems.append(str(error))
    if start.is_upstream:
        problems = [*found.problems, *found.tolerable_problems]
        return Refusals([problem for problem in problems if not support.is_refusal(problem)])
    return found


def _parsed(start: Start, found: Refusals) -> Any:
    """Return the options without the flags and gates that are refused."""
    known = _flag_set(start)
    words = []
    gates: dict[str, bool] = {}
    for name, value in _flags(start):
        if name != _GATES or start.program == "etcd":
            words.append(f"--{name}={value}")
            continue
        try:  # The flag itself knows the gates of this process's release.
            gates |= feature_gates.parse(value)
        except ValueError as error:
            found.problems.append(str(error))
    options = known.parse(_accepted(known, words, found))
    if gates:
        errors = _gate_problems(start, gates)
        found.problems += errors.values()
        options.feature_gates = {name: value for name, value in gates.items() if name not in errors}
        options.changed.add(_GATES)
    return options


def _accepted(known: FlagSet, words: list[str], found: Refusals) -> list[str]:
    """Return the flags that can be parsed. Parsing costs as much for one as for many, so they are tried in halves."""
    try:
        known.parse(words)
    except (FlagError, ValueError) as error:
        problem = str(error)
    except (HelpRequested, VersionRequested):
        problem = f"{words[0].partition('=')[0]} ends the program"
    else:
        return words
    if len(words) <= 1:
        found.problems.append(problem)
        return []
    middle = len(words) // 2
    return _accepted(known, words[:middle], found) + _accepted(known, words[middle:], found)


def _gate_problems(start: Start, wanted: Mapping[str, object]) -> dict[str, str]:
    errors = feature_gates.problems(start.program, start.release, wanted)
    return {name: error for name, error in errors.items() if not (start.is_upstream and support.is_refusal(error))}


def _flags(start: Start) -> Iterator[tuple[str, str]]:
    for name, values in command_lines.all_values([start.program, *start.arguments]).items():
        yield from ((name, value) for value in values)


def _flag_set(start: Start) -> FlagSet:
    numbers = foreign_program.release_of(start.release)
    lacking = known_flags.lacking(start.program, numbers)
    if start.program == "etcd":
        return flag_table.flag_set(numbers, lacking)
    known = kubelet.flag_set((1, start.minor)) if start.program == "kubelet" else _FLAG_SETS[start.program]()
    common_options.know_upstream_flags(known, start.minor)
    known.withhold(lacking - known_flags.long_gone(start.program) if start.is_unit else lacking)
    return known


def _check_api_server(start: Start, options: kube_apiserver.Options, found: Refusals) -> None:
    found.problems += apiserver_checks.problems(options, start.minor)
    found.tolerable_problems += apiserver_checks.tolerable_problems(options, start.release, start.read, start.is_unit)


def _check_controller_manager(start: Start, options: kube_controller_manager.Options, found: Refusals) -> None:
    chosen = controller_manager_checks.validate(options, start.minor)
    if any(entry.name == signing_files.CONTROLLER for entry in chosen):
        for files in dict.fromkeys(signing_files.by_signer(options).values()):
            found.tolerable_problems += signing_files.tolerable_problems(files, start.read)


def _check_kubelet(start: Start, options: kubelet.Options, found: Refusals) -> None:
    decoded, _ = config_fields.decode(start.document, start.minor)
    document = kubelet_checks.with_flags(decoded, options, start.minor)
    wanted = document.get("featureGates") or {}
    gates = _upstream_kubelet_gates(start, wanted) if start.is_upstream else kubelet_checks.gates(wanted, start.release)
    found.problems += gates.problems
    found.problems += config_validation.problems(document, gates.features, start.minor)
    found.problems += kubelet_checks.late_problems(options, document)
    found.tolerable_problems += gates.tolerable_problems
    found.tolerable_problems += config_validation.tolerable_problems(document, start.release)
    if start.has_cgroup_v1:
        found.tolerable_problems += config_validation.of_cgroup_v1(document, start.minor)


def _upstream_kubelet_gates(start: Start, wanted: Mapping[str, bool]) -> kubelet_checks.Gates:
    errors = _gate_problems(start, wanted)
    usable = mappings.without_keys(wanted, errors)
    problems = [*errors.values(), *feature_gates.unmet_dependencies(start.release, usable)]
    return kubelet_checks.Gates(feature_gates.UpstreamGates(start.release, usable), problems, [])


def _check_proxy(start: Start, options: kube_proxy.Options, found: Refusals) -> None:
    document = dict(start.document)
    field_types.check(document)
    wanted = document.get("featureGates") or {}
    errors = _gate_problems(start, wanted)
    found.problems += errors.values()
    document["featureGates"] = mappings.without_keys(wanted, errors)
    if start.is_upstream:
        features = feature_gates.UpstreamGates(start.release, document["featureGates"] or options.feature_gates)
        kube_proxy.interpret_with(features, document, options, start.minor)
    else:
        kube_proxy.interpret(document, options, start.release)
    found.tolerable_problems += kube_proxy.tolerable_problems(document, options, start.release)
