"""Describes containerd's config.toml, which the host writes and the embedded runtime reads."""
