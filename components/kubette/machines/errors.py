"""Pure: the base of the errors that reach the user of a cluster."""


class ClusterError(Exception):
    """An operation on a cluster has failed. The message names the cause.

    This is the base class of all of kubette's errors except `ApiError`.
    """


class ControlError(ClusterError):
    """The supervisor has refused a request, or is not running."""


class OwnershipError(ClusterError):
    """Something that kubette did not make is in the way."""
