"""Pure: the inputs and results of a plugin's array form.

A filter yields masks over all rows, each with its reason; a node's first one counts. A scorer is given the rows that
fit and returns their normalized scores, or None where the plugin would skip the pod.
"""

from collections.abc import Iterator
from typing import NamedTuple

from kubette.apimachinery import k8s
from kubette.kube_scheduler.arrays.table import Array, Table
from kubette.kube_scheduler.framework import Rejection, Snapshot

Refusals = Iterator[tuple[Array, Rejection]]


class Cycle(NamedTuple):
    pod: k8s.Pod
    snapshot: Snapshot
    table: Table
