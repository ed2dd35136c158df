"""Where our programs and files are, and how a foreign program replaces one of them."""
