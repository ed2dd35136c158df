"""The container runtime as the kubelet sees it: calls, states, events, logs."""
