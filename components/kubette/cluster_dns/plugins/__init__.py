"""The plugins that a query passes through. `blocks.py` puts them in CoreDNS's order."""
