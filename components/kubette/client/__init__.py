"""The Kubernetes API client machinery: kubeconfig, REST, reflector, informer, workqueue, controller, leader election,
events (client-go's place).

It works with any API server, and depends on no controller or component. Components build on it and never on each other.

While its server is unreachable, a client's informers and other waiters take turns to try before their back-off ends
(`outage.py`). The first response wakes them all, so a boot does not sleep past the API server's start.

Unlike upstream, a standby checks its leader's lease every retry period and when the lease ends. Upstream's checks can
be 2.2 periods apart.
"""
