"""A made-up machine: its /proc and its control groups, in a folder of a test's own."""

from pathlib import Path


class Machine:
    """`groups` are mounted in `folder`/groups: version 2 there itself, version 1 in a folder for
    each controller."""

    def __init__(self, folder: Path) -> None:
        self.proc, self.groups = folder / "proc", folder / "groups"
        (self.proc / "self").mkdir(parents=True)
        self._mounts = "23 1 254:0 / / rw,relatime - ext4 /dev/vda rw\n"

    def version_2(self, path: str, root: str = "/") -> None:
        """This process's group; `root` is what is mounted, as a container sees no more."""
        self._mount(f"{root} {self.groups} rw,nosuid shared:4 - cgroup2 cgroup2 rw,nsdelegate")
        (self.proc / "self/cgroup").write_text(f"0::{path}\n")

    def version_1(self, path: str, root: str = "/") -> None:
        """The same for the controllers of version 1, beside a version 2 without any."""
        self._mount(f"{root} {self.groups}/cpu,cpuacct rw,nosuid - cgroup cgroup rw,cpu,cpuacct")
        self._mount(f"{root} {self.groups}/memory rw,nosuid - cgroup cgroup rw,memory")
        self._mount(f"/ {self.groups}/unified rw - cgroup2 cgroup2 rw")
        (self.proc / "self/cgroup").write_text(
            f"4:memory:{path}\n3:cpu,cpuacct:{path}\n2:cpuset:/other\n0::/\n"
        )

    def limit(self, file: str, text: str) -> None:
        """A file of a group, as the kernel shows it."""
        (self.groups / file).parent.mkdir(parents=True, exist_ok=True)
        (self.groups / file).write_text(f"{text}\n")

    def _mount(self, mount: str) -> None:
        self._mounts += f"34 23 0:31 {mount}\n"
        (self.proc / "self/mountinfo").write_text(self._mounts)
