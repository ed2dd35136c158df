"""The kind-compatible command. It has kind's subcommands, flags, messages and exit codes, and runs kubette's clusters.

As in kind, results go to standard output and all other messages go to standard error.
"""
