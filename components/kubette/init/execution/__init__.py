"""How init starts the processes of a unit, and finds them again."""
