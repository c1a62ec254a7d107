"""The HTTP handlers behind a client's pages. `routes` lists their URLs."""
