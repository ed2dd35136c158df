"""Finds the settings with which a release's program would not start.

The components' checks return sentences, and some end at the first mistake. So the setting behind an error is found by
trial: it is the one without which the error goes. It is then left out, which brings the next error to light.
"""

import re
from collections.abc import Iterable, Iterator
from dataclasses import replace
from typing import NamedTuple

from kubette.api.releases import Release
from kubette.component_base import feature_gates
from kubette.program_options import refusals
from kubette.program_options.definitions import command_lines
from kubette.program_options.refusals import Start
from kubette.rehearsal.findings import Finding, Severity
from kubette.rehearsal.upgrade import wording
from kubette.rehearsal.upgrade.starts import Planned
from kubette.stdx import mappings

RULE = "refused-setting"
# Each entry of these flags is a setting of its own.
_LISTS = ("controllers", "feature-gates", "runtime-config", "disable-admission-plugins", "enable-admission-plugins")
_GATES = "featureGates"
_WORDS_OF_SUBJECT = 8


class Setting(NamedTuple):
    """A flag or a field of the document, or one entry of either."""

    is_flag: bool
    name: str
    entry: str = ""

    @property
    def path(self) -> str:
        return f"{self.name}/{self.entry}" if self.entry else self.name

    def __str__(self) -> str:
        name = f"--{self.name}" if self.is_flag else self.name
        return f"{self.entry} in {name}" if self.entry else name


def findings(planned: Planned, release: Release) -> Iterator[Finding]:
    start = planned.start
    stage = wording.line(release)
    program = f"etcd {start.release}" if start.program == "etcd" else f"{start.program} {stage}"
    for setting, error in _culprits(start):
        is_flag = setting.is_flag if setting else bool(planned.flags_place)
        place = planned.flags_place if is_flag else planned.document_place
        owner = planned.flags_owner if is_flag else planned.document_owner
        cause = f"{program} would not start: {wording.quoted(error)}"
        if setting:
            path = setting.path
            change = f"Remove or correct {setting} in {place}."
        else:
            path = "-".join(re.findall(r"\w+", wording.quoted(error))[:_WORDS_OF_SUBJECT])
            change = f"Correct {place}."
        subject = "/".join(filter(None, (start.program, owner, path)))
        yield Finding(Severity.FAILS, RULE, subject, cause, change, stage)


def of_maturing_features(planned: Planned, release: Release) -> Iterator[Finding]:
    """Yield the features that become beta while only alpha APIs are enabled.

    The API server may then wait for a beta API for ever. We serve neither, so we cannot tell which feature has one.
    """
    start = planned.start
    flags = command_lines.flags([start.program, *start.arguments])
    entries = ",".join(_flags(start).get("runtime-config", ())).split(",")
    enabled = [_key(entry) for entry in entries if not entry.endswith("=false")]
    groups = {key.partition("/")[0] for key in enabled if "alpha" in key}
    groups -= {key.partition("/")[0] for key in enabled if "beta" in key}
    if not groups or "api/all" in enabled or "api/beta" in enabled:
        return
    stage = wording.line(release)
    for entry in flags.get("feature-gates", "").split(","):
        gate = feature_gates.table().get(_key(entry))
        now = gate.at(release.minor) if gate and entry.endswith("=true") else None
        if now and (now.since, now.maturity, now.is_on) == (release.minor, feature_gates.BETA, False):
            cause = (
                f"The feature {_key(entry)} becomes beta in {stage}, but --runtime-config enables only an alpha API of "
                f"{wording.listed(sorted(groups))}. If its API moves too, the components may never become ready."
            )
            change = f"Read the release notes, and enable the beta API in {planned.flags_place} for that upgrade."
            yield Finding(
                Severity.UNDECIDED, "maturing-feature", f"{start.program}/{_key(entry)}", cause, change, stage
            )


def obsolete(later_starts: Iterable[Start]) -> set[str]:
    """Return the paths of the settings that any of these starts must do without."""
    return {setting.path for start in later_starts for setting, _ in _culprits(start) if setting}


def _culprits(start: Start) -> Iterator[tuple[Setting | None, str]]:
    """Yield each error with the setting that causes it, if it is a single one."""
    unexplained: set[str] = set()
    errors = refusals.of(start).problems
    while error := next((one for one in errors if one not in unexplained), ""):
        setting = _culprit(start, error, errors)
        yield setting, error
        if setting is None:
            unexplained.add(error)
        else:
            start = _without(start, setting)
            errors = refusals.of(start).problems


def _culprit(start: Start, error: str, errors: list[str]) -> Setting | None:
    """Return a setting without which the error goes. The best is one that it names, or that nothing else needs."""
    words = set(re.findall(r"[\w./-]+", error.replace("--", " ")))
    settings = list(_settings(start))
    named = [one for one in settings if (one.entry or one.name).lstrip("-") in words]
    found = None
    for setting in dict.fromkeys([*named, *settings]):
        remaining = refusals.of(_without(start, setting)).problems
        if error in remaining:
            continue
        if setting in named or set(remaining) <= set(errors):
            return setting
        found = found or setting
    return found


def _settings(start: Start) -> Iterator[Setting]:
    for name, values in _flags(start).items():
        entries = ",".join(values).split(",") if name in _LISTS else ()
        yield from (Setting(True, name, key) for entry in entries if (key := _key(entry)))
        yield Setting(True, name)
    gates = start.document.get(_GATES)
    if isinstance(gates, dict):
        yield from (Setting(False, _GATES, name) for name in gates)
    yield from (Setting(False, name) for name in start.document)


def _without(start: Start, setting: Setting) -> Start:
    if not setting.is_flag:
        document = mappings.without_keys(start.document, [setting.name])
        if setting.entry:
            document[_GATES] = mappings.without_keys(start.document[_GATES], [setting.entry])
        return replace(start, document=document)
    flags = _flags(start)
    entries = ",".join(flags.pop(setting.name)).split(",")
    kept = [entry for entry in entries if _key(entry) != setting.entry]
    if setting.entry and kept:
        flags[setting.name] = [",".join(kept)]
    return replace(start, arguments=[f"--{name}={value}" for name, values in flags.items() for value in values])


def _flags(start: Start) -> dict[str, list[str]]:
    return command_lines.all_values([start.program, *start.arguments])


def _key(entry: str) -> str:
    return entry.partition("=")[0].strip()
