"""The counterpart of CoreDNS. It resolves the cluster's names, and forwards other queries to upstream servers.

Cluster DNS has a chain of plugins for each server block, in CoreDNS's order (`blocks.py`). A reload builds the new
configuration beside the old one, and keeps the sockets. dnslib reads and writes all DNS messages. dnspython only parses
zone files, because it knows every type of record and names the line of a mistake.
"""
