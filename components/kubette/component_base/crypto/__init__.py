"""TLS contexts, keys and certificates, which behave like those of Go's programs.

OpenSSL does the handshakes, but `go_x509` decides whether a certificate is trusted. It takes the place of OpenSSL's
verification as a whole, and forgives none of its errors one by one (`tls_peers.py`). Kubernetes' servers finish the
handshake with any client, and judge its certificate for each request, so that they can respond with 401
(`tls_clients.py`).

Python's `ssl` module offers no way to replace the verification, and its OpenSSL cannot be reached in every Python. So
connections run on the OpenSSL inside `cryptography`, behind the `ssl` module's classes (`tls_engine.py`). That needs
two things that are not public: `cryptography`'s bindings, and the `ssl` module's inner connection object.
Python code has to move every record, which costs a small API request up to a tenth of its CPU time.

Our API client opens a connection for each watch, where Go's client uses one HTTP/2 connection. It resumes its TLS
session for five seconds (`tls_resumption.py`), which halves the cost of such a burst.
"""
