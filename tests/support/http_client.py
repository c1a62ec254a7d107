"""An HTTP client for tests, which shares no code with the hub's own."""

import urllib.request


def opener() -> urllib.request.OpenerDirector:
    """Return an opener of plain HTTP that uses no proxy, and raises HTTPError for a redirect."""
    director = urllib.request.OpenerDirector()
    director.add_handler(urllib.request.HTTPHandler())
    director.add_handler(urllib.request.HTTPErrorProcessor())
    director.add_handler(urllib.request.HTTPDefaultErrorHandler())
    director.add_handler(urllib.request.UnknownHandler())
    return director
