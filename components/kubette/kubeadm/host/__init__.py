"""Gives kubeadm access to the machine that it runs on."""
