"""Pure: reads and judges certificates as Go 1.26's crypto/x509 does, and fails in its words.

`chains.verify` is the one function that decides whether a certificate is trusted. Every TLS connection calls it in
place of OpenSSL's verification, whose rules differ in both directions.

`cryptography` checks every signature, but its path validation cannot be made to fit. Its policies choose only the rules
for extensions. They cannot admit a certificate of version 1, a CA with an Ed25519 key, or one with an RSA key of
1024 bits, and Go accepts all of those. Its errors are not Go's either.

Reading a certificate is a part of the verdict, so that is done here too. The library's parser refuses some certificates
that Go takes, such as one that spells out a default value. It also takes some that Go refuses, such as one whose key
identifier is critical.

The tests let Go itself judge generated chains and damaged certificates (`tests/unit/component_base/test_go_x509.py`).
"""
