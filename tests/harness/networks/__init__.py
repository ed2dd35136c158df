"""Networks that are made of namespaces."""
