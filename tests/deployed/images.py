"""Images without a registry: the hub's by its Dockerfile, and stand-ins for those of others, as
archives of Docker."""

import hashlib
import io
import json
import re
import shutil
import tarfile
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any, Final

from deploy.local.broker_command import cache
from tests.deployed.box import CACHE, RIG, ROOT, outside

FOLDER: Final = CACHE / "images"
UNSTABLE: Final = cache() / "unstable"
OF_THE_MACHINE: Final = ("/etc/pip.conf", "/etc/ssl/certs", "/etc/apt/apt.conf.d")
"""By these a build finds its packages where this machine finds them. None is in the image."""
PATH: Final = "/usr/local/bin:/usr/sbin:/usr/bin"
STAND_INS: Final[dict[str, dict[str, Any]]] = {
    "pause": {"Entrypoint": ["/usr/bin/sleep", "infinity"]},
    "rabbitmq": {
        "Cmd": ["rabbitmq-server"],
        "Env": [
            f"PATH=/usr/lib/rabbitmq/bin:{PATH}",
            "HOME=/var/lib/rabbitmq",
            "LANG=C.UTF-8",
            "RUNNING_UNDER_SYSTEMD=true",
        ],
    },
    "haproxy": {
        "Cmd": ["haproxy", "-W", "-db", "-f", "/usr/local/etc/haproxy/haproxy.cfg"],
        "StopSignal": "SIGUSR1",
    },
    "restic/restic": {"Entrypoint": ["/usr/bin/restic"]},
    "prom/prometheus": {
        "Entrypoint": ["prometheus"],
        "Cmd": ["--config.file=/etc/prometheus/prometheus.yml", "--storage.tsdb.path=/prometheus"],
        "User": "65534",
    },
    "prom/alertmanager": {
        "Entrypoint": ["prometheus-alertmanager"],
        "Cmd": ["--config.file=/etc/alertmanager/alertmanager.yml", "--storage.path=/alertmanager"],
        "User": "65534",
    },
}
"""How each of the makers' images starts its program."""


def build(name: str, source: Path, options: str = "") -> Path:
    """Build an image, from the layers of earlier builds where they fit. Return the folder of its
    layers."""
    _make_base(source if (source / "Dockerfile").exists() else ROOT)
    volumes = " ".join(
        f"--volume={place}:{place}:ro" for place in OF_THE_MACHINE if Path(place).exists()
    )
    folder = FOLDER / name
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    # Without the format of Docker there is no health check.
    outside(f"""buildah build --isolation=chroot --format=docker --pull=never --network=host \
            --layers {volumes} {options} --tag={name} "{source}"
        buildah push --quiet --disable-compression {name} "dir:{folder}" """)
    return folder


def _make_base(checkout: Path) -> None:
    """Make a stand-in for the base image of a checkout's Dockerfile, with the Python that it names.

    The last release may need another Python than this one, for which its packages are locked.
    """
    dockerfile = (checkout / "Dockerfile").read_text()
    base, version = re.findall(r"(?m)^FROM (python:([\d.]+)\S*)$", dockerfile)[-1]
    if base in outside("buildah images --format '{{.Name}}:{{.Tag}}'"):
        return
    python = f"/opt/python{version}"
    steps = f"buildah config --env PATH={PATH} $made"
    if version != (ROOT / ".python-version").read_text().strip():
        steps = f"""rm -rf "{CACHE}/python"
            micromamba create --yes --quiet --override-channels --channel conda-forge \\
                --always-copy --prefix "{CACHE}/python" --relocate-prefix {python} python={version}
            ln -sf /etc/ssl/certs/ca-certificates.crt "{CACHE}/python/ssl/cert.pem"
            buildah add --quiet $made "{CACHE}/python" {python}
            buildah config --env PATH={python}/bin:{PATH} $made"""
    outside(f"""made=$(buildah from scratch); buildah add --quiet $made "{CACHE}/base" /
        {steps}
        buildah commit --quiet --rm --format=docker $made {base}""")


def layers(folder: Path) -> list[Path]:
    """Return the layers of a built image, the base first."""
    return [
        _blob(folder, layer)
        for layer in json.loads((folder / "manifest.json").read_text())["layers"]
    ]


def stand_ins() -> Path:
    """Return an archive with an image for each of STAND_INS, under the names that deploy/ gives
    them."""
    texts = "".join(file.read_text() for file in sorted((ROOT / "deploy").rglob("*.yaml")))
    named = {"pause:1", *re.findall(r"image: (\S+:\S+)", texts)}
    wanted = {
        tag: STAND_INS[name]
        for tag in sorted(named)
        if (name := tag.partition(":")[0]) in STAND_INS
    }
    recipe = RIG / "stand-ins.Dockerfile"
    digest = hashlib.sha256(f"{wanted}{recipe.read_text()}".encode()).hexdigest()[:8]
    if not (file := FOLDER / f"stand-ins-{digest}.tar").exists():
        rabbitmq, others = (
            build(e, UNSTABLE, f'--file="{recipe}" --target={e} --volume={CACHE}/k3/bin:/mnt:ro')
            for e in ("rabbitmq", "others")
        )
        folders = {tag: rabbitmq if tag.startswith("rabbitmq:") else others for tag in wanted}
        _pack(
            file,
            (
                (tag, folders[tag], {"Env": [f"PATH={PATH}"]} | start)
                for tag, start in wanted.items()
            ),
        )
    return file


def archive(name: str, images: Mapping[str, Path]) -> Path:
    """Pack built images, by their tags. Return the archive."""
    file = FOLDER / f"{name}.tar"
    _pack(file, ((tag, folder, {}) for tag, folder in images.items()))
    return file


def _pack(file: Path, images: Iterable[tuple[str, Path, dict[str, Any]]]) -> None:
    """Write each layer once, however many images have it."""
    manifest = []
    with tarfile.open(unfinished := file.with_suffix(".part"), "w") as packed:
        for number, (tag, folder, start) in enumerate(images):
            image = json.loads(
                _blob(
                    folder, json.loads((folder / "manifest.json").read_text())["config"]
                ).read_text()
            )
            image["config"] |= start
            _add(packed, f"{number}.json", image)
            for layer in layers(folder):
                if layer.name not in packed.getnames():
                    packed.add(layer, layer.name)
            manifest.append(
                {
                    "Config": f"{number}.json",
                    "RepoTags": [tag],
                    "Layers": [e.name for e in layers(folder)],
                }
            )
        _add(packed, "manifest.json", manifest)
    unfinished.rename(file)


def _blob(folder: Path, described: Mapping[str, str]) -> Path:
    return folder / described["digest"].partition(":")[2]


def _add(packed: tarfile.TarFile, name: str, value: object) -> None:
    text, entry = json.dumps(value).encode(), tarfile.TarInfo(name)
    entry.size = len(text)
    packed.addfile(entry, io.BytesIO(text))
