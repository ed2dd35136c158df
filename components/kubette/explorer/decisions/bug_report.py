"""Pure: a finding as Markdown for a bug report. Its reader needs only kubectl to follow the steps."""

import base64
import collections
import json
import re
from collections.abc import Sequence

from kubette.apimachinery import meta, request_info
from kubette.apimachinery.objects import Object
from kubette.explorer.decisions.recording import Request
from kubette.explorer.decisions.results import EVENTS, SIGNATURE, Report, Result
from kubette.stdx import go_yaml, shell_quoting
from kubette.stdx.printable import multiline
from kubette.tools.chaos.clients import calls

STEPS_MAX = 60
LINES_MAX = 20
REACTION_S = 10
_AFTER_FAULT = (
    "The same steps were also taken several times without the fault, and none of those runs had these differences. "
    "Crashes, failed requests and late events happen in every cluster, so they must not change the result."
)
_INSTALLATION = ("customresourcedefinitions", "mutatingwebhookconfigurations", "validatingwebhookconfigurations")
_FROM_SERVER = ("uid", "resourceVersion", "generation", "creationTimestamp", "managedFields", "selfLink")
_LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration"
_PATCH_TYPES = {"application/merge-patch+json": "merge", "application/json-patch+json": "json"}


def as_markdown(report: Report, finding: Result) -> str:
    run = finding.recording
    parts = [
        f'<!-- Written by "{SIGNATURE}". -->',
        "### What happened",
        _block([finding.story, *_limited([f"- {each}" for each in finding.differences]), report.when(finding)]),
        "### What was expected",
        finding.expectation or _AFTER_FAULT,
        "### Steps",
        "Install the operator with its CRDs and webhooks, and run these commands.",
        _block(_script(report, finding), "sh"),
        "This command repeats the whole trial:" if finding.expectation else "This command also injects the fault:",
        _block([report.replay_command(finding.trial)], "sh"),
    ]
    if finding.stack:
        parts += ["### The stack of the crash", _block(finding.stack)]
    if failures := _failures(finding.requests or (run.requests if run else ())):
        parts += ["### The operator's requests that failed", _block(failures)]
    if finding.complaints:
        parts += ["### What the operator said", _block(_limited(finding.complaints))]
    if events := finding.files.get(EVENTS):
        parts += ["### The warning events of pods and other objects", _block(_limited(events.splitlines()))]
    if finding.also_seen:
        parts += ["### Other changes that seem to show the same bug", _block(_limited(finding.also_seen))]
    if report.warnings:
        parts += ["### Warnings", _block(report.warnings)]
    return "\n\n".join(parts) + "\n"


def _block(lines: Sequence[str], language: str = "text") -> str:
    """Return a code block that no text inside it can end."""
    text = multiline("\n".join(filter(None, lines)))
    fence = "`" + max(["``", *re.findall("`+", text)], key=len)
    return f"{fence}{language}\n{text}\n{fence}"


def _limited(lines: Sequence[str]) -> list[str]:
    more = len(lines[LINES_MAX:])
    return [*lines[:LINES_MAX], f"and {more} more"] if more else list(lines)


def _failures(requests: Sequence[Request]) -> list[str]:
    counts = collections.Counter[str]()
    for request in requests:
        if request.is_refused:
            manner = " (dry run)" if request.is_dry_run else ""
            counts[f"{request}{manner}: {request.code} {request.message}"] += 1
    return _limited([f"{text} ({count} times)" if count > 1 else text for text, count in counts.items()])


def _preparations(prerequisites: Sequence[Object], steps: Sequence[Request]) -> list[str]:
    """Return the commands that create what the steps need, with the namespaces first."""
    namespaces = [each for each in prerequisites if each["kind"] == "Namespace"]
    others = [each for each in prerequisites if each["kind"] not in ("Namespace", "CustomResourceDefinition")]
    missing = {*map(meta.namespace, others), *(step.namespace for step in steps)}
    missing -= {"", "default", "kube-system", "kube-public", *map(meta.name, namespaces)}
    missing -= {step.name for step in steps if step.resource == "namespaces" and step.is_creation}
    namespaces += [{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}} for name in sorted(missing)]
    return [_with_manifest(["apply"], shareable(obj, obj["kind"] == "Secret")) for obj in (*namespaces, *others)]


def _script(report: Report, finding: Result) -> list[str]:
    run = finding.recording
    steps = finding.steps or (run.steps if run else ())
    lines = _preparations(report.prerequisites, steps)
    for number, step in enumerate(steps[:STEPS_MAX], 1):
        lines.append(" ".join(f"# Step {number}: {step}".split()))
        if step.raw and step.base not in _INSTALLATION:
            lines.append(_command(step))
            if finding.steps or (run and run.writes_in(number)):
                lines.append(f"sleep {REACTION_S}")
    if more := len(steps[STEPS_MAX:]):
        lines.append(f"# The scenario has {more} more steps.")
    return lines


def _command(step: Request) -> str:
    """Return the kubectl command that makes a recorded write."""
    method, target, encoded, content_type = step.raw
    info = request_info.resolve(method, target.partition("?")[0], {})
    flags = [f"--namespace={info.namespace}"] if info.namespace and info.resource != "namespaces" else []
    flags += [f"--subresource={info.subresource}"] if info.subresource else []
    resource = ".".join(filter(None, (info.resource, info.group)))
    if method == "DELETE" and info.name:
        return shell_quoting.command("kubectl delete", resource, info.name, flags=[*flags, "--wait=false"])
    if method == "DELETE":
        return shell_quoting.command("kubectl delete", flags=["--raw", target])
    body = decoded(base64.b64decode(encoded))
    is_secret = info.resource == "secrets"
    if body is None or (is_secret and not isinstance(body, dict)):
        return "# The body of this request is not shown."
    if isinstance(body, dict):
        body = shareable(body, is_secret)
    text = json.dumps(body, ensure_ascii=False)
    if "apply-patch" in content_type:
        return _with_manifest(["apply", "--server-side", "--force-conflicts", *flags], body)
    if method == "PATCH":
        kind = _PATCH_TYPES.get(content_type.partition(";")[0], "strategic")
        return shell_quoting.command(
            "kubectl patch", resource, info.name, flags=[*flags, f"--type={kind}", "--patch", text]
        )
    verb = "create" if method == "POST" else "replace"
    # The server can tell the kind from the path, and kubectl cannot.
    if isinstance(body, dict) and "kind" in body and not (method == "POST" and info.subresource):
        return _with_manifest([verb, *flags], body)
    return _with_input([verb, "--raw", target], f"{text}\n")


def decoded(body: bytes) -> object:
    """Return the content of a request's body, or None if it has none that can be read."""
    try:
        return calls.decoded(body) or next(iter(go_yaml.load_all(body)), None)
    except ValueError:
        return None


def shareable(obj: Object, is_secret: bool) -> Object:
    """Return an object without what belongs to one cluster, and without the values of a Secret."""
    shared = dict(obj)
    if obj.get("metadata"):
        metadata = {key: value for key, value in obj["metadata"].items() if key not in _FROM_SERVER}
        if annotations := meta.annotations(obj):
            kept = {key: value for key, value in annotations.items() if key != _LAST_APPLIED}
            metadata["annotations"] = _redacted(kept) if is_secret else kept
            if not kept:
                del metadata["annotations"]
        shared["metadata"] = metadata
    for part in ("data", "stringData"):
        if is_secret and obj.get(part):
            shared[part] = _redacted(obj[part]) if isinstance(obj[part], dict) else {}
    return shared


def _redacted(values: Object) -> Object:
    return {key: value and "REDACTED" for key, value in values.items()}  # That word is valid Base64 too.


def _with_manifest(words: Sequence[str], manifest: object) -> str:
    return _with_input(words, go_yaml.dump(manifest))


def _with_input(words: Sequence[str], text: str) -> str:
    # A line of the text that equals the delimiter would end it, and the shell would run the rest.
    lines = multiline(text).split("\n")
    delimiter = "END"
    while delimiter in lines:
        delimiter += "_"
    return f"kubectl {shell_quoting.join(words)} -f - <<'{delimiter}'\n{text}{delimiter}"
