"""The web server of `hubex ihm`, with one folder for each audience. `server` puts them together."""
