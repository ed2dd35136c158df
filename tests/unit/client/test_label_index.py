"""The candidates that the label indexes give must include every match, and little else."""

import itertools

import pytest

from kubette.client import label_index
from kubette.client.store import Store

LABEL_SETS = [{}, {"app": "web"}, {"app": "web", "tier": "front"}, {"app": "db", "tier": "front"}, {"tier": ""}]


def filled(store, field):
    for namespace, (number, labels) in itertools.product("ab", enumerate(LABEL_SETS)):
        obj = {"metadata": {"namespace": namespace, "name": str(number)}}
        obj["metadata"][field] = labels
        store.put(obj)
    return store


def pods():
    return filled(Store({label_index.LABELS: label_index.by_labels}), "labels")


def services():
    return filled(Store({label_index.SELECTOR: label_index.by_selector(required_of)}), "requires")


def required_of(service):
    return service["metadata"]["requires"]


def selects(service, pod):
    is_neighbour = service["metadata"]["namespace"] == pod["metadata"]["namespace"]
    return is_neighbour and required_of(service).items() <= pod["metadata"]["labels"].items()


def test_each_match_is_a_candidate_exactly_once_in_both_directions():
    for service, pod in itertools.product(services().list(), pods().list()):
        if selects(service, pod):
            selected = label_index.maybe_selected(pods(), service["metadata"]["namespace"], required_of(service))
            assert selected.count(pod) == 1
            assert label_index.maybe_selecting(services(), pod).count(service) == 1


@pytest.mark.parametrize(
    ("required", "names"),
    [({"tier": "front", "app": "db"}, ["3"]), ({"app": "none", "tier": "front"}, []), (None, list("01234"))],
)
def test_the_rarest_label_narrows_the_search(required, names):
    found = label_index.maybe_selected(pods(), "a", required)
    assert [pod["metadata"]["name"] for pod in found] == names


def test_a_pod_is_offered_only_the_selectors_that_share_a_label_or_require_none():
    pod = {"metadata": {"namespace": "b", "name": "p", "labels": {"app": "db"}}}
    found = label_index.maybe_selecting(services(), pod)
    assert [(each["metadata"]["namespace"], each["metadata"]["name"]) for each in found] == [("b", "0"), ("b", "3")]
