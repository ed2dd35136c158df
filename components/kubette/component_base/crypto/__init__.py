"""TLS contexts, keys and certificates, which behave like those of Go's programs.

OpenSSL does the handshakes, but `go_x509` decides whether a certificate is trusted. It takes the place of OpenSSL's
verification as a whole, and forgives none of its errors one by one (`tls_peers.py`). Kubernetes' servers finish the
handshake with any client, and judge its certificate for each request, so that they can respond with 401
(`tls_clients.py`).

Python's `ssl` module offers no way to replace the verification. We do it in Python's own OpenSSL where we can reach
that. It is out of reach from Python 3.15, and wherever `_ssl` is built in, as in uv's Pythons. There, connections that
verify a certificate run on pyOpenSSL, behind the same `ssl` classes (`tls_fallback.py`), and only the order of key
exchanges is lost. A trick that turns itself off may cost speed, but must never change behaviour, so the TLS tests run
both ways. The fallback needs a few names that are not public: two callbacks in `cryptography`'s bindings, and the `ssl`
module's inner connection object and certificate decoder. It is not the only way because it is slower: Python code has
to move every record, and OpenSSL shows a client's certificates only to a callback that runs for every record too. Even
with the bindings called directly, a whole API request takes 6 to 10 % more CPU time.

Our API client opens a connection for each watch, where Go's client uses one HTTP/2 connection. It resumes its TLS
session for five seconds (`tls_resumption.py`), which halves the cost of such a burst.
"""
