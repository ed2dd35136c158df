"""Where the output of units goes: the journal and the logs of containers."""
