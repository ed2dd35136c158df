"""The manual, the web page and the GitHub action, used as their readers use them."""
