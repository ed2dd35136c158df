"""What the programs of one machine share: its name, its size, its init and its firewall."""
