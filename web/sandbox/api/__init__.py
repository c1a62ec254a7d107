"""The HTTP handlers behind a client's pages. `client` lists their routes."""
