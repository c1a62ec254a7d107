"""The SQLite file of acceptance runs, books and reports."""
