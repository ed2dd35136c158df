"""Gives containerd's config.toml its meaning for the embedded runtime."""
