"""Stories about what the user has done outside the cluster."""

from dataclasses import replace
from functools import partial

STORIES = [
    ("fault-injected", partial(replace, injected_faults={"partition node01": ""}), "partition node01"),
    ("kubectl-misconfigured", partial(replace, kubectl_complaint="it asks localhost:8080"), "localhost:8080"),
]
