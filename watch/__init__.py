"""`hubex watch`, the process that finds messages which wait too long for their recipient.

The routers publish an event about each message to the stream `hub.events`. The watch reads the
stream (`listening`), stores it in SQLite (`store`), and asks the broker about each inbox
(`readings`). From both it computes each client's status (`client_status`), and asks the routers to
notify the senders of late messages (`notices`). `run` connects these parts.
"""
