"""Seccomp profiles of type Localhost. This package is imported only when a container names one."""
