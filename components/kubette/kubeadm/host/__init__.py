"""What kubeadm asks of the machine that it runs on."""
