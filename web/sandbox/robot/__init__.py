"""The robots: automatic test clients that answer a vendor who has no partner to test with."""
