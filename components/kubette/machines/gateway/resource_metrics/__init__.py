"""The server behind the APIService of `metrics.k8s.io`, for `kubectl top` and autoscalers (upstream: the addon
metrics-server).

It runs in the gateway, as a cloud's would beside the cluster: it costs no process, and no drained or stopped machine
takes it away.
"""
