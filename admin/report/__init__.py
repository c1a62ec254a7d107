"""Implements `hubex report` and the report's pages, from the history that `hubex watch` keeps.

See docs/how-to/report-on-the-service.md.
"""
