"""The kubelet's own port: who may ask, and logs, streams and statistics; and the certificates by which it is known."""
