"""The work behind `hubex trace`: find a message's events, and say what happened to the message.

The events come from `hubex watch`, or from log files.
"""
