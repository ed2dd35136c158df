"""Words what was read and guessed, for `kubette up` to print."""

from collections import Counter
from collections.abc import Iterator, Sequence

from kubette.api import caveats, hollow_nodes, releases
from kubette.api.copies.record import Original
from kubette.apimachinery import timestamps
from kubette.apimachinery.objects import Object
from kubette.importer import guesses
from kubette.importer.reading.contents import Contents
from kubette.importer.survey import Survey

_COUNTED = {
    "nodes": "node",
    "namespaces": "namespace",
    "pods": "pod",
    "poddisruptionbudgets.policy": "budget",
    "secrets": "Secret",
    "persistentvolumes": "volume",
}


def lines(
    survey: Survey, original: Original, made_up: Sequence[Object], is_release_given: bool, now: float
) -> list[str]:
    """Return the account, apart from the shortcomings (`wholeness`)."""
    contents = survey.contents
    said = [*of_inputs(survey, now), *_release(contents, is_release_given)]
    if made_up:
        kinds = Counter(obj["kind"] for obj in made_up)
        said.append(f"Made up what the input lacks: {_listed([f'{count} {kind}' for kind, count in kinds.items()])}.")
    return [*said, *_troubles(original), *_guessed(survey, original), *guesses.not_copied(survey)]


def of_inputs(survey: Survey, now: float) -> Iterator[str]:
    """Say what was read, and how old it is."""
    for source in survey.contents.sources:
        amount = f", with {_count(source.objects, 'object')}" if source.objects else ""
        yield f"Read {source.path}: {source.description}{amount}."
    yield from survey.contents.notes
    yield _inventory(survey, now)


def _inventory(survey: Survey, now: float) -> str:
    counts = [_count(len(survey.entries(resource)), noun) for resource, noun in _COUNTED.items()]
    if not survey.taken_at:
        return f"It has {_listed(counts)}."
    age = timestamps.human_duration(max(0.0, now - survey.taken_at))
    return f"It has {_listed(counts)}, as of {timestamps.format_time(survey.taken_at)} ({age} ago)."


def _release(contents: Contents, is_given: bool) -> Iterator[str]:
    found = contents.found_release
    if not found:
        if not is_given:
            yield f"Nothing tells its release, so the copy runs {contents.release}."
    elif releases.parse(found)[:3] == contents.release[:3]:
        yield f"Its release is {found}, going by {contents.release_evidence}."
    else:
        why = "as you have asked" if is_given else "the nearest that kubette has"
        yield f"Its release is {found}, going by {contents.release_evidence}. The copy runs {contents.release}, {why}."


def _troubles(original: Original) -> Iterator[str]:
    lost = [
        name for name, one in original["nodes"].items() if one.get("state", hollow_nodes.READY) != hollow_nodes.READY
    ]
    if lost:
        yield f"These nodes are not ready, and stay so: {caveats.abridged(lost)}."
    if count := len(original["troubled"]):
        yield f"Pods that are unready, crash or cannot start stay so ({count})."


def _guessed(survey: Survey, original: Original) -> Iterator[str]:
    injected = []
    gated = []
    for key, model in original["models"].items():
        namespace, _, name, *pod = key.split("/")
        if pod or name.endswith("*"):
            continue
        if model.get("additions", {}).get("spec", {}).keys() & {"containers", "initContainers"}:
            injected.append(f"{namespace}/{name}")
        if model.get("conduct", {}).get("openGates"):
            gated.append(f"{namespace}/{name}")
    owners = [one["owner"] for one in original["operated"].values() if one["owner"]["kind"] != "Node"]
    if injected:
        yield f"Guess: new pods get the injected containers of their siblings ({caveats.abridged(injected)})."
    if gated:
        yield f"Guess: readiness gates open as for the siblings ({caveats.abridged(gated)})."
    if owners:
        names = caveats.abridged(f"{one['kind']} {one['namespace']}/{one['name']}" for one in owners)
        yield f"Guess: pods come back although their controller does not run here ({names})."
    if others := guesses.other_schedulers(survey):
        yield f"Guess: the default scheduler does the work of {caveats.abridged(others)}."


def _count(number: int, noun: str) -> str:
    return f"{number:,} {noun}{'' if number == 1 else 's'}"


def _listed(items: Sequence[str]) -> str:
    return f"{', '.join(items[:-1])} and {items[-1]}" if len(items) > 1 else items[0]
