"""Ships the log to Elasticsearch (docs/how-to/ship-logs.md). Start at `forwarder`."""
