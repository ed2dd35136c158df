"""Stories about the programs in pods."""

from dataclasses import replace

from kubette.tools.doctor.facts import LogLine
from unit.tools.doctor.breaks import WEB, both, listed, on, quick_event, spec, status
from unit.tools.doctor.healthy import obj, stamp

FORBIDDEN = 'secrets is forbidden: User "system:serviceaccount:default:shop" cannot list resource "secrets"'
BACK_OFF = {"waiting": {"reason": "CrashLoopBackOff"}}
FAILED_JOB = {"conditions": [{"type": "Failed", "status": "True", "reason": "BackoffLimitExceeded"}]}


def ended(code=1, **rest):
    return {
        "terminated": {"exitCode": code, "reason": "Error", "startedAt": stamp(30), "finishedAt": stamp(20), **rest}
    }


def running(seconds):
    return {"running": {"startedAt": stamp(seconds)}}


def program(state, *lines, last=None, run=2, age_s=0):
    """The pod `broken` in its third run, and what it has logged in the run with that number."""
    container = {"name": "main", "restartCount": 2, "state": state, "lastState": last or ended()}
    logs = {(WEB["metadata"]["uid"], "main", run): tuple(LogLine(line, age_s) for line in lines)}
    return both(
        listed("pods", WEB),
        spec("pods", "broken", restartPolicy="Always"),
        status("pods", "broken", containerStatuses=[container]),
        lambda facts: replace(facts, logs=logs),
    )


def nightly_job(age_s, job_status):
    job = obj(f"nightly-{age_s}", "default", age_s=age_s, spec={}, status=job_status)
    job["metadata"]["ownerReferences"] = [{"uid": "nightly", "controller": True}]
    return listed("jobs", job)


AS_INIT = spec("pods", "broken", initContainers=[{"name": "main"}])
BACKED_OFF = quick_event("BackOff", "Back-off restarting failed container", WEB)
PROBED = both(
    spec("pods", "broken", containers=[{"name": "main", "livenessProbe": {"periodSeconds": 3}}]),
    quick_event("Unhealthy", "Liveness probe failed: refused", WEB),
)
KILLED = both(PROBED, quick_event("Killing", "Container main failed liveness probe, will be restarted", WEB))
STORIES = [
    (
        "pod-crash-loop",
        program(BACK_OFF, "exec /app/a.sh: no such file or directory"),
        "has failed; its log says: exec /app/a.sh",
    ),
    (
        "pod-crash-loop",
        program(ended(128, reason="StartError", message='exec: "sleep 9": not found')),
        "cannot start it: exec",
    ),
    ("pod-liveness-failing", both(program(running(3)), KILLED), "after 10 s: Liveness probe failed: refused"),
    ("pod-crash-loop", both(program(BACK_OFF, last=ended(0)), KILLED), "Liveness probe failed"),
    ("pod-crash-loop", both(program(BACK_OFF, "oops", last=ended(startedAt=stamp(21))), KILLED), "says: oops"),
    (
        "pod-crash-loop",
        program(BACK_OFF, f"panic: {FORBIDDEN}", "main.fail()", "\ta.go:4"),
        "default/shop list secrets",
    ),
    ("pod-crash-loop", program(BACK_OFF, "KeyError: 'URL'", "  at error.js", "bye"), "its log says: KeyError: 'URL'\n"),
    ("pod-crash-loop", program(BACK_OFF, "FATAL: permission denied for database"), "database\nkubectl logs"),
    ("pod-crash-loop", program(BACK_OFF, "Error: getaddrinfo ENOTFOUND kube-dns"), "use the name kube-dns.kube-system"),
    ("pod-crash-loop", both(program(ended(0)), BACKED_OFF), "expects it to keep running"),
    ("pod-crash-loop", both(program(running(3), "no licence", run=1), BACKED_OFF), "its log says: no licence"),
    ("pod-init-waiting", both(program(running(90), "nc: bad address 'webb'"), AS_INIT), 'did you mean "web"?'),
    ("job-failed", nightly_job(60, FAILED_JOB), "BackoffLimitExceeded"),
    ("pod-failed", both(program(ended(), "no table"), status("pods", "broken", phase="Failed")), "says: no table"),
    ("pod-failed", status("pods", "web-1", phase="Failed", reason="Evicted", message="No room. "), "Evicted: No room."),
    (
        "pod-failed",
        both(program(ended(255, reason="Unknown")), status("pods", "broken", phase="Failed")),
        "not observed",
    ),
]
HARMLESS = [
    both(program(running(3)), PROBED),
    both(program(running(60)), KILLED),
    both(program(running(20)), BACKED_OFF),
    both(program(ended(0)), AS_INIT),
    program(ended(255, reason="Unknown")),
    program(BACK_OFF, last=ended(255, reason="Unknown")),
    both(program(ended(143)), on(1, uptime_s=10)),
    both(program(running(3)), KILLED, on(1, uptime_s=10)),
    both(nightly_job(120, FAILED_JOB), nightly_job(60, {"conditions": [{"type": "Complete", "status": "True"}]})),
]
