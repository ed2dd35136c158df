"""Image credential providers: programs that the kubelet runs to get the credentials for a registry."""
