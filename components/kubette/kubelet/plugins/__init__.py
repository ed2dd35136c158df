"""Finds the node plugins that announce themselves with a socket, and registers them (kubelet/pluginmanager)."""
