"""Deletes the pods of deleted nodes, unscheduled terminating pods, and old finished pods."""
