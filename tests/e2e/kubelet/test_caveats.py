"""What works only on kubette gets one Warning event. The caveats of images and of user IDs are in test_images.py."""

import json

import pytest

from harness.processes.eventually import eventually

PAUSE = "registry.k8s.io/pause:3.10"


@pytest.fixture(scope="module")
def mine(new_cluster):
    made = new_cluster("caveats")
    made.boot_prepared(workers=1)
    return made


def pod(name, container, claim="", **spec):
    spec = {"containers": [{"name": "main", **container}], "terminationGracePeriodSeconds": 0, **spec}
    if claim:
        spec["containers"][0]["volumeMounts"] = [{"name": "data", "mountPath": "/data"}]
        spec["volumes"] = [{"name": "data", "persistentVolumeClaim": {"claimName": claim}}]
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec}


def claim(name):
    spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}}
    return {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": name}, "spec": spec}


def events(mine):
    return mine.kubectl.json("get", "events", "--all-namespaces", "--selector=kubette.dev/caveat")["items"]


def expect(mine, reason, *names):
    def warned():
        found = [one for one in events(mine) if one["reason"] == reason]
        return sorted((one["involvedObject"]["name"], one["type"], one["count"]) for one in found)

    eventually(warned, lambda found: found == [(name, "Warning", 1) for name in sorted(names)])


def test_the_clusters_own_pods_have_no_caveats(mine):
    assert events(mine) == []


def test_a_claim_that_a_real_disk_would_not_serve_is_reported(mine):
    def writer(name, script):
        return pod(name, {"image": "busybox", "command": ["sh", "-c", script]}, name, restartPolicy="Never")

    for obj in (
        *map(claim, ("ended", "running", "modest", "stranger", "member")),
        writer("modest", "head -c 500000 /dev/urandom > /data/file"),
        writer("ended", "head -c 2000000 /dev/urandom > /data/file"),
        writer("running", "head -c 2000000 /dev/urandom > /data/file; sleep 1000"),
        pod("member", {"image": PAUSE}, "member", securityContext={"runAsUser": 1000, "fsGroup": 1000}),
        pod("stranger", {"image": PAUSE}, "stranger", securityContext={"runAsUser": 1000}),
    ):
        mine.kubectl.apply(obj)
    mine.kubectl.wait("condition=Ready", "pod/member")
    expect(mine, "ClaimSizeNotEnforced", "ended", "running")
    expect(mine, "FSGroupMissing", "stranger")


def test_the_doctor_only_notes_the_caveats(mine):
    notes = json.loads(mine("doctor", "--output=json"))["notes"]
    noted = {note["what"].partition(":")[0] for note in notes if note["id"] == "caveat"}
    assert noted == {one["reason"] for one in events(mine)}
