"""Pure: the parts from which the validation of all kinds is built. The API server and the kubelet use them."""
