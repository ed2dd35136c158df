"""Starting programs, typing at them and waiting for them."""
