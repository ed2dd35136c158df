"""The way out of a cluster, a part of its gateway: what has no route on the switch becomes ordinary sockets of the host, whose network stays as it is.

`carriers` finds who does that: pasta, slirp4netns, or our `relay`. Names (`names`) and the host's loopback (`host_ports`) are ours with each of them.
"""
