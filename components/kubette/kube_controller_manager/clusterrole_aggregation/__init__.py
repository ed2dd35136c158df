"""Aggregates the rules of other ClusterRoles into roles such as admin, edit and view."""
