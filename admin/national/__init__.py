"""Takes over from the national hub: its files become the directory
(docs/how-to/replace-the-national-hub.md)."""
