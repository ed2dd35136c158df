"""The steps by which the launcher turns a specification into a container's process (upstream: runc)."""
