"""Long operations on a cluster, and what happens when one is cut short.

An `operation` is a list of steps and one way to undo them. A `session` holds the cluster's `lock`, and records each
finished step in the `journal`. Before it starts anything new, it finishes or rolls back what the journal still lists.
"""
