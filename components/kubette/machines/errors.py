"""Pure: the base of the errors that reach the user of a cluster."""

from kubette.stdx.errors import KubetteError


class ClusterError(KubetteError):
    """An operation on a cluster has failed. The message names the cause.

    `ConfigError`, `PhaseError`, `NotReadyError`, `ProgramError` and `ChaosError` are its subclasses.
    """


class ControlError(ClusterError):
    """The supervisor has refused a request, or is not running."""


class OwnershipError(ClusterError):
    """Something that kubette did not make is in the way."""


class OtherBuildError(ClusterError):
    """Another build of kubette runs the cluster."""
