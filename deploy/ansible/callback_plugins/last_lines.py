"""Prints what the operator must know below Ansible's recap, as the last lines on the screen.

The playbook gives the lines by `set_stats`, as `last_lines`.
"""

from typing import Any

from ansible.plugins.callback import CallbackBase


class CallbackModule(CallbackBase):
    """The class by which Ansible finds the plugin.

    The plugin needs no setting, because its folder lies beside the playbook.
    """

    CALLBACK_VERSION = 2.0
    CALLBACK_TYPE = "aggregate"
    CALLBACK_NAME = "last_lines"

    def v2_playbook_on_stats(self, stats: Any) -> None:
        for line in stats.custom.get("_run", {}).get("last_lines", ()):
            self._display.display(str(line))
