"""Opens and migrates SQLite files, for the watch and the web pages."""
