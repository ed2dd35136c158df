"""The audit log: who asked for what, what was decided, and the response (upstream: apiserver's audit packages)."""
