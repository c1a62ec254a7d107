"""Takes over from the national hub: its files become the directory (docs/national.md)."""
