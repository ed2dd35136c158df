"""Pure: what an exercise is, and how it is read from its YAML document. docs/teaching.md describes the format."""

import difflib
import re
import shlex
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from kubette.machines.spec import ETCD_MACHINE
from kubette.tools.lab import variants

STYLES = ("kubeadm", "systemd")
_SCRIPTS = ("setup", "solve", "reset")
# The five domains of the CKA curriculum, each in one word.
TOPICS = ("architecture", "networking", "storage", "troubleshooting", "workloads")
OTHER_TOPIC = "other"
DIFFICULTIES = ("easy", "medium", "hard")
_REQUIRED_KEYS = {"title", "task", "check"}
_TEXTS = ("title", "task", "topic", "difficulty", "doctor")
_LISTS = ("styles", "needs", "creates", "rows")
_SWITCHES = ("alone", "stacked", "exam")
_KEYS = {*_TEXTS, *_LISTS, *_SWITCHES, *_SCRIPTS, "hints", "check", "requires", "explanation", variants.KEY}
_EXPLANATION_HEADINGS = {
    "approach": "How to find it",
    "reason": "Why it works",
    "mistake": "The usual mistake",
    "manual": "Read more",
}
_CHECK_KEYS = ("run", "missing", "at", "verbose")
_CREATED = re.compile(r"([a-z0-9-]+:)?/.+|[a-z][a-z0-9.-]*/[^/\s]+")
# Files of earlier releases have `rows` instead of a topic. The letter of the first row stands for the subject.
_SUBJECTS = {
    "A": "apiserver",
    "B": "backup",
    "C": "controllers",
    "E": "etcd",
    "K": "kubelet",
    "N": "nodes",
    "O": "maintenance",
    "P": "network",
    "R": "releases",
    "S": "scheduler",
    "U": "upgrade",
}
FIRST = ""  # the first control plane, whatever it is called
_MARK = "kubette-lab-check"
_SAID = "kubette-lab-said"
_SAID_LINES_MAX = 20
_SAID_BYTES_MAX = 4000
_COLOUR = re.compile(r"\x1b\[[0-9;]*m")


@dataclass(frozen=True, slots=True)
class Check:
    """One thing that must be true in the end."""

    run: str
    missing: str
    at: str = FIRST
    verbose: bool = False  # If it fails, the learner also sees the end of its output.


REBOOT = "reboot"


@dataclass(frozen=True, slots=True)
class Step:
    """Lines typed into one shell of one machine, or REBOOT."""

    at: str
    shell: str


@dataclass(frozen=True, slots=True)
class Exercise:
    name: str
    title: str
    topic: str
    task: str
    hints: tuple[str, ...]
    checks: tuple[Check, ...]
    scripts: Mapping[tuple[str, str], tuple[Step, ...]]  # (setup|solve|reset, style) → steps
    styles: tuple[str, ...] = STYLES
    needs: tuple[str, ...] = ()
    alone: bool = False
    stacked: bool = False
    doctor: str = ""
    requires: tuple[Check, ...] = ()
    difficulty: str = "medium"
    creates: tuple[str, ...] = ()
    explanation: str = ""
    suits_exam: bool = True

    def steps(self, which: str, style: str) -> tuple[Step, ...]:
        return self.scripts[which, style]

    def preconditions(self) -> tuple[Check, ...]:
        """Return what must hold before the setup. Nothing of the learner's may have a name that the exercise uses."""
        return (*self.requires, *map(_absence, self.creates))

    def refusal(self, style: str, machines: Sequence[str], control_planes: int) -> str:
        """Return why this exercise is not for that cluster; empty when it is."""
        if style not in self.styles:
            return f"it is about clusters of style {' or '.join(self.styles)}, and this one is {style}"
        if lacking := [name for name in self.needs if name not in machines]:
            return f"it needs {', '.join(lacking)}, and the cluster has {', '.join(machines)}"
        if self.alone and control_planes != 1:
            return f"it needs a cluster with one control plane, and this one has {control_planes}"
        if self.stacked and ETCD_MACHINE in machines:
            return f"it needs etcd on the control plane, and this cluster has it on {ETCD_MACHINE}"
        return ""


def _absence(thing: str) -> Check:
    advice = "rename or remove it, or practise in a new cluster from kubette up --name practice"
    missing = f"it needs the name {thing}, which is in use; {advice}"
    before, _, rest = thing.partition("/")
    if before and not before.endswith(":"):
        return Check(f"! kubectl --request-timeout=20s get {shlex.quote(thing)}", missing)
    return Check(f"! ls -d {shlex.quote('/' + rest)}", missing, before.removesuffix(":"))


def topic_of_rows(rows: Sequence[str]) -> str:
    return _SUBJECTS.get(rows[0][:1], OTHER_TOPIC) if rows else OTHER_TOPIC


def parse(name: str, document: object) -> Exercise:
    """Build an exercise from its YAML document. Raises ValueError with the first thing that is wrong.

    If the document has variants, every choice is checked, and the course's variant is returned.
    """
    if not isinstance(document, dict):
        raise ValueError(f"{name}: not a mapping")
    _check_keys(name, document, _KEYS)
    if variants.KEY in document:
        variants.check(name, document[variants.KEY])
    seeds = variants.covering_seeds(document)
    parsed = [_parse_variant(name, variants.resolve(name, document, seed)) for seed in seeds]
    return parsed[0]


def _parse_variant(name: str, document: Mapping[str, Any]) -> Exercise:
    if lacking := sorted(key for key in _REQUIRED_KEYS if document.get(key) is None):
        raise ValueError(f"{name}: {lacking[0]} is missing")
    _check_types(name, document)
    _check_values(name, document)
    styles = tuple(document.get("styles") or STYLES)
    scripts = {}
    for which in _SCRIPTS:
        for style in styles:
            scripts[which, style] = _steps(name, which, document.get(which, []), style)
    rows = tuple(document.get("rows") or ())
    return Exercise(
        name=name,
        title=str(document["title"]).strip(),
        topic=document.get("topic") or topic_of_rows(rows),
        task=_trimmed(document["task"]),
        hints=tuple(str(hint).strip() for hint in document.get("hints", ())),
        checks=_checks(name, document["check"]),
        scripts=scripts,
        styles=styles,
        needs=tuple(document.get("needs") or ()),
        alone=bool(document.get("alone")),
        stacked=bool(document.get("stacked")),
        doctor=str(document.get("doctor") or ""),
        requires=_checks(name, document.get("requires") or []),
        difficulty=document.get("difficulty", "medium"),
        creates=tuple(document.get("creates") or ()),
        explanation=_explanation(name, document.get("explanation") or ""),
        suits_exam=bool(document.get("exam", True)),
    )


def _trimmed(text: object) -> str:
    """Remove the blank lines around a text. Its first line keeps its indentation, which marks a command."""
    return re.sub(r"\A\s*\n", "", str(text)).rstrip()


def _explanation(name: str, given: object) -> str:
    shape = f"{name}: explanation must be a text, or a mapping of texts"
    if isinstance(given, list):
        raise ValueError(shape)
    if not isinstance(given, dict):
        return _trimmed(given)
    _check_keys(f"{name}: explanation", given, _EXPLANATION_HEADINGS)
    if not all(isinstance(part, str) for part in given.values()):
        raise ValueError(shape)
    parts = [f"{heading}: {given[key].strip()}" for key, heading in _EXPLANATION_HEADINGS.items() if key in given]
    return "\n\n".join(parts)


def _check_keys(name: str, given: Iterable[object], known: Iterable[str]) -> None:
    names = sorted(known)
    for key in map(str, given):
        if key not in names:
            near = difflib.get_close_matches(key, names, 1)
            advice = f"did you mean {near[0]}?" if near else f"the keys are {', '.join(names)}"
            raise ValueError(f"{name}: unknown key {key}; {advice}")


def _check_types(name: str, document: Mapping[str, Any]) -> None:
    for key, value in document.items():
        if value is None:
            continue
        if key in _TEXTS and isinstance(value, list | dict):
            raise ValueError(f"{name}: {key} must be a text")
        if key in _SWITCHES and value not in (True, False):
            raise ValueError(f"{name}: {key} must be true or false")
        if key in (*_LISTS, "hints") and not isinstance(value, list | tuple):
            raise ValueError(f"{name}: {key} must be a list")
        if key in _LISTS and not all(isinstance(each, str) for each in value):
            raise ValueError(f"{name}: {key} must be a list of texts")


def _check_values(name: str, document: Mapping[str, Any]) -> None:
    for key in ("check", "hints"):
        if key in document and not document[key]:
            raise ValueError(f"{name}: no {key}")
    _check_choice(name, "topic", document.get("topic", OTHER_TOPIC), (*TOPICS, OTHER_TOPIC))
    _check_choice(name, "difficulty", document.get("difficulty", "medium"), DIFFICULTIES)
    for style in document.get("styles") or ():
        _check_choice(name, "style", style, STYLES)
    for thing in document.get("creates") or ():
        if not _CREATED.fullmatch(thing):
            raise ValueError(f"{name}: creates has {thing}, which is not KIND/NAME, /PATH or MACHINE:/PATH")


def _check_choice(name: str, noun: str, value: object, choices: Sequence[str]) -> None:
    if value not in choices:
        raise ValueError(f"{name}: there is no {noun} {value}; choose from {', '.join(choices)}")


def _checks(name: str, given: object) -> tuple[Check, ...]:
    shape = f"{name}: a check is a mapping of run, missing and perhaps at"
    if not isinstance(given, list) or not all(isinstance(one, dict) for one in given):
        raise ValueError(shape)
    checks = []
    for one in given:
        _check_keys(shape, one, _CHECK_KEYS)
        if not {"run", "missing"} <= one.keys():
            raise ValueError(shape)
        at = str(one.get("at", FIRST))
        checks.append(Check(str(one["run"]).strip(), str(one["missing"]).strip(), at, bool(one.get("verbose"))))
    return tuple(checks)


def _steps(name: str, which: str, value: object, style: str) -> tuple[Step, ...]:
    if isinstance(value, dict) and set(value) & set(STYLES):
        _check_keys(f"{name}: {which}", value, STYLES)
    given = value.get(style) if isinstance(value, dict) and set(value) <= set(STYLES) else value
    steps = []
    for one in given if isinstance(given, list) else [given]:
        pairs = one.items() if isinstance(one, dict) else [(FIRST, one)]
        for at, shell in pairs:
            if not isinstance(shell, str) or not shell.strip():
                raise ValueError(f"{name}: {which} says nothing for style {style}")
            steps.append(Step(at, shell.strip()))
    return tuple(steps)


def checking(checks: Sequence[Check]) -> dict[str, str]:
    """Return one script for each machine that runs all its checks. `missing` parses their output."""
    scripts: dict[str, list[str]] = {}
    for index, check in enumerate(checks):
        scripts.setdefault(check.at, []).append(_script_of(check, index))
    return {at: "\n".join(lines) for at, lines in scripts.items()}


def _script_of(check: Check, index: int) -> str:
    if not check.verbose:
        return f"( {check.run}\n) >/dev/null 2>&1; echo {_MARK} {index} $?"
    # A pipe would stay open for as long as anything runs that the check has started in the background.
    return (
        f'said=$(mktemp -p /run); ( {check.run}\n) >>"$said" 2>&1; echo {_MARK} {index} $?\n'
        f'tail -c {_SAID_BYTES_MAX} "$said" | tail -n {_SAID_LINES_MAX} | sed "s/^/{_SAID} {index} /"; echo; rm "$said"'
    )


def _message(check: Check, index: int, output: str) -> str:
    said = re.findall(rf"^{_SAID} {index} (.*\S)", _COLOUR.sub("", output), re.MULTILINE)
    return "\n    ".join([check.missing, *said])


def missing(checks: Sequence[Check], output: str) -> list[str]:
    """Return what is still to be done; a check that was not reached counts as not done."""
    passed = set()
    for line in output.splitlines():
        words = line.split()
        if len(words) == 3 and words[0] == _MARK and words[2] == "0":
            passed.add(int(words[1]))
    return [_message(check, index, output) for index, check in enumerate(checks) if index not in passed]


def unknown(name: str, known: Iterable[str]) -> str:
    """Return the error message for an unknown name, with similar names."""
    names = sorted(known)
    near = difflib.get_close_matches(name, names, 3, 0.5) or [other for other in names if name and name in other][:3]
    did = f"; did you mean {' or '.join(near)}?" if near else "; kubette lab list shows them all"
    return f'exercise "{name}" not found{did}'
