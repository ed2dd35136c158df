"""Pods with `hostUsers: false`: a user namespace for each sandbox, and files that have the owners the pod expects."""
