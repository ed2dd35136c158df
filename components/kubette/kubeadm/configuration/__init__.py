"""Reads, checks and migrates kubeadm's configuration."""
