"""Flags, subcommands and shell completion, as upstream's programs have them."""
