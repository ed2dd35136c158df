"""A cluster's egress: traffic that has no route on the switch becomes ordinary sockets of the host.

The host's network is not changed. `backends` chooses between slirp4netns, our `relay` and pasta. With each of them,
DNS (`names`) and the host's loopback (`host_ports`) are handled here.
"""
