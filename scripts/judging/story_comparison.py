"""Tells stories to two control planes, step by step, and reports the first difference in each story."""

import asyncio
import json
import time
from collections import Counter
from collections.abc import Callable, Sequence
from random import Random

from judging import cluster_stories, outlines, played_kubelets, workload_stories
from judging.planes import Plane
from judging.story import Create, Delete, HitPod, Patch, Step, Story, named
from kubette.apimachinery import meta
from kubette.apimachinery.objects import Object
from kubette.apimachinery.status import ApiError
from kubette.client import resources

SUBJECTS: dict[str, Callable[[Story, int], None]] = {
    "deployment": workload_stories.deployment,
    "statefulset": workload_stories.statefulset,
    "daemonset": workload_stories.daemonset,
    "job": workload_stories.job,
    "cronjob": workload_stories.cronjob,
    "autoscaler": workload_stories.autoscaler,
    "quota": cluster_stories.quota,
    "garbage": cluster_stories.garbage,
    "volume": cluster_stories.volume,
    "taint": cluster_stories.taint,
    "scheduling": cluster_stories.scheduling,
}
QUIET_S = 2.5  # longer than the controllers' batching, and than the periods that `planes.py` sets
PATIENCE_S = 25.0  # longer than the scheduler's longest back-off and the period of the pod garbage collector
RESTLESS_AFTER_S = 300.0
POLL_S = 0.25


def draw(subjects: Sequence[str], seed: int, count: int, length: int) -> list[Story]:
    """Generate the stories. The same seed gives the same stories for a subject, whichever others are requested."""
    stories = []
    for number in range(count):
        for subject in dict.fromkeys(subjects):
            story = Story(subject, f"{subject}-{number}", Random(f"{seed} {subject} {number}"))
            SUBJECTS[subject](story, length)
            stories.append(story)
    return stories


async def compare_all(stories: Sequence[Story], ours: Plane, real: Plane, parallel: int) -> list[Story]:
    """Print each difference when it is found. Return the stories that had none."""
    slots = asyncio.Semaphore(parallel)
    agreed = []

    async def compare_one(story: Story) -> None:
        async with slots:
            difference = await _compare(story, ours, real)
        if difference:
            print("\n".join(difference), end="\n\n", flush=True)
        else:
            agreed.append(story)

    await asyncio.gather(*map(compare_one, stories))
    return agreed


def table(stories: Sequence[Story], agreed: Sequence[Story]) -> str:
    told = Counter(story.subject for story in stories)
    same = Counter(story.subject for story in agreed)
    rows = [f"{'subject':12}{'stories':>8}{'same':>6}"]
    rows += [f"{subject:12}{count:8}{same[subject]:6}" for subject, count in told.items()]
    rows.append(f"{'all':12}{len(stories):8}{len(agreed):6}")
    return "\n".join(rows)


async def _compare(story: Story, ours: Plane, real: Plane) -> list[str]:
    """Return the report of the story's first difference, or nothing."""
    for plane in (ours, real):
        await plane.client.create(resources.NAMESPACES, "", named(story.name))
        for step in story.setting:
            await _take(plane, story.name, step)
    difference = await _difference_at_rest(story.name, ours, real)
    taken = []
    for step in story.steps:
        if difference:
            break
        taken.append(step)
        our_response, real_response = await asyncio.gather(
            _response(ours, story.name, step), _response(real, story.name, step)
        )
        if our_response == real_response:
            created = meta.name(step.obj) if isinstance(step, Create) else ""
            difference = await _difference_at_rest(story.name, ours, real, created)
        else:
            difference = [f"  ours {our_response}", f"  real {real_response}"]
    if not difference:
        return []
    return [f"{story.name} differs after these steps:", *(f"    {_described(step)}" for step in taken), *difference]


async def _difference_at_rest(story_name: str, ours: Plane, real: Plane, just_created: str = "") -> list[str]:
    """A difference counts only when it has lasted, since one side may be waiting for a timer that the other does not
    have.
    """
    deadline = time.monotonic() + RESTLESS_AFTER_S
    while time.monotonic() < deadline:
        await asyncio.sleep(POLL_S)
        if _quiet_s(story_name, ours, real) < QUIET_S:
            continue
        is_overdue = _quiet_s(story_name, ours, real) > PATIENCE_S
        if is_overdue:
            # On an overloaded machine, a side may be quiet only because it has not had a turn.
            await asyncio.gather(ours.wait_responsive(), real.wait_responsive())
            await asyncio.sleep(QUIET_S)
        our_lines = Counter(outlines.lines(ours.objects(story_name), just_created).values())
        real_lines = Counter(outlines.lines(real.objects(story_name), just_created).values())
        if our_lines == real_lines:
            return []
        if is_overdue and _quiet_s(story_name, ours, real) > PATIENCE_S:
            only_ours = [f"  ours {line}" for line in sorted((our_lines - real_lines).elements())]
            only_real = [f"  real {line}" for line in sorted((real_lines - our_lines).elements())]
            return only_ours + only_real
    return [f"  {'ours' if ours.quiet_s(story_name) < real.quiet_s(story_name) else 'real'} never came to rest"]


def _quiet_s(story_name: str, *planes: Plane) -> float:
    return min(plane.quiet_s(story_name) for plane in planes)


async def _response(plane: Plane, story_name: str, step: Step) -> str:
    try:
        await _take(plane, story_name, step)
    except ApiError as error:
        # When two quotas refuse an object, upstream names either one.
        return f"{error.code} {error.reason}"
    return "accepted"


async def _take(plane: Plane, story_name: str, step: Step) -> None:
    plane.note_change(story_name)
    if isinstance(step, HitPod):
        await _hit_pod(plane, story_name, step)
        return
    namespace = story_name if step.resource.namespaced else ""
    match step:
        case Create():
            await plane.client.create(step.resource, namespace, await _with_owner_uids(plane, namespace, step.obj))
        case Patch():
            await plane.client.patch(step.resource, namespace, step.name, step.change, subresource=step.subresource)
        case Delete():
            await plane.client.delete(step.resource, namespace, step.name, propagation_policy=step.propagation)
    plane.note_change(story_name)


async def _with_owner_uids(plane: Plane, namespace: str, obj: Object) -> Object:
    references = []
    for reference in meta.owner_references(obj):
        owner = await plane.client.get(resources.CONFIGMAPS, namespace, reference["name"])
        references.append({**reference, "apiVersion": "v1", "kind": "ConfigMap", "uid": meta.uid(owner)})
    return {**obj, "metadata": {**obj["metadata"], "ownerReferences": references}}


async def _hit_pod(plane: Plane, story_name: str, step: HitPod) -> None:
    objects = plane.objects(story_name)
    lines = outlines.lines(objects)
    running = [pod for pod in objects[resources.PODS] if pod["status"]["phase"] == "Running"]
    if not running:
        return
    # Both sides had the same lines before this step, so they pick pods that correspond.
    running.sort(key=lambda pod: lines[meta.uid(pod)])
    pod = running[step.lot % len(running)]
    if step.fate == "delete":
        await plane.client.delete(resources.PODS, story_name, meta.name(pod))
    elif step.fate in ("ready", "unready"):
        await played_kubelets.write_status(plane.client, pod, played_kubelets.readiness(step.fate == "ready"))
    else:
        await played_kubelets.write_status(plane.client, pod, played_kubelets.ending(pod, int(step.fate == "fail")))


def _described(step: Step) -> str:
    match step:
        case Create():
            return f"create {step.resource.kind} {json.dumps(step.obj)}"
        case Patch():
            return f"patch {step.resource.kind} {step.name} {json.dumps(step.change)}"
        case Delete():
            return f"delete {step.resource.kind} {step.name} ({step.propagation})"
        case HitPod():
            return f"{step.fate}: a running pod (lot {step.lot})"
