"""The process `hubex watch`: its rounds, its file and its HTTP server."""
