"""Builds a client's starter kit: the files that a vendor needs to connect for the first time.

A kit has certificates, sample messages, three example programs, a README with the steps to follow,
and the French documents.
"""

import io
import zipfile
from collections.abc import Iterator, Mapping
from datetime import datetime
from pathlib import Path
from typing import Final

import orjson

from admin.models.fields import Models
from admin.route import decision_about
from deploy.pki.stores import PASSWORD, key_store, split, trust_store
from router.core.directory.clients import Client, Format, Naming
from router.core.directory.vhost_view import Directory
from router.core.directory.vhosts import IN_ALL_PERIMETERS
from router.core.routing.decisions import Forward, Relay, Rules
from router.settings.config import Config
from router.settings.pack_folders import pack_folder
from router.settings.sections import host_and_port
from validators import Pack
from web.sandbox.specs import clients
from web.sandbox.specs.asyncapi import ACK_MODEL, sendable
from web.sandbox.specs.documents import french_pages
from web.sandbox.specs.samples import new_case_number, sample_message

SECRET: Final = ("cle.pem", "certificat.p12")
"""The files of a kit that contain the private key, and that only their owner may read."""
COMMANDS: Final = {
    "Python": (
        "python3 -I -m venv .venv && .venv/bin/pip install pika && .venv/bin/python client.py"
    ),
    "Node": "npm install amqplib @xmldom/xmldom && node client.js",
    "Java": "mvn -q dependency:copy-dependencies -DoutputDirectory=lib"
    ' && java -Dstdout.encoding=UTF-8 -cp "lib/*" Client.java',
}
"""The shell command that runs each example program from the kit's folder."""
_FIRST: Final = ("RC-EDA", "RS-EDA")
_SAMPLES: Final = "exemples"
_DOCUMENTS: Final = "documentation"
_CLIENTS: Final = """\
3. Lancez un des trois clients, un seul à la fois. Il envoie un exemple, lit vos files et acquitte :

   ```sh
   {commands}
   ```

   Il faut Python 3.14, Node 26 ou Java 25, ou plus récent. Sur Debian et Ubuntu, la première \
commande demande
   le paquet `python3-venv`.
   Les plus anciennes versions éprouvées : pika {PIKA} ; amqplib {AMQPLIB} et
   xmldom {XMLDOM} ; amqp-client {AMQP_CLIENT} et gson {GSON}.
4. Vous devez lire `envoyé`, puis `acquitté`. Un message refusé donne `non remis`, avec sa cause.
5. Envoyez vos messages : `.venv/bin/python client.py mon-message.json`. Le client leur donne un \
identifiant et des
   dates. `exemples/` en a un de chaque modèle que le hub accepte de vous. S'il manque, vous ne \
pouvez envoyer
   d'exercice à personne : voyez l'exploitant.

## Les cinq règles

Les trois clients les tiennent : cherchez « règle » dans leur code. Leur dossier `boite/` tient \
lieu de base de données.
Il garde les messages en clair et ne se vide pas seul.

| règle | ce que fait le client |
|---|---|
| 1. Publier avec confirmation | garde le message dans `a-envoyer/`, et le renvoie tel quel \
après une coupure ou 30 s |
| 2. Lire les trois files de chaque vhost | ne fait `basic.ack` qu'une fois le message dans \
`recus/` |
| 3. Traiter une seule fois | écrit `doublon` pour un message qui est déjà dans `recus/`, \
avec le même émetteur, le même identifiant et le même contenu |
| 4. Acquitter | répond par un RC-REF, et écrit toutes les 30 s ce qui reste `sans acquittement` |
| 5. Montrer les erreurs | écrit `non remis`, puis une faute par ligne |

Le client envoie un message par aller-retour, ce qui garde l'ordre des messages.
Les positions et leurs acquittements attendent dans `positions-a-envoyer/`, et passent en dernier,
par lots de 100 au plus.

`en retard, téléphonez` n'est pas un refus : le message peut encore arriver, et reste `sans \
acquittement`.
Pendant une alarme du broker, le client écrit `envoi suspendu`, lit toujours ses files, et \
reprend seul.
Si la machine du hub meurt, il écrit `reconnexion` et passe à l'adresse suivante en 20 s environ.

## Pour aller plus loin

- [Les erreurs du premier jour]({documents}/premier-jour.md) : `ACCESS_REFUSED`, `NOT_ALLOWED`, \
échec TLS, rien
  n'arrive. Cette page donne aussi les réglages qui font changer d'adresse en 20 s.
- [Un échange, pas à pas]({documents}/echange.md), avec son diagramme et ses messages.
- [Le protocole]({documents}/protocole.md) et [les codes d'erreur]({documents}/codes-d-erreur.md).
- [Le robot]({documents}/robot.md) et [la recette]({documents}/recette.md)."""


def kit(
    config: Config, all_rules: Mapping[str, Rules], vhost: str, client: Client, identity: bytes
) -> dict[str, bytes]:
    """Return the files of a client's starter kit by name.

    The example programs send on `vhost`, and also read each other vhost of `all_rules` on which the
    client receives. `identity` is the client's certificate and key in PEM, or b"" to build a kit
    without them.

    Raises PkiError, or OSError if the file of certificate authorities cannot be read.
    """
    rules = all_rules[vhost]
    directory = all_rules[vhost].directory
    read = dict.fromkeys([vhost, *filter(client.receives_on, all_rules)])
    models = {
        name: Models(pack_folder(all_rules[name].pack.name, config.packs.folder)) for name in read
    }
    robot = robot_for(config, directory, client)
    samples = dict(_samples(rules, client, robot, models[vhost]))
    names = {model: f"{_SAMPLES}/{model}.{client.wire_format}" for model in samples}
    acknowledged = (
        model
        for model in (*_FIRST, *samples)
        if model in samples and model not in IN_ALL_PERIMETERS
    )
    sample = next((names[model] for model in acknowledged), "mon-message.json")
    address = config.broker.public_address or host_and_port(config.broker.host, config.broker.port)
    has_step = {name: "step" in models[name].by_name[ACK_MODEL] for name in read}
    facts = clients.facts(client, has_step, address, sample, rules.max_message_bytes)
    others = {name: all_rules[name].pack.name for name in read if name != vhost}
    authorities = Path(config.broker.ca_file).read_bytes() if config.broker.ca_file else b""
    readme = _readme_lines(
        client, facts | {"ROBOT": robot}, others, bool(identity), bool(authorities)
    )
    return {
        "LISEZMOI.md": "".join(f"{line}\n" for line in readme).encode(),
        **(_identity(client, identity) if identity else {}),
        **(
            {"autorite.pem": authorities, "autorite.p12": trust_store(authorities)}
            if authorities
            else {}
        ),
        **{name: clients.filled(name, facts).encode() for name in clients.NAMES},
        **{names[model]: body for model, body in samples.items()},
        **{f"{_DOCUMENTS}/{name}": page.encode() for name, page in french_pages().items()},
    }


def robot_for(config: Config, directory: Directory, client: Client) -> str:
    """Return the id of the robot to which a client should write first, or "" if there is none.

    A robot is a test client that answers automatically. Only robots of the health service (whose
    ids start with `fr.health.`) are chosen, because they may receive every type of message. The
    client must be allowed to write to the robot. A robot on the client's own vhost is preferred.
    """
    routes = filter(None, map(directory.route, config.ihm.robots))
    played = (
        route
        for route in routes
        if route.reader.test and not route.reader.is_bench and route.vhost in config.ihm.vhosts
    )
    usable = [
        route
        for route in played
        if route.reader.is_health and client.may_exchange_with(route.reader)
    ]
    return min(usable, key=lambda route: route.vhost != directory.vhost).reader.id if usable else ""


def zipped(files: Mapping[str, bytes]) -> bytes:
    """Return a ZIP archive of these files."""
    buffer = io.BytesIO()
    with zipfile.ZipFile(buffer, "w", zipfile.ZIP_DEFLATED) as archive:
        for name, content in files.items():
            archive.writestr(name, content)
    return buffer.getvalue()


def _identity(client: Client, content: bytes) -> dict[str, bytes]:
    certificate, key = split(content)
    return {
        "certificat.pem": certificate,
        "cle.pem": key,
        "certificat.p12": key_store(content, client.id),
    }


def _samples(
    rules: Rules, client: Client, robot: str, models: Models
) -> Iterator[tuple[str, bytes]]:
    """Yield the name of each model that the hub would deliver for the client, with a sample.

    A sample is addressed to the robot if possible. Otherwise a client of the health service writes
    to itself, and a client of any other service (such as fire) writes to one of the health service.
    """
    directory = rules.directory
    now = datetime.now().astimezone()
    others = (
        [client.id]
        if client.is_health
        else [other.id for other in directory.clients if other.is_health]
    )
    case_number = new_case_number()
    for case in (each for each in sendable(models, client) if directory.carries(each.model)):
        for recipient in filter(None, (robot, *others)):
            body = sample_message(models, rules.pack, case, client.id, recipient, case_number)
            body = _written_for(client, rules.pack, body)
            decision = decision_about(rules, client, body, now)
            if isinstance(decision, Forward) or (
                isinstance(decision, Relay) and not decision.left_out
            ):
                yield case.model, body
                break


def _written_for(client: Client, pack: Pack, body: bytes) -> bytes:
    if client.wire_format is Format.XML:
        return pack.xml.write_message(body)
    return orjson.dumps(orjson.loads(body), option=orjson.OPT_INDENT_2 | orjson.OPT_APPEND_NEWLINE)


# ---- the order of steps --------------------------------------------------------------------------


def _readme_lines(
    client: Client,
    facts: Mapping[str, str],
    others: Mapping[str, str],
    has_identity: bool,
    has_authorities: bool,
) -> Iterator[str]:
    """Yield the lines of the kit's French README, LISEZMOI.md.

    `others` has the pack's name for each further vhost that the example programs read.
    """
    common_name = " ou ".join(f"`{login}`" for login in client.users)
    yield f"# Raccorder {client.id}\n"
    yield "| | |\n|---|---|"
    yield f"| adresse | `{facts['HOST']}:{facts['PORT']}` (AMQP 0-9-1, TLS) |"
    yield f"| vhost | `{facts['VHOST']}` |"
    for vhost, pack in others.items():
        yield f"| autre vhost à lire | `{vhost}`, modèles {pack} |"
    yield f"| publier | échange `hubsante`, clés `{facts['KEY_MESSAGE']}`, `{facts['KEY_ACK']}` |"
    if facts["ROBOT"]:
        yield (
            f"| premier destinataire | `{facts['ROBOT']}`, un robot qui acquitte et répond : "
            "il reçoit les exemples |"
        )
    yield (
        f"| lire | `{facts['QUEUE_MESSAGE']}`, `{facts['QUEUE_ACK']}`, `{facts['QUEUE_INFO']}` |\n"
    )
    if others:
        yield (
            f"Les clients envoient vos messages sur `{facts['VHOST']}`, "
            "et lisent ces trois files sur chaque vhost. "
            "Un message est dans les modèles du vhost où il arrive, et s'acquitte sur ce vhost. "
            "Ne lancez qu'un client "
            "à la fois, même si vous avez un kit par vhost : ils se partageraient vos messages.\n"
        )
    yield "## Dans l'ordre\n"
    if has_identity:
        yield (
            "1. `certificat.pem` et `cle.pem` sont à vous seuls. Les mêmes en un fichier : "
            "`certificat.p12`."
        )
    else:
        yield (
            "1. Mettez ici votre certificat, `certificat.pem`, et sa clé, `cle.pem`. Leur "
            f"autorité vous les donne ; le CN est {common_name}. Pour Java, les mêmes dans "
            "`certificat.p12`."
        )
    if has_authorities:
        yield (
            "2. `autorite.pem` dit à qui votre logiciel fait confiance. Pour Java : `autorite.p12`."
        )
    else:
        yield "2. Mettez ici l'autorité du broker, `autorite.pem`, et pour Java `autorite.p12`."
    yield f"   Mot de passe des fichiers `.p12` : `{PASSWORD}`."
    yield _CLIENTS.format(
        commands="\n   ".join(COMMANDS.values()), documents=_DOCUMENTS, **clients.OLDEST
    )
    if client.naming is not Naming.FLAT:
        yield "\n## SDK Java national\n"
        yield (
            "Il déduit sa clé du nom de sa file, ce qui n'est juste qu'avec les noms `flat`. "
            "Avec ceux-ci, il acquitte par une mauvaise clé et cesse de lire : demandez à "
            "l'exploitant `--naming flat`."
        )
