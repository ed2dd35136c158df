"""Encryption at rest (--encryption-provider-config): values in etcd can be read only with the keys."""
