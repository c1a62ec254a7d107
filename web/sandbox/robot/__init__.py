"""The robot partner: test clients that `hubex ihm` plays, so that an editor who works alone gets
answers."""
