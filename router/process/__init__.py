"""The router's processes: a supervisor, and the workers that it starts and watches."""
