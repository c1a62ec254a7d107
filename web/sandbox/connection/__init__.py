"""How a test client connects to the broker: through its web page, or with the vendor's software."""
