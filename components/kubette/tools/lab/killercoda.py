"""Translates a scenario in Killercoda's format into documents of our own, one for each step.

The host only reads files, and only those inside the scenario's directory. Scripts and assets become part of the
documents, so they reach the machines in the same way as any setup.
"""

import base64
import json
import os
import posixpath
import re
import shlex
from pathlib import Path
from typing import Any, TypeVar

from kubette.stdx import input_files, saved_text
from kubette.tools.lab import backends
from kubette.tools.lab.exercise import FIRST

T = TypeVar("T")
INDEX = "index.json"
STRUCTURE = "structure.json"
NO_CHECK = "true"  # This is the check of a step without a script.
ASSETS = "assets"
_SCRIPT_WAIT_S = 180
_HOSTS = {"host01": FIRST, "host02": "node01"}
_JSON_TYPES: dict[type, str] = {dict: "an object", list: "an array", str: "a string"}
_DETAILS = re.compile(r"<details[^>]*>\s*(?:<summary[^>]*>(.*?)</summary>)?(.*?)(?:</details>|\Z)", re.DOTALL)
_SOLUTION = re.compile("solution|answer", re.IGNORECASE)
_MARKUP = re.compile(r"(?<=`)\{\{[^{}\n]*\}\}|<br\s*/?>")
_STORAGE_CLASS = """kubectl get storageclass local-path || kubectl create -f - <<EOF
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: local-path}
provisioner: rancher.io/local-path
volumeBindingMode: WaitForFirstConsumer
EOF"""


def read(directory: Path) -> list[dict[str, Any]]:
    """Return the documents. Raises OSError and ValueError."""
    index = _json(directory, INDEX)
    details = _field(index, "details", dict)
    intro = _field(details, "intro", dict)
    steps = _field(details, "steps", list) or [{}]
    image = backend(directory)
    is_playground = bool(image) and not details  # It offers machines, and has no task.
    if not intro and steps == [{}] and not is_playground:
        raise ValueError(f"{INDEX} has neither details.intro nor details.steps")
    title = _field(index, "title", str) or directory.name
    documents = [_step(directory, title, step) for step in steps]
    first = documents[0]
    first["task"] = f"{_page(directory, intro)[0]}\n\n{first['task']}"
    first["needs"] = ["node01"] if backends.node_count(image) > 1 else []
    storage = [_STORAGE_CLASS] if image.startswith("kubernetes") else []
    assets = _assets(directory, _field(details, "assets", dict))
    first["setup"] = [*storage, *assets, *_scripts(directory, intro), *first["setup"]]
    first["exam"] = len(steps) == 1 and bool(steps[0].get("verify"))
    return documents


def backend(directory: Path) -> str:
    """Return the name of the machines that a scenario asks for. Raises OSError and ValueError."""
    return _field(_field(_json(directory, INDEX), "backend", dict), "imageid", str)


def items(directory: Path) -> list[str]:
    """Return the paths of the scenarios and courses in a course, in their order. Raises OSError and ValueError."""
    listed = _field(_json(directory, STRUCTURE), "items", list, STRUCTURE)
    paths = [_field(item, "path", str, STRUCTURE) for item in listed]
    if not paths or not all(paths):
        raise ValueError(f"{STRUCTURE} must have items, each with a path")
    return paths


def _json(directory: Path, name: str) -> object:
    try:
        return json.loads(_text(directory, name))
    except (json.JSONDecodeError, RecursionError) as error:
        raise ValueError(f"{name}: {error}") from None


def _field(owner: object, key: str, kind: type[T], file: str = INDEX) -> T:
    """Return a field of a JSON file. One that is missing is empty."""
    if not isinstance(owner, dict):
        raise ValueError(f"{file}: expected an object with the key {key}")
    value = owner.get(key) or kind()
    if not isinstance(value, kind):
        raise ValueError(f"{file}: {key} must be {_JSON_TYPES[kind]}")
    return value


def _step(directory: Path, title: str, step: object) -> dict[str, Any]:
    task, hints, solution = _page(directory, step)
    verify = _field(step, "verify", str)
    command = _command(directory, verify) if verify else NO_CHECK
    document = {
        "title": title,
        "task": task,
        "explanation": solution,
        "setup": _scripts(directory, step),
        "check": [{"run": command, "missing": f"the scenario's {verify or 'check'} does not pass", "verbose": True}],
    }
    if hints:
        document["hints"] = hints
    return document


def _page(directory: Path, step: object) -> tuple[str, list[str], str]:
    """Return a step's text, and the hints and the solution that its author has folded away."""
    name = _field(step, "text", str)
    text = _MARKUP.sub("", _text(directory, name)) if name else ""
    hints = []
    solutions = []
    for summary, body in _DETAILS.findall(text):
        if _SOLUTION.search(summary):
            solutions.append(body.strip("\n"))
        else:
            hints.append(body.strip())
    return _DETAILS.sub("", text).strip("\n"), hints, "\n\n".join(solutions)


def _scripts(directory: Path, step: object) -> list[str]:
    """Return the setup that runs a step's scripts side by side, because one often waits for another.

    As on Killercoda, the scenario goes on after a script has failed, and a script may run for ever.
    """
    lines = []
    for key in ("background", "courseData", "foreground", "code"):  # Each second key is an older name.
        if name := _field(step, key, str):
            lines.append(f"start_script {shlex.quote(name)} {shlex.quote(_text(directory, name))}")
    return ["\n".join([*lines, f"await_scripts {_SCRIPT_WAIT_S}"])] if lines else []


def _command(directory: Path, name: str) -> str:
    return f"bash <(printf %s {shlex.quote(_text(directory, name))})"


def _assets(directory: Path, by_host: dict[str, Any]) -> list[dict[str, str]]:
    steps = []
    for host in by_host:
        if host not in _HOSTS:
            raise ValueError(f"{INDEX}: there are assets for {host}, but the hosts are {' and '.join(_HOSTS)}")
        for asset in _field(by_host, host, list):
            steps.append({_HOSTS[host]: _upload(directory, asset)})
    return steps


def _upload(directory: Path, asset: object) -> str:
    pattern = _field(asset, "file", str)
    if not pattern or pattern.startswith("/") or ".." in pattern.split("/"):
        raise ValueError(f'{INDEX}: the asset "{pattern}" is not inside {ASSETS}/')
    target = re.sub("^~", "/root", _field(asset, "target", str) or "~")
    mode = _field(asset, "chmod", str)
    lines = []
    for file in sorted((directory / ASSETS).glob(re.sub(r"\*\*$", "**/*", pattern))):
        if not file.is_file():
            continue
        path = posixpath.join(target, file.relative_to(directory / ASSETS))
        content = base64.b64encode(_content(directory, str(file))).decode()
        lines.append(f"mkdir -p {shlex.quote(posixpath.dirname(path))}")
        lines.append(f"base64 -d > {shlex.quote(path)} <<'END_'\n{content}\nEND_")
        if mode:
            lines.append(shlex.join(["chmod", "--", mode, path]))
    return "\n".join(lines) or shlex.join(["warn", f"the scenario has no asset {pattern}"])


def _text(directory: Path, name: str) -> str:
    return saved_text.decode_leniently(_content(directory, name))


def _content(directory: Path, name: str) -> bytes:
    path = Path(os.path.realpath(directory / name))
    if not path.is_relative_to(directory):
        raise ValueError(f"{name} is outside the scenario's directory")
    return input_files.read(path)
