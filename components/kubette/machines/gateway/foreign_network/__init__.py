"""What the gateway does once a user has installed a network plugin, such as Flannel or Calico.

It routes to the pods that the plugin gives addresses of its own. It also says what the plugin lacks on the host.
A cluster with only the built-in network has no watch for any of this.
"""
