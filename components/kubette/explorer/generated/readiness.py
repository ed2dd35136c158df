"""Pure: judges whether the operator has finished its work on a version, and what follows if it has not.

A state in which the operator is stuck is a poor reference. Yet many operators write all their objects before they get
stuck, as when their database is on hollow nodes. So the search goes on, and blames the operator only for what it has
been seen to handle in that state.
"""

import collections
import re
from collections.abc import Sequence
from typing import NamedTuple

from kubette.explorer.decisions.reference import Difference
from kubette.explorer.generated import health, signs, stops, values
from kubette.explorer.generated.checks import OPERATOR, Expectation
from kubette.explorer.generated.scenario import Version
from kubette.explorer.generated.stops import Stop
from kubette.stdx.printable import printable

REASONS_MAX = 4
REPEATS_OF_LASTING_ERROR = 3
_STREAMS = ("pods/exec", "pods/portforward", "pods/proxy", "pods/attach")
_CONNECTION = re.compile(r"(?i)\bdial|connect|unreachable|no route|no such host|timeout|timed out|\bexec\b")
# An operator that obeys such a field looks just like one that forgets to clean up. Only the name tells them apart.
_SUSPENDING = re.compile(r"(?i)paus|suspend|unmanaged|managementState|maintenance|dry.?run|reconcil")
_RETAINING = re.compile(
    r"(?i)(keep(?!.?alive)|retain|preserve|orphan)|(deletion|delete|reclaim|cleanup|retention|termination)(Policy|Prot)"
)
_REAL_PODS = (
    "If the operator connects to its pods, use real nodes and images, and add --cluster-network to --spawn. "
    'See "Operators that connect to their pods" in docs/explore.md'
)


class Trouble(NamedTuple):
    """Why the sample is not healthy. Trouble that `is_only_logged` may come from another controller of the program."""

    reasons: Sequence[str]
    remedy: str
    is_only_logged: bool = False

    def __str__(self) -> str:
        lines = [
            "The sample is not healthy, so the changes that the operator may be holding back are not compared.",
            *(f"  * {reason}" for reason in self.reasons),
            f"  {self.remedy}.",
        ]
        return printable(*lines)


def reports_success(stop: Stop, subject: str) -> bool:
    """Return whether the status says that all is well, and no failed write contradicts it."""
    verdicts = health.indicators(stop.fields(subject)).values()
    return True in verdicts and False not in verdicts and not _failing_writes(stop)


def trouble(stop: Stop, subject: str, early: Stop) -> Trouble | None:
    """Judge the sample's creation. The `early` stop is from the first quiet moment of the same step."""
    if reports_success(stop, subject):
        return None
    fields = stop.fields(subject)
    problems = health.problems(fields)
    reasons = [f"The operator's {stops.failure_text(each)}." for each in stops.lasting_failures(stop.requests)]
    if problems:
        reasons.append(f"The status has {' and '.join(f'{path}={fields[path]}' for path in problems)}.")
    is_only_logged = not reasons
    errors = _lasting_errors(stop, early)
    if reasons or errors:
        reasons += [f"The operator says: {signs.shortened(text)}" for text in list(dict.fromkeys(stop.said))[-2:]]
    reasons += [f"The operator keeps logging: {text}" for text in errors[-1:]]
    reasons += [f"{label} has pods that are not ready." for label in stop.unready_workloads()]
    return Trouble(reasons[:REASONS_MAX], _remedy(stop, reasons), is_only_logged) if reasons else None


def _failing_writes(stop: Stop) -> list[int]:
    """Return the status codes of the writes that the API keeps refusing."""
    failed = stops.lasting_failures(stop.requests)
    return [
        each.code for each in failed if each.verb in ("create", "update", "patch") and each.resource not in _STREAMS
    ]


def _lasting_errors(stop: Stop, early: Stop) -> list[str]:
    """Return the errors that the operator has logged after its last write, or else those that it has repeated."""
    errors = [signs.error_of(line) for line in stop.logged]
    late = errors[len(early.logged) :]
    if late and len(stop.recording.writes()) == len(early.recording.writes()):
        return late
    # An operator may look in vain for each of its objects before it creates them.
    for write in stop.recording.writes():
        if write.is_creation:
            errors = [each for each in errors if f'"{write.name}" not found' not in each]
    counts = collections.Counter(map(signs.general, errors))
    return [each for each in errors if counts[signs.general(each)] >= REPEATS_OF_LASTING_ERROR]


def _remedy(stop: Stop, reasons: Sequence[str]) -> str:
    if any(each.code == 403 for each in stops.lasting_failures(stop.requests)):
        return "Give the operator the permission that it lacks"
    if _failing_writes(stop):
        return "Set the fields that the API asks for in the sample, or pass --webhooks if a webhook fills them in"
    if stop.unready_workloads():
        return "Apply the sample, and ask `kubectl describe pods` what they lack. Hollow nodes need no images"
    if any(each.resource in _STREAMS for each in stop.requests) or _CONNECTION.search(" ".join(reasons)):
        return _REAL_PODS
    return f"Add what the operator asks for to the sample's file. {_REAL_PODS}"


def held_back(
    sample_trouble: Trouble, differences: Sequence[Difference], stop: Stop, subject: str
) -> Sequence[Difference]:
    """Return the differences that may only mean that the operator waits for the sample to become healthy."""
    about_state = [each for each in differences if each.subject != OPERATOR]
    if stop.step is None:  # A finalizer may need the database too.
        return [each for each in about_state if each.subject == subject]
    if any(map(_is_scaling, about_state)):
        return about_state
    if _failing_writes(stop) and stop.previous and not _failing_writes(stop.previous):
        return []  # It has tried.
    return [each for each in about_state if not _is_handled(sample_trouble, each, stop, subject)]


def _is_scaling(difference: Difference) -> bool:
    """Return whether a difference is about scaling, which careful operators do only while all members are healthy."""
    is_workload = stops.kind(difference.subject) in (*stops.WORKLOADS, "Pod")
    return is_workload and difference.path in ("", ".spec.replicas")


def _is_handled(sample_trouble: Trouble, difference: Difference, stop: Stop, subject: str) -> bool:
    """Return whether this run shows that the operator gets as far as the code that should repair a difference."""
    label = difference.subject
    if label == subject or stop.previous is None:
        return False
    if not difference.path:  # To clean up is often the last thing that a reconciliation does.
        return sample_trouble.is_only_logged and stop.has_effect_beyond(subject)
    is_workload = stops.kind(label) in (*stops.WORKLOADS, "Pod")
    if is_workload and difference.path.startswith(".spec.template."):
        # An operator may wait for the end of one rollout before it begins the next.
        if not _has_sent_update(stop, label):
            return False
    elif _has_sent_update(stop, label) and stops.kind(label) != "Pod":
        return True
    return any((label, difference.path) in each.touched for each in stop.history() if each.previous)


def _has_sent_update(stop: Stop, label: str) -> bool:
    """Return whether the operator has sent an update of this object, even one that changes nothing."""
    stem = stops.kind(label).lower().removesuffix("y")
    updates = (each for each in stop.requests if each.verb in ("update", "patch") and each.resource == each.base)
    return any(each.name == stops.name(label) and each.resource.startswith(stem) for each in updates)


def why_unusable(created: Expectation, sample: Expectation) -> str:
    """Return why the operator cannot use a version even when it is created directly, or nothing if it can.

    It then owes that version no particular state. Neither a warning nor fewer objects are enough by themselves.
    """
    stop = created.stops[-1]
    if stop.crash:
        return f"it {stop.crash}"
    if failed := sample.new_failures(stop):
        return f"its {stops.failure_text(failed[-1])}"
    complaint = sample.new_complaint(stop)
    if not created.is_healthy_as(sample):
        return complaint or "the status does not become as healthy as the sample's"
    if not sample.missing_in(created) or created.missing_in(sample):
        return ""
    for request in stop.requests:
        if request.code == 404 and request.verb == "get" and values.MADE_UP.fullmatch(request.name):
            return complaint or f'its request "{request}" finds nothing'
    if _has_switch(stop.step or (), _SUSPENDING):
        return "the field seems to suspend its work"
    return complaint


def is_left_unfinished(creation: Stop, usual: Expectation, subject: str) -> bool:
    """Return whether the operator has done less than usual for a new resource, and has not told its user why.

    It may then be stuck as a whole. An informer in Go, for example, lists nothing if it cannot decode one resource.
    """
    if creation.said or creation.failing or reports_success(creation, subject):
        return False
    has_written = any(each.has_written for each in creation.requests)
    return not (has_written and usual.has_all_objects(creation) and usual.is_matched_in_health(creation))


def asks_to_keep(version: Version) -> bool:
    """Return whether a version seems to ask that a deletion leaves something behind."""
    return _has_switch(version, _RETAINING) or _has_switch(version, _SUSPENDING)


def _has_switch(version: Version, name: re.Pattern[str]) -> bool:
    return any(name.search(str(edit)) for edit in version if type(edit.value) not in (int, float))
