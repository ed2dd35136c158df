"""Adds the doctor's diagnosis to the error about a cluster that has not become ready."""

from kubette.cluster.errors import ClusterError, NotReadyError
from kubette.machines import layout
from kubette.tools.doctor import examination
from kubette.tools.lab import exam_record


def diagnose(error: NotReadyError) -> None:
    """Fill in `error.diagnosis`, unless the doctor finds nothing. The process must have a single thread."""
    cluster_dir = layout.of(error.cluster_name)
    try:
        exam_record.refuse_diagnosis(cluster_dir)
        examined = examination.run(cluster_dir, cluster_dir.load())
    except (ClusterError, OSError):  # The error itself still says what has failed.
        return
    if examined.has_failure or examined.observed.entries:
        error.diagnosis = examined.text()
