"""`./hubex`: what it installs, when it does not, and what it says when it cannot. Everything
outside is a stub."""

import os
import re
import shutil
import subprocess
import sys
from collections.abc import Callable
from functools import partial
from pathlib import Path

import pytest

from tests.support.needs import ONLY_WITH_PIP, optional

ROOT = Path(__file__).parents[3]
LOCKS = ("requirements/hub.lock", "requirements/build.lock", "requirements/dev.lock")
REAL_TOOLS = (
    "sh",
    "cat",
    "dirname",
    "readlink",
    "sha256sum",
    "mkdir",
    "cp",
    "chmod",
    "id",
    "flock",
    "mktemp",
    "rm",
    "ln",
    "sed",
    "tr",
    "wc",
)

PYTHON = """#!/bin/sh
# Is both the machine's python3 and, copied by `-m venv`, the one inside.
echo "$*" >>"$CALLS"
case "$*" in
*ensurepip*) [ -z "$NO_ENSUREPIP" ] ;;
*version_info*) [ -z "$OLD" ] ;;
*python_version*) echo 3.9.2 ;;
*--without-pip*) mkdir -p "$6/bin" && cp "$0" "$6/bin/python" ;;
"-P -m venv"*) mkdir -p "$5/bin" && cp "$0" "$5/bin/python" ;;
*"pip config list") [ -z "$PYTHON_WITH_PIP" ] || exec "$PYTHON_WITH_PIP" "$@" ;;
*".whl/pip install"*)
    echo "PIP_CONFIG_FILE=$PIP_CONFIG_FILE" >>"$CALLS"
    [ -e "${2%/pip}" ] && { [ -z "$INTERRUPT" ] || kill -INT "$PPID"; } ;;
*--require-hashes*) [ -z "$PIP_FAILS_WITH" ] || { echo "$PIP_FAILS_WITH" >&2; exit 1; } ;;
*broker_install*) [ -z "$NO_BROKER" ] || { echo "hubex: RabbitMQ is not installed" >&2; exit 1; } ;;
*"--no-build-isolation"*) for here; do :; done; cp "$CONSOLE" "$here/.venv/bin/hubex" ;;
esac
"""
CONSOLE = '#!/bin/sh\necho "ran in $PWD: $*"\n'

Run = Callable[..., subprocess.CompletedProcess[str]]


def _script(path: Path, text: str) -> Path:
    path.write_text(text)
    path.chmod(0o755)
    return path


@pytest.fixture
def name() -> str:
    """The name of the checkout's folder."""
    return "a checkout"


@pytest.fixture
def checkout(tmp_path: Path, name: str) -> Path:
    folder = tmp_path / name
    (folder / "deploy" / "local").mkdir(parents=True)
    (folder / "requirements").mkdir()
    for file in ("hubex", "pyproject.toml", *LOCKS, "deploy/local/apt_install.sh"):
        shutil.copy(ROOT / file, folder / file)
    return folder


@pytest.fixture
def calls(tmp_path: Path) -> Path:
    """What the stubs were called with, a line each."""
    return tmp_path / "calls"


@pytest.fixture
def run(tmp_path: Path, checkout: Path, calls: Path) -> Run:
    tools = tmp_path / "tools"
    tools.mkdir()
    for name in REAL_TOOLS:
        if real := shutil.which(name):
            (tools / name).symlink_to(real)
    _script(tools / "python3", PYTHON)
    console = _script(tmp_path / "console", CONSOLE)

    def call(
        *arguments: str, stubs: dict[str, str] | None = None, **environment: str
    ) -> subprocess.CompletedProcess[str]:
        for name, text in (stubs or {}).items():
            (tools / name).unlink(missing_ok=True)
            _script(tools / name, text)
        plain = dict.fromkeys(("OLD", "NO_ENSUREPIP", "NO_BROKER"), "")
        calls.write_text("")
        return subprocess.run(
            [str(checkout / "hubex"), *arguments],
            env={
                **plain,
                "PATH": str(tools),
                "TMPDIR": str(tmp_path),  # The stubs are run from it, and /tmp may forbid that.
                "HUBEX_PYTHON": "",
                "CALLS": str(calls),
                "CONSOLE": str(console),
                **environment,
            },
            cwd=tmp_path,
            capture_output=True,
            text=True,
        )

    return call


@pytest.mark.parametrize("script", ["hubex", "deploy/local/apt_install.sh"])
def test_the_launcher_scripts_are_valid_posix_sh(script: str) -> None:
    subprocess.run(["sh", "-n", str(ROOT / script)], check=True)
    assert os.access(ROOT / "hubex", os.X_OK)


def test_the_ci_script_is_valid_bash() -> None:
    subprocess.run(["bash", "-n", str(ROOT / ".ci" / "run")], check=True)


def test_the_launcher_installs_hashed_dependencies_and_runs_hubex_in_the_current_folder(
    run: Run, calls: Path, tmp_path: Path
) -> None:
    done = run("send", "a b", "--as", "x")
    assert (done.returncode, done.stdout) == (0, f"ran in {tmp_path}: send a b --as x\n")
    pip = [line for line in calls.read_text().splitlines() if "pip install" in line]
    assert len(pip) == 2
    assert (
        "--require-hashes -r" in pip[0]
        and "/requirements/hub.lock" in pip[0]
        and "requirements/build.lock" in pip[0]
    )
    assert "--no-build-isolation -e" in pip[1]
    # Otherwise pip 23 resolves anew what is required with an extra, and each release of such a
    # package breaks the lock.
    assert all("--no-deps" in line for line in pip)


@pytest.mark.parametrize("changed", ["pyproject.toml", *LOCKS[:2]])
def test_the_launcher_reinstalls_only_when_its_dependency_files_change(
    run: Run, calls: Path, checkout: Path, changed: str
) -> None:
    run("run")
    assert run("run").returncode == 0
    assert calls.read_text() == ""
    (checkout / changed).write_text("# changed")
    assert run("run").returncode == 0
    assert "pip install" in calls.read_text()


@pytest.mark.parametrize("is_old_one_gone", [True, False])
def test_the_launcher_makes_the_venv_again_when_its_python_is_another_program(
    run: Run, calls: Path, checkout: Path, tmp_path: Path, is_old_one_gone: bool
) -> None:
    # As in a real venv, `python` leads through the system's `python3` to one version's program.
    old, new = (_script(tmp_path / name, PYTHON) for name in ("python3.14", "python3.15"))
    (system := tmp_path / "python3").symlink_to(old)
    (inside := checkout / ".venv/bin/python").parent.mkdir(parents=True)
    inside.symlink_to(system)
    assert run("run").returncode == 0
    assert run("run").returncode == 0 and calls.read_text() == ""

    system.unlink()
    system.symlink_to(new)
    if is_old_one_gone:
        old.unlink()
    assert run("run").returncode == 0
    assert "-m venv --clear" in calls.read_text() and "pip install" in calls.read_text()
    assert run("run").returncode == 0 and calls.read_text() == ""


def test_the_launcher_makes_the_venv_again_when_its_python_is_gone(
    run: Run, calls: Path, checkout: Path
) -> None:
    run("run")
    (checkout / ".venv/bin/python").unlink()
    assert run("run").returncode == 0
    assert "-m venv --clear" in calls.read_text() and "pip install" in calls.read_text()


def test_the_launcher_makes_the_venv_again_when_its_python_is_too_old_for_a_new_release(
    run: Run, calls: Path, checkout: Path
) -> None:
    run("run")
    _script(checkout / ".venv/bin/python", PYTHON.replace('[ -z "$OLD" ]', "false"))
    (checkout / "pyproject.toml").write_text("# changed")
    assert run("run").returncode == 0
    assert "-m venv --clear" in calls.read_text()


def test_the_launcher_prefers_the_python_of_the_file_python_version(
    run: Run, checkout: Path
) -> None:
    name = f"python{(ROOT / '.python-version').read_text().strip()}"
    assert run("run", stubs={name: f"{PYTHON}# {name}\n"}).returncode == 0
    assert name in (checkout / ".venv/bin/python").read_text()


def test_the_launcher_installs_dev_dependencies_only_for_test_and_bench(
    run: Run, calls: Path, checkout: Path
) -> None:
    for words, installed in (
        ("demo", 0),
        ("test --help", 0),
        ("test", 1),
        ("bench micro", 0),
        ("test", 0),
    ):
        assert run(*words.split()).returncode == 0
        assert calls.read_text().count("requirements/dev.lock") == installed, words
    (checkout / LOCKS[-1]).write_text("# changed")
    run("demo")
    assert "pip install" not in calls.read_text()
    run("bench", "micro")
    assert calls.read_text().count("pip install") == 1


def test_the_launcher_does_not_mark_a_failed_installation_as_complete(
    run: Run, calls: Path, checkout: Path
) -> None:
    run("run")
    (checkout / "pyproject.toml").write_text("# changed")
    _script(
        checkout / ".venv" / "bin" / "python", '#!/bin/sh\ncase "$*" in *install*) exit 1;; esac\n'
    )
    done = run("run")
    assert (done.returncode, done.stdout) == (2, "")
    assert done.stderr.splitlines()[-1] == "hubex: the dependencies could not be installed"
    assert not (checkout / ".venv" / "hub.stamp").exists()


def test_the_launcher_removes_the_metadata_of_a_half_unpacked_package_so_that_pip_repeats_it(
    run: Run, checkout: Path
) -> None:
    run("run")
    packages = checkout / ".venv/lib/python3.14/site-packages"
    for name in ("whole-1.dist-info/INSTALLER", "half-1.dist-info/METADATA"):
        (packages / name).parent.mkdir(parents=True)
        (packages / name).touch()
    (checkout / ".venv/hub.stamp").unlink()
    assert run("run").returncode == 0
    assert [folder.name for folder in packages.iterdir()] == ["whole-1.dist-info"]


def test_the_launcher_refuses_a_python_older_than_the_minimum_supported_version(run: Run) -> None:
    done = run("--help", OLD="1")
    assert (done.returncode, done.stdout) == (2, "")
    assert done.stderr.startswith("hubex: Python 3.14 or newer is needed; python3 is 3.9.2. See ")


@pytest.mark.parametrize(
    "name",
    [
        "hubex[1]",
        "CHU\\xavier x",
        "the $HOME",
        "a:b",
        "two\nlines",
        "blank ",
        "l'" + "long" * 30,
        os.fsdecode("été".encode("latin-1")),
    ],
    ids=ascii,
)
def test_the_launcher_refuses_a_path_that_pip_cannot_use_before_it_installs_anything(
    run: Run, checkout: Path
) -> None:
    # A stub runs the real Python, because the launcher skips a HUBEX_PYTHON that lacks ensurepip.
    real_python = {"python3": '#!/bin/sh\nexec "$PYTHON" "$@"\n'}
    done = run("demo", stubs=real_python, PYTHON=sys.executable)
    assert done.returncode == 2
    assert re.fullmatch("hubex: clone hubex elsewhere: this path .{1,40}\n", done.stderr)
    assert not (checkout / ".venv").exists()


@pytest.mark.parametrize("name", ["banc d'essai/C#", "[1] (é)/hubex", "long" * 30])
def test_the_launcher_accepts_an_unusual_path_that_pip_can_use(run: Run) -> None:
    assert run("demo").returncode == 0


def test_the_launcher_hides_the_callers_packages_and_turns_off_only_pips_user_setting(
    run: Run, tmp_path: Path
) -> None:
    show = 'echo "${PYTHONPATH-unset} $PIP_USER $PIP_PROXY"'
    python = PYTHON.replace('echo "$*" >>', f'{show} >>"$CALLS.settings"; echo "$*" >>')
    (tmp_path / "console").write_text(f"#!/bin/sh\n{show}\n")
    done = run("run", stubs={"python3": python}, PYTHONPATH="/other", PIP_USER="1", PIP_PROXY="p")
    assert done.stdout == "unset 0 p\n"
    assert set((tmp_path / "calls.settings").read_text().splitlines()) == {"unset 0 p"}


@ONLY_WITH_PIP
class TestSettingsThatSendPipElsewhere:
    """The real pip reads the settings."""

    @pytest.fixture
    def pip_conf(self, tmp_path: Path) -> Path:
        file = tmp_path / "pip.conf"
        # Empty values hide those of this machine's /etc/pip.conf.
        file.write_text("[DEFAULT]\ntarget =\nprefix =\nroot =\n[global]\n[install]\n")
        return file

    @pytest.fixture
    def run(self, run: Run, pip_conf: Path) -> Run:
        return partial(run, PYTHON_WITH_PIP=sys.executable, PIP_CONFIG_FILE=str(pip_conf))

    @pytest.mark.parametrize("variable", ["PIP_TARGET", "PIP_PREFIX", "PIP_ROOT"])
    def test_the_launcher_names_the_variable_and_installs_only_once_it_is_unset(
        self, run: Run, calls: Path, variable: str
    ) -> None:
        done = run("demo", **{variable: "/elsewhere"})
        assert done.returncode == 2
        assert done.stderr == f"hubex: unset {variable}: pip would install outside .venv\n"
        assert "pip install" not in calls.read_text()
        assert run("demo").returncode == 0

    @pytest.mark.parametrize("setting", ["target", "prefix"])
    @pytest.mark.parametrize("section", ["[global]", "[install]"])
    def test_the_launcher_names_the_setting_of_pip_conf_and_says_nothing_else(
        self, run: Run, calls: Path, pip_conf: Path, section: str, setting: str
    ) -> None:
        lines = f"{section}\n{setting} = /l'autre dossier\ntimeout = 60\ntrusted-host = mirror"
        pip_conf.write_text(pip_conf.read_text().replace(section, lines))
        done = run("demo")
        assert done.returncode == 2
        assert done.stderr == (
            f"hubex: remove the setting '{setting}' from pip.conf: "
            "pip would install outside .venv\n"
        )
        assert "pip install" not in calls.read_text()

    @pytest.mark.parametrize("other", ["PIP_QUIET", "PIP_ISOLATED", "PIP_GLOBAL", "PIP_SITE"])
    def test_the_launcher_finds_a_setting_that_another_hides_from_pips_list(
        self, run: Run, pip_conf: Path, other: str
    ) -> None:
        assert "PIP_TARGET" in run("demo", PIP_TARGET="/elsewhere", **{other: "1"}).stderr
        pip_conf.write_text(f"{pip_conf.read_text()}target = /elsewhere\n")
        assert "'target'" in run("demo", **{other: "1"}).stderr

    @pytest.mark.parametrize("command", ["demo", "test", "bench micro"])
    def test_the_launcher_refuses_a_later_setting_only_for_a_command_that_may_run_pip(
        self, run: Run, calls: Path, command: str
    ) -> None:
        run("--version")
        assert run("--version", PIP_TARGET="/elsewhere").returncode == 0
        assert run(*command.split(), PIP_TARGET="/elsewhere").returncode == 2
        assert calls.read_text() == "-P -m pip config list\n"

    def test_the_launcher_accepts_settings_that_move_no_installation(
        self, run: Run, pip_conf: Path
    ) -> None:
        pip_conf.write_text(f"{pip_conf.read_text()}[download]\ntarget = /elsewhere\n")
        assert run("demo", PIP_TARGET="", PIP_ROOT_USER_ACTION="ignore").returncode == 0


@pytest.mark.parametrize("locale", ["C", "fr_XX.UTF-8"])
def test_the_launcher_gives_python_utf_8_and_the_callers_language_if_the_locale_has_no_accents(
    run: Run, tmp_path: Path, locale: str
) -> None:
    """Python reads file names in the locale's encoding."""
    program = "import locale, os; print(locale.getencoding(), os.environ['LC_MESSAGES'])"
    (tmp_path / "console").write_text(f'#!/bin/sh\n"$PYTHON" -I -S -c "{program}"\n')
    assert (
        run("run", LC_ALL=locale, PYTHON=os.path.realpath(sys.executable)).stdout
        == f"UTF-8 {locale}\n"
    )


@pytest.mark.parametrize("command", ["demo", "test", "local up"])
def test_the_launcher_refuses_at_once_to_keep_a_broker_in_a_folder_without_permissions(
    run: Run, calls: Path, checkout: Path, command: str
) -> None:
    """There every file is executable, and chmod changes nothing."""
    lock = _script(checkout / ".hubex-install.lock", "")
    assert run(*command.split()).returncode == 0, "a clone that was copied from there works"

    lock.chmod(0o777)
    done = run(*command.split(), stubs={"chmod": "#!/bin/sh\n"})
    assert (done.returncode, calls.read_text()) == (2, "")
    assert done.stderr == (
        "hubex: this folder keeps no file permissions: clone hubex onto another disk\n"
    )
    assert run("validate", "case.json").returncode == 0


def test_the_launcher_explains_a_missing_venv_module(run: Run) -> None:
    done = run("--help", NO_ENSUREPIP="1")
    assert done.returncode == 2
    assert done.stderr == "hubex: Python's venv is missing: apt-get install python3-venv\n"


@pytest.mark.parametrize("command", ["demo", "local up", "bench run"])
def test_the_launcher_reports_a_missing_rabbitmq_for_commands_that_start_a_broker(
    run: Run, command: str
) -> None:
    done = run(*command.split(), NO_BROKER="1")
    assert (done.returncode, done.stdout) == (2, "")
    assert done.stderr.splitlines()[-1] == "hubex: RabbitMQ is not installed"


@pytest.mark.parametrize("hub", ["--hub a", "--hub=a"])
def test_the_launcher_needs_no_rabbitmq_and_no_tools_to_load_a_running_hub(
    run: Run, hub: str
) -> None:
    done = run("bench", "run", *hub.split(), NO_BROKER="1")
    assert done.returncode == 0
    assert "tests and benches" not in done.stderr


def test_the_launcher_suggests_a_docker_command_when_rabbitmq_is_missing(
    run: Run, checkout: Path
) -> None:
    done = run("demo", "--once", NO_BROKER="1", stubs={"docker": "#!/bin/sh\n"})
    assert done.returncode == 2
    assert f"docker run --rm -it -v '{checkout}':/hubex" in done.stderr.splitlines()[-1]
    assert done.stderr.endswith("./hubex demo --once\n")


@pytest.mark.parametrize(
    "command, needed",
    [
        ("test", False),
        ("bench chaos --minutes 1", True),
        ("local up --nodes 3 --netns", True),
        ("local up", False),
    ],
)
def test_the_launcher_warns_about_missing_iproute2_only_for_commands_that_need_it(
    run: Run, command: str, needed: bool
) -> None:
    done = run(*command.split())
    assert done.returncode == 0 and ("ip (iproute2) is missing" in done.stderr) == needed
    assert "iproute2" not in run(*command.split(), stubs={"ip": "#!/bin/sh\n"}).stderr


@pytest.mark.parametrize(
    "command", ["topology plan", "local down", "local status", "bench micro", "test"]
)
def test_the_launcher_runs_commands_that_start_no_broker_without_rabbitmq(
    run: Run, command: str
) -> None:
    assert run(*command.split(), NO_BROKER="1").returncode == 0


APT = """#!/bin/sh
# Runs the packages' installation scripts as dpkg does: with the PATH that apt gives it.
echo "apt-get $* [$DEBIAN_FRONTEND]" >>"$CALLS"
for word; do
    case $word in DPkg::Path=*) PATH=${word#*=}:$PATH sh -c "$SCRIPTS" ;; esac
done
"""
SCRIPTS = """
systemctl --system daemon-reload; deb-systemd-invoke restart rsyslog.service
invoke-rc.d haproxy start
service rabbitmq-server stop; systemctl preset rabbitmq-server
"""
SERVICE_TOOLS = ("systemctl", "deb-systemd-invoke", "invoke-rc.d", "service", "update-rc.d")
TOUCHED = '#!/bin/sh\necho "touched: $0 $*" >>"$CALLS"\n'
INSTALLING = {
    "apt-get": APT,
    "apt-cache": "#!/bin/sh\n",
    "id": "#!/bin/sh\necho 0\n",
} | dict.fromkeys(SERVICE_TOOLS, TOUCHED)


@pytest.mark.parametrize(
    "words",
    [
        "",
        "--help",
        "-h",
        "test --help",
        "test -h",
        "test tests/broker --help",
        "demo --help",
        "bench help chaos",
        "local",
        "local up --lb --netns --help",
        "bench",
        "bench chaos -h",
    ],
)
def test_the_launcher_installs_no_system_package_when_asked_for_help(
    run: Run, calls: Path, words: str
) -> None:
    run(*words.split(), NO_ENSUREPIP="1", NO_BROKER="1", stubs=INSTALLING)
    apt_calls = [line for line in calls.read_text().splitlines() if line.startswith("apt-get")]
    assert all(" download python3-pip-whl " in line for line in apt_calls)
    done = run(*words.split(), NO_BROKER="1", stubs=INSTALLING)
    assert (done.returncode, done.stdout.count("ran in")) == (0, 1)
    assert "apt-get" not in calls.read_text() and "missing" not in done.stderr


def test_the_launcher_installs_system_packages_without_touching_services(
    run: Run, calls: Path, tmp_path: Path
) -> None:
    """Not by what packages call, nor afterwards; whoever calls the same tools elsewhere reaches
    them."""
    run("bench", "chaos", stubs=INSTALLING, SCRIPTS=SCRIPTS)
    said = calls.read_text()
    (line,) = (
        line for line in said.splitlines() if line.startswith("apt-get") and " iproute2" in line
    )
    # Nor is a running service given another version, or removed for a package's sake.
    assert "--no-upgrade --no-remove" in line
    assert "touched" not in said
    assert not list(tmp_path.glob("tmp.*")), "its own tools are gone"


def test_the_launcher_installs_no_system_package_without_root_or_sudo(
    run: Run, calls: Path
) -> None:
    stubs = {"apt-get": APT, "id": "#!/bin/sh\necho 1000\n", "sudo": "#!/bin/sh\nexit 1\n"}
    done = run("bench", "chaos", stubs=stubs)
    assert "apt-get" not in calls.read_text()
    assert "ip (iproute2) is missing" in done.stderr


APT_WITHOUT_ROOT = """#!/bin/sh
# Downloads a package only if its lists know it. It cannot update the machine's lists.
echo "apt-get $*" >>"$CALLS"
for word; do
    case $word in Dir::State::Lists=*) lists=${word#*=} ;; esac
done
case "$*" in
*" update") [ -d "$lists" ] && : >"$lists/Packages" && [ -z "$BROKEN_SOURCE" ] ;;
*" download python3-pip-whl")
    [ -n "$HAS_LISTS" ] || [ -e "$lists/Packages" ] || exit 100
    : >python3-pip-whl_1_all.deb
    [ -z "$WRONG_HASH" ] ;;
*) exit 100 ;;
esac
"""
DPKG_DEB = """#!/bin/sh
wheels=$3/usr/share/python-wheels
[ -e "$2" ] && mkdir -p "$wheels" && : >"$wheels/pip-1-py3-none-any.whl"
"""


@pytest.fixture
def run_on_bare_debian(run: Run) -> Run:
    """Like `run`, for a user who has neither root, sudo nor python3-venv.

    tests/support/first_run.sh does the same on a real Debian.
    """
    stubs = {"apt-get": APT_WITHOUT_ROOT, "dpkg-deb": DPKG_DEB, "id": "#!/bin/sh\necho 1000\n"}
    return partial(run, stubs=stubs, NO_ENSUREPIP="1")


@pytest.mark.parametrize("command", ["demo", "--help"])
@pytest.mark.parametrize(
    ("machine", "updates"),
    [({"HAS_LISTS": "1"}, 0), ({}, 1), ({"BROKEN_SOURCE": "1"}, 1), ({"TMPDIR": "/nowhere"}, 1)],
    ids=["with lists", "without lists", "with a broken source", "with a missing TMPDIR"],
)
def test_the_launcher_downloads_the_distributions_pip_if_it_cannot_install_python3_venv(
    run_on_bare_debian: Run,
    calls: Path,
    tmp_path: Path,
    command: str,
    machine: dict[str, str],
    updates: int,
) -> None:
    done = run_on_bare_debian(command, **machine)
    assert (done.returncode, done.stdout) == (0, f"ran in {tmp_path}: {command}\n")
    called = calls.read_text()
    assert "pip-1-py3-none-any.whl/pip install --isolated" in called
    assert "PIP_CONFIG_FILE=/dev/null" in called, "no pip.conf can send pip itself elsewhere"
    assert called.count(" update\n") == updates
    assert called.count("apt-get") == called.count("AllowUnauthenticated=false")
    assert not list(tmp_path.glob("tmp.*")), "the download is deleted"


def test_the_launcher_does_not_run_a_pip_that_apt_could_not_verify(
    run_on_bare_debian: Run, calls: Path, tmp_path: Path
) -> None:
    done = run_on_bare_debian("demo", WRONG_HASH="1")
    assert done.returncode == 2
    assert done.stderr == "hubex: Python's venv is missing: apt-get install python3-venv\n"
    assert "pip install" not in calls.read_text()
    assert not list(tmp_path.glob("tmp.*")), "the download is deleted"


def test_the_launcher_downloads_pip_again_only_if_its_installation_was_interrupted(
    run_on_bare_debian: Run, calls: Path, checkout: Path
) -> None:
    assert run_on_bare_debian("demo", INTERRUPT="1").returncode != 0
    assert run_on_bare_debian("demo").returncode == 0
    assert "python3-pip-whl" in calls.read_text()

    (checkout / "pyproject.toml").write_text("# changed")
    assert run_on_bare_debian("demo").returncode == 0
    assert "python3-pip-whl" not in calls.read_text()


def test_the_launcher_installs_python3_venv_where_it_may_and_then_downloads_no_pip(
    run: Run, calls: Path
) -> None:
    python = PYTHON.replace('[ -z "$NO_ENSUREPIP" ]', '[ -e "$CALLS.installed" ]')
    done = run("demo", stubs=INSTALLING | {"python3": python}, SCRIPTS=': >"$CALLS.installed"')
    assert done.returncode == 0
    assert "python3-venv" in calls.read_text()
    assert "python3-pip-whl" not in calls.read_text()


@optional(bool(shutil.which("git")), "git")
def test_the_launcher_keeps_its_bytes_in_a_checkout_whose_git_converts_line_ends(
    tmp_path: Path,
) -> None:
    for name in (".gitattributes", "hubex"):
        shutil.copy(ROOT / name, tmp_path)
    for command in ("init --quiet", "add .", "checkout-index --all --prefix=copy/"):
        subprocess.run(
            ["git", "-c", "core.autocrlf=true", *command.split()],
            cwd=tmp_path,
            env={"PATH": os.environ["PATH"]},  # A hook's GIT_DIR would name the real repository.
            check=True,
        )
    assert (tmp_path / "copy" / "hubex").read_bytes() == (ROOT / "hubex").read_bytes()


@pytest.mark.parametrize(
    ("error", "shown"),
    [
        (
            "403 for url: https://u:KEY@pypi.test:81/KEY/a.whl",
            "403 for url: https://pypi.test:81/…",
        ),
        ("broken by 'Timeout(pypi.test)': /KEY/simple/a/", "broken by 'Timeout(pypi.test)': /…"),
        ("Permission denied: '/srv/a'", "Permission denied: '/srv/a'"),
    ],
)
def test_the_launcher_shows_pips_error_without_the_path_of_a_mirror(
    run: Run, error: str, shown: str
) -> None:
    done = run("version", PIP_FAILS_WITH=error)
    assert done.returncode == 2
    assert done.stderr.endswith(f"{shown}\nhubex: the dependencies could not be installed\n")
