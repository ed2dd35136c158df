"""Pure: computes service levels (kubernetes/community, sig-scalability/slos) from histograms and the test's data."""

import math
import re
from collections import Counter
from collections.abc import Sequence
from typing import TypedDict

Histograms = dict[tuple[str, str, str], Counter[float]]  # (verb, resource, scope) -> upper bound -> calls up to it

# What is measured, and its limit in seconds. The last is our own, and measures the latency that a user notices.
LEVELS = {
    "mutatingCalls": ("mutating API calls, p99", 1.0),
    "readCalls": ("reads of one object, p99", 1.0),
    "listCalls": ("lists, p99", 30.0),
    "podStartup": ("pod startup, p99", 5.0),
    "newClient": ("a new client's slowest response", 1.0),
}
_LEVEL_OF_VERB = {
    **dict.fromkeys(("POST", "PUT", "PATCH", "APPLY", "DELETE"), "mutatingCalls"),
    "GET": "readCalls",
    "LIST": "listCalls",
}
_STREAMS = ("log", "exec", "attach", "portforward", "proxy")
_BUCKET = re.compile(r"^apiserver_request_sli_duration_seconds_bucket\{(.*)\} (\S+)$", re.MULTILINE)


class CallLatency(TypedDict):
    verb: str
    resource: str
    scope: str
    count: float
    p99: float


class Level(TypedDict):
    name: str
    title: str
    seconds: float | None
    limit: float
    of: str
    missed: bool


def histograms(metrics: str) -> Histograms:
    found: Histograms = {}
    for text, count in _BUCKET.findall(metrics):
        labels = dict(re.findall(r'(\w+)="([^"]*)"', text))
        if labels.get("resource") and labels["verb"] in _LEVEL_OF_VERB and labels.get("subresource") not in _STREAMS:
            call = (
                labels["verb"],
                f"{labels['resource']}/{labels.get('subresource', '')}".rstrip("/"),
                labels.get("scope", ""),
            )
            found.setdefault(call, Counter())[float(labels["le"])] += int(float(count))
    return found


def calls(before: Histograms, after: Histograms) -> list[CallLatency]:
    """Return the latency of each kind of call that was made between two readings, the slowest first."""
    found: list[CallLatency] = []
    for call, buckets in after.items():
        made = {bound: count - before.get(call, Counter())[bound] for bound, count in sorted(buckets.items())}
        if made[math.inf] > 0:
            verb, resource, scope = call
            p99 = _interpolated(made, 0.99)
            found.append(CallLatency(verb=verb, resource=resource, scope=scope, count=made[math.inf], p99=p99))
    return sorted(found, key=lambda one: -one["p99"])


def _interpolated(buckets: dict[float, int], share: float) -> float:
    """Estimate a quantile as Prometheus' histogram_quantile does."""
    rank = share * buckets[math.inf]
    lower = 0.0
    below = 0
    for bound, count in buckets.items():
        if bound < math.inf:
            if count >= rank:
                return lower + (bound - lower) * (rank - below) / (count - below)
            lower = bound
            below = count
    return lower


def percentile(values: Sequence[float], share: float) -> float | None:
    return sorted(values)[math.ceil(share * len(values)) - 1] if values else None


def judge(
    made: Sequence[CallLatency], startups: Sequence[float], answers: Sequence[float], limits: dict[str, float]
) -> list[Level]:
    """Judge each level, and a level of calls by its slowest kind. One without data has no `seconds` and is met."""
    worst = {
        "podStartup": (percentile(startups, 0.99), f"{len(startups)} pods"),
        "newClient": (percentile(answers, 1), f"{len(answers)} tries"),
    }
    for call in made:
        # the level is about single objects
        if (call["verb"], call["scope"]) not in (("DELETE", "namespace"), ("DELETE", "cluster")):
            worst.setdefault(
                _LEVEL_OF_VERB[call["verb"]], (call["p99"], f"{call['count']} x {call['verb']} {call['resource']}")
            )
    levels = []
    for name, (title, default) in LEVELS.items():
        seconds, of = worst.get(name, (None, ""))
        limit = limits.get(name, default)
        missed = seconds is not None and seconds > limit
        levels.append(Level(name=name, title=title, seconds=seconds, limit=limit, of=of, missed=missed))
    return levels
