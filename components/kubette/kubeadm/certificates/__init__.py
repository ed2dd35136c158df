"""Makes, checks and renews certificates, keys and kubeconfig files."""
