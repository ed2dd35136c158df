"""The kubelet's server: its authorization, logs, streams and statistics, and the kubelet's certificates."""
