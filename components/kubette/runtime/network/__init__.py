"""The network of pods: their addresses, their links and the ports that lead to them."""
