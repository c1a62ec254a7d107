"""The results of benchmarks and load tests, as JSON files, tables, charts and HTML pages."""
