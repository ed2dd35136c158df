"""Pure: finds the writes that the API keeps refusing, while the resource's status does not tell of it.

Suppose that a user asks for a larger volume, and the operator puts that into its StatefulSet's claim template. That
field is immutable, so the API refuses this update and every later one. The operator cannot help that. But if it only
logs the error, the user sees a healthy resource whose changes have no effect any more.
"""

import collections
import re
from collections.abc import Sequence

from kubette.explorer.decisions.recording import Request
from kubette.explorer.decisions.reference import Difference
from kubette.explorer.generated import causes, signs, stops
from kubette.explorer.generated.checks import Symptom
from kubette.explorer.generated.stops import Stop

_WRITES = ("create", "update", "patch", "delete", "deletecollection")
_TRY_LATER = 429  # The API throttles with this code, and a disruption budget delays an eviction with it.
_APPLY_CONFLICT = "Apply failed with"  # No retry overcomes this, unlike other conflicts.
_ONLY_BUSY = re.compile(r"(?i)progress|pending|waiting|(reconcil|updat|upgrad|creat|deploy|provision|roll)ing")
# The API has one message for all of these fields, but an operator has other code for each.
_FIXED_IN_STATEFUL_SET = re.compile(r"\.spec\.(volumeClaimTemplates|podManagementPolicy|serviceName|selector)\b")
_NAMED_WRITE = re.compile(r' does not say in its status that the API refuses "(\S+) (\S+) ?(.*?)" with ')


def untold(stop: Stop, subject: str, usual: Sequence[Stop], differences: Sequence[Difference] = ()) -> list[Symptom]:
    """Return a symptom for each write that is refused at a stop, but not at the `usual` ones.

    `differences` has all that differs from a creation, whether it is excused or not.
    """
    known: set[str] = set()
    for each in usual:
        known.update(map(causes.of_failure, _refused_writes(each)))
    found = []
    for request, attempts in _refused_writes(stop).items():
        own = [each for each in differences if stops.is_about(request, each.subject)]
        # A single attempt may be a late retry from the step before, or a probe of what the API allows.
        is_lasting = attempts > 1 or bool(own)
        if is_lasting and causes.of_failure(request) not in known and not _tells(stop, request, usual):
            found.append(_symptom(request, attempts, subject, own))
    return found


def named_write(symptom: str) -> Request | None:
    """Return the refused write that the text of a symptom names, if it is one of `untold`."""
    found = _NAMED_WRITE.search(symptom)
    return Request("", found[1], found[2], found[3]) if found else None


def _refused_writes(stop: Stop) -> dict[Request, int]:
    """Return the last attempt of each write that the API has refused in the end, with the number of its refusals."""
    writes = [each for each in stop.requests if each.verb in _WRITES]
    counts = collections.Counter((str(each), each.code) for each in writes)
    latest = {each.object: each for each in writes}
    conflicts = [each for each in latest.values() if each.message.startswith(_APPLY_CONFLICT)]
    refused = [each for each in (*stops.lasting_failures(writes), *conflicts) if each.code != _TRY_LATER]
    return {each: counts[str(each), each.code] for each in refused}


def _tells(stop: Stop, request: Request, usual: Sequence[Stop]) -> bool:
    """Return whether the status has something new that is bad news. Events expire, so they do not count."""
    usual_words = set[str]().union(*(signs.vocabulary([*each.said, *each.remarks]) for each in usual))
    complaints = [each for each in stop.said if each not in stop.warnings]
    quotation = signs.shortened(request.message).rstrip("…")
    for text in (*complaints, *stop.remarks):
        if not signs.vocabulary([text]) - usual_words:
            continue
        if signs.is_failure(text) or signs.is_refusal(text) or (quotation and quotation in text):
            return True
        if text in complaints and not _ONLY_BUSY.search(text):
            return True
    return False


def _symptom(request: Request, attempts: int, subject: str, differences: Sequence[Difference]) -> Symptom:
    problem = f'does not say in its status that the API refuses "{request}" with {request.code}'
    cause = causes.of_failure(request)
    matches = (_FIXED_IN_STATEFUL_SET.match(each.path) for each in differences)
    fixed = sorted({each[0] for each in matches if each})
    if fixed and request.base == "statefulsets":
        problem += f", because it changes {' and '.join(fixed)}"
        cause += f" for {' '.join(fixed)}"
    # The mark differs from the failure's own, because a status that tells does not repair the object.
    return Symptom(
        Difference(subject, "", problem), f"does not tell: {cause}", resource=request.base, refusals=attempts
    )
