"""The server behind the APIService of `metrics.k8s.io`, for `kubectl top` and autoscalers (upstream: the addon
metrics-server).

It runs in the gateway, outside the cluster. So it needs no extra process, and survives a drained or stopped machine.
"""
