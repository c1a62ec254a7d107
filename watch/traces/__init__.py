"""The parts of `watch.index`: compressed blocks of events, and what finds an event among them."""
