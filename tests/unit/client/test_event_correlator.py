"""Events: counted, combined, and limited, with upstream's numbers."""

import asyncio

import pytest

from kubette.apimachinery import status
from kubette.client import events
from kubette.client.event_correlator import SPAM_BURST, Correlator
from kubette.client.transport import TransportError
from kubette.stdx.backoff import Backoff

MINOR = 38


def event(message: str, name: str = "web.1", obj: str = "web", container: str = "main", type: str = "Normal") -> dict:
    involved = {"kind": "Pod", "name": obj, "namespace": "default", "uid": obj}
    return {
        "metadata": {"name": name, "namespace": "default"},
        "involvedObject": involved | {"fieldPath": f"spec.containers{{{container}}}"},
        "source": {"component": "kubelet", "host": "node01"},
        "type": type,
        "reason": "Pulled",
        "message": message,
        "firstTimestamp": "2026-01-01T00:00:00Z",
        "lastTimestamp": "2026-01-01T00:00:00Z",
        "count": 1,
    }


def test_the_same_event_of_the_same_container_raises_the_count_of_the_first() -> None:
    correlator = Correlator(MINOR)
    recorded = [event("a"), event("a", name="web.2"), event("a", name="web.3", container="sidecar")]
    sent = [correlator.correlate(one, 0.0) for one in recorded]
    assert [(one["metadata"]["name"], one["count"]) for one in sent] == [("web.1", 1), ("web.1", 2), ("web.3", 1)]


def test_ten_different_messages_of_one_reason_become_one_event_for_all_containers() -> None:
    correlator = Correlator(MINOR)
    recorded = [event(f"m{number}", name=f"web.{number}", container=f"c{number}") for number in range(11)]
    sent = [correlator.correlate(one, 0.0) for one in recorded]
    assert [(one["message"], one["count"]) for one in sent[8:]] == [
        ("m8", 1),
        ("(combined from similar events): m9", 1),
        ("(combined from similar events): m10", 2),
    ]


def test_a_combined_event_has_no_annotations_and_no_reporter() -> None:
    correlator = Correlator(MINOR)
    plain = [event(f"m{number}") | {"reportingComponent": "kubelet", "reportingInstance": "a"} for number in range(10)]
    recorded = [one | {"metadata": one["metadata"] | {"annotations": {"a": "b"}}} for one in plain]
    *_, ninth, combined = [correlator.correlate(one, 0.0) for one in recorded]
    assert ninth == recorded[8]
    assert combined == event("(combined from similar events): m9")


def test_one_object_cannot_flood_and_others_are_not_hurt_by_it() -> None:
    correlator = Correlator(MINOR)
    sent = [correlator.correlate(event("a", container=f"c{number % 3}"), 0.0) for number in range(SPAM_BURST + 5)]
    assert sum(one is not None for one in sent) == SPAM_BURST
    assert correlator.correlate(event("a", obj="other"), 0.0) is not None
    assert correlator.correlate(event("a"), 299.0) is None
    assert correlator.correlate(event("a"), 301.0) is not None


def test_the_count_includes_the_events_that_were_dropped() -> None:
    correlator = Correlator(MINOR)
    for _ in range(40):
        correlator.correlate(event("a"), 0.0)
    assert correlator.correlate(event("a"), 301.0)["count"] == 41


@pytest.mark.parametrize(("minor", "is_sent"), [(31, False), (32, True)])
def test_normal_events_crowd_out_a_warning_only_in_old_releases(minor: int, is_sent: bool) -> None:
    correlator = Correlator(minor)
    for _ in range(SPAM_BURST):
        correlator.correlate(event("a"), 0.0)
    assert (correlator.correlate(event("b", type="Warning"), 0.0) is not None) == is_sent


class Server:
    """Fails each patch in the next of these ways, and notes every request."""

    def __init__(self, *failures: Exception) -> None:
        self.failures = list(failures)
        self.requests = asyncio.Queue()

    async def create(self, _resource, _namespace, body) -> None:
        self.requests.put_nowait(("create", body["metadata"]["name"], body["count"]))

    async def patch(self, _resource, _namespace, name, body, _type) -> None:
        self.requests.put_nowait(("patch", name, body["count"]))
        raise self.failures.pop(0)


async def test_a_retry_counts_nothing_and_an_expired_event_keeps_its_count(monkeypatch) -> None:
    monkeypatch.setattr(events, "SEND_RETRIES", Backoff(base_s=0.001, cap_s=0.001))
    server = Server(TransportError("refused", definite=True), status.not_found("events", "web"))
    recorder = events.Recorder(server, "kubelet")
    for _ in range(2):
        recorder.event({"kind": "Pod", "name": "web"}, events.WARNING, "BackOff", "Back-off")
    sending = asyncio.create_task(recorder.run())
    requests = [await server.requests.get() for _ in range(4)]
    sending.cancel()
    name = requests[0][1]
    assert requests == [("create", name, 1), ("patch", name, 2), ("patch", name, 2), ("create", name, 2)]
