"""The work behind the operators' commands. The package `cli` only parses their options."""
