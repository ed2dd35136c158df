"""Pure: flags, environment and configuration file, and the checked options that they become."""
