"""The static pods, the etcd members and the add-ons of a control plane."""
