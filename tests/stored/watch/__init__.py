"""The watch's SQLite file."""
