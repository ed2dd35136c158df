"""Pure: reads from an operator's log, status and events whether it has crashed, or cannot use what it was given."""

import re
from collections.abc import Iterable, Iterator

from kubette.apimachinery.objects import Object
from kubette.explorer.generated import health, stacks, values

LINE_CHARACTERS_MAX = 300
HEADING = "--- The resource is now: "  # We put this into a log before each step.
_FAILURE = re.compile(r"(?i)error|fail|invalid|unable|cannot|can't|could not|not found|unsupported|degraded|exception")
_LOGGED_ERROR = re.compile(r"^E\d{4} |\bERROR\b|(?i:level\W{1,4}error)|\terror\t|^[\w.]*(Error|Exception)\b")
# Every operator that reads from a cache meets these, and its next attempt succeeds.
_RACE = re.compile(r"the object has been modified|already exists|StorageError: invalid object|\(409\)")
_REFUSAL = re.compile(
    r"(?i)immutable|(cannot|can't|can not|may not|must not|not allowed to|unable to) (be )?"
    r"(chang|updat|modif|shr[iu]nk|decreas|reduc|downgrad|resiz|remov|disabl|scal)"
    r"|not (supported|allowed|permitted|possible)|unsupported|forbidden|ignor(ed|ing)|reject|refus(es|ing)"
    r"|field can not be less"
)
_ERROR_IN_JSON = re.compile(r'"err(?:or)?": ?"((?:[^"\\]|\\.)+)"')
_PANIC = re.compile(
    r"Observed a panic|http2?: panic serving|^panic: |^fatal error: |\bpanic: .*\[recovered\]|panicked at", re.MULTILINE
)
_PANIC_CAUSE = re.compile(r'runtime error: [^"\\\n(]+|assignment to entry in nil map|interface conversion[^"\\\n]+')
_PANIC_IN_FIELD = re.compile(r'\bpanic"?[:=] ?"((?:[^"\\]|\\.)+)"')
_VARYING = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|\d+")
_ABSENCE = re.compile(r"(?i)not found|missing|waiting|does not exist|no such")
_DIGEST = re.compile(r"\b([0-9a-f]{8,}|(?=\w{5})[a-z]*\d+[a-z]+\d\w*|(?=\w*\d)[^\Waeiouy_]{8,})\b", re.IGNORECASE)
_WORD = re.compile(r"\b[A-Za-z]{3,}\b")


def vocabulary(complaints: Iterable[str]) -> set[str]:
    """Return the words of some complaints. One without a new word is the usual one, with other names in it."""
    return set(_WORD.findall(" ".join(complaints)))


def general(text: str) -> str:
    """Return a message without the times and numbers in which its repetitions differ."""
    return _VARYING.sub("0", text)


def shortened(text: str) -> str:
    line = " ".join(text.split())
    return line if len(line) <= LINE_CHARACTERS_MAX else f"{line[:LINE_CHARACTERS_MAX]}…"


def has_digest(text: str) -> bool:
    """Return whether a text has a word that looks like a hash, as opposed to a word with a number."""
    return bool(_DIGEST.search(text))


def logged_errors(log: str) -> list[str]:
    return [line for line in log.splitlines() if _is_error(line) and not _RACE.search(line)]


def _is_error(line: str) -> bool:
    """Return whether a log line reports an error.

    Some operators log at the lowest level that they wait for an object whose name we have made up, so that counts too.
    """
    return bool(_LOGGED_ERROR.search(line) or (values.MADE_UP.search(line) and _ABSENCE.search(line)))


def error_of(line: str) -> str:
    """Return the error in a line of a log, without the line's other fields if it is JSON."""
    in_json = _ERROR_IN_JSON.search(line)
    return shortened(in_json[1] if in_json else line)


def panic(log: str) -> str | None:
    """Return the first panic of a program in Go or Rust, with the place in its own code. It may have recovered."""
    found = _PANIC.search(log)
    if not found:
        return None
    return _panic_text(stacks.of_panic(log[found.start() :]))


def _panic_text(stack: stacks.Stack) -> str:
    first_line = stack.text.partition("\n")[0]
    if cause := _PANIC_CAUSE.search(stack.text):
        message = cause[0]
    elif field := _PANIC_IN_FIELD.search(first_line):  # The line's other fields differ each time.
        message = field[1]
    else:
        message = first_line
    return message.strip()[:LINE_CHARACTERS_MAX] + stack.place


def webhook_crash(code: int, message: str, log: str) -> str | None:
    """Say how a webhook has crashed, or return None if it has refused a request on purpose.

    The code alone does not tell, because kopf refuses with 500 unless it is told otherwise.
    """
    if cause := panic(log) or panic(message.replace("denied the request: ", "\n")):
        return f"panics in its webhook: {cause}"
    if code >= 500 and (found := stacks.tracebacks(log)):
        return f"fails in its webhook: {_exception(found[0])}{found[0].place}"
    if "failed calling webhook" in message:
        return f"fails in its webhook: {shortened(message)}"
    return None


def _exception(traceback: stacks.Stack) -> str:
    return shortened(traceback.text.rpartition("\n")[2])


def cause_of_exit(log: str) -> str:
    """Return why a program has ended. If that is an exception of Python, add its place in the program's own code."""
    error = last_error(log)
    places = [each.place for each in stacks.tracebacks(log) if _exception(each) == error]
    return error + "".join(places[-1:])


def stack_of(crash: str, log: str) -> list[str]:
    """Return the lines of the stack that belongs to a crash, or none if the log lacks it."""
    if crash.startswith("panics"):
        panics = (stacks.of_panic(log[each.start() :]) for each in _PANIC.finditer(log))
        fitting = (each for each in panics if crash.endswith(_panic_text(each)))
    else:
        fitting = (each for each in stacks.tracebacks(log) if crash.endswith(_exception(each) + each.place))
    stack = next(fitting, None)
    return stack.text.splitlines()[-stacks.LINES_MAX :] if stack else []


def last_error(log: str) -> str:
    """Return the line that best says why a program has ended. Its successor may have written more since."""
    lines = logged_errors(log) or [line for line in log.splitlines() if line.strip() and not line.startswith(HEADING)]
    return error_of(lines[-1]) if lines else "no output"


def status_complaints(status: object) -> Iterator[str]:
    """Yield the texts in a status that speak of a failure."""
    if isinstance(status, list):
        for item in status:
            yield from status_complaints(item)
    elif isinstance(status, str) and (is_failure(status) or is_refusal(status)):
        yield status
    elif isinstance(status, dict) and {"type", "status"} <= status.keys():
        if health.is_good(str(status["type"]), str(status["status"])) is False:
            yield _condition_text(status)
    elif isinstance(status, dict):
        for key, value in status.items():
            if value and isinstance(value, str) and is_failure(key):
                yield value
            else:
                yield from status_complaints(value)


def status_remarks(status: object) -> Iterator[str]:
    """Yield the texts of all conditions, whatever their polarity."""
    conditions = status.get("conditions") if isinstance(status, dict) else None
    if isinstance(conditions, list):
        yield from (_condition_text(each) for each in conditions if isinstance(each, dict))


def _condition_text(condition: Object) -> str:
    explanation = ": ".join(str(condition[key]) for key in ("reason", "message") if condition.get(key))
    return f"{condition.get('type')}={condition.get('status')} {explanation}".strip()


def event_complaint(event: Object) -> str | None:
    text = f"{event.get('reason', '')}: {event.get('message', '')}"
    is_complaint = event.get("type") != "Normal" or is_refusal(text)
    return text if is_complaint and not _RACE.search(text) else None


def is_failure(text: str) -> bool:
    return bool(_FAILURE.search(text)) and not _RACE.search(text)


def is_stale_error(path: str, expected: str | None, actual: str | None) -> bool:
    """Return whether a field of a status has an error that it should not have, and that is no record of the past."""
    is_history = re.search(r"(?i)last|\.\d+\b", path)
    return expected is None and is_failure(actual or "") and not is_history


def is_refusal(complaint: str) -> bool:
    """Return whether the operator says that it will not make a change, as opposed to failing at it."""
    return bool(_REFUSAL.search(complaint))
