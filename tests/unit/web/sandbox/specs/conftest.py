from tests.support.specs import address, config, files

__all__ = ["address", "config", "files"]
