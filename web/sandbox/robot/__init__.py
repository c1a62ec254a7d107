"""The robots: automatic test clients that answer an editor who has no partner to test with."""
