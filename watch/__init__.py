"""`hubex watch`: one listener of the event stream that knows which messages wait for their acknowledgement."""
