"""The namespaces, cgroups and links that separate a machine from the host."""
