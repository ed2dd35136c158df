"""Pure: what the plugin raises in a test."""


class ClusterError(Exception):
    """A cluster, or a command for it, has failed; the text says why."""
