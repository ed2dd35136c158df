"""TLS contexts, keys and certificates, which behave like those of Go's programs."""
