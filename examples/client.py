"""Un client du hub qui tient les cinq règles du protocole. Python 3.9 ou plus récent.

    pip install "pika>=@PIKA@"
    python client.py [message.json ...]

Le dossier boite/ tient lieu de base de données : dans votre logiciel, ce sont trois tables.
"""

import hashlib
import itertools
import json
import os
import random
import ssl
import sys
import threading
import time
import uuid
from datetime import datetime, timedelta
from pathlib import Path
from xml.etree import ElementTree

import pika

HOST, PORT = "@HOST@", int("@PORT@")
VHOST = "@VHOST@"
CLIENT = "@CLIENT@"
KEYS = {"message": "@KEY_MESSAGE@", "Ack": "@KEY_ACK@", "Error": "@KEY_INFO@"}
QUEUES = ["@QUEUE_MESSAGE@", "@QUEUE_ACK@", "@QUEUE_INFO@"]
SAMPLE = "@SAMPLE@"
STEP = "@STEP@"  # vide pour les modèles v1 et v2
MAX_BYTES = int("@MAX_BYTES@")
CONFIRM_SECONDS, REMIND_SECONDS, RESUBSCRIBE_SECONDS, MAX_PAUSE_SECONDS = 30, 30, 600, 30

HERE = Path(__file__).parent
BOX = HERE / "boite"
OUTBOX, RECEIVED, UNACKNOWLEDGED = BOX / "a-envoyer", BOX / "recus", BOX / "sans-acquittement"
SEQUENCE = itertools.count()


class Message:
    """Un message JSON ou XML. Un chemin est "senderID" dans l'enveloppe, "message/sentAt" dans le contenu."""

    def __init__(self, body):
        """Lève ValueError si le corps est illisible."""
        self.is_xml = body.removeprefix(b"\xef\xbb\xbf").lstrip().startswith(b"<")
        try:
            self.root = ElementTree.fromstring(body) if self.is_xml else json.loads(body)
        except ElementTree.ParseError as error:
            raise ValueError(error) from error

    def _steps(self, path):
        if not path.startswith("message/"):
            return path.split("/")
        if self.is_xml:
            return ["content", "contentObject", "contentXML", "embeddedXMLContent", *path.split("/")]
        return ["content", "jsonContent", "embeddedJsonContent", *path.split("/")]

    def _find(self, steps):
        node = self.root
        for name in steps:
            if self.is_xml:
                node = None if node is None else node.find("{*}" + name)  # quel que soit le préfixe
            else:
                node = node.get(name) if isinstance(node, dict) else None
                node = node[0] if isinstance(node, list) and node else node
        return node

    def get(self, path):
        """Rend la valeur en texte, ou "" si le champ manque."""
        node = self._find(self._steps(path))
        if node is None:
            return ""
        if self.is_xml:
            return node.text or ""
        return node if isinstance(node, str) else json.dumps(node)

    def replace(self, path, value):
        """Change la valeur d'un champ, s'il est là."""
        *above, name = steps = self._steps(path)
        if self._find(steps) is None:
            return
        if self.is_xml:
            self._find(steps).text = value
        else:
            self._find(above)[name] = value

    def body(self):
        return ElementTree.tostring(self.root, "utf-8") if self.is_xml else json.dumps(self.root).encode()


def say(line):
    sys.stdout.write(line + "\n")
    sys.stdout.flush()


def file_name(identifier):
    """Un identifiant peut contenir tout caractère, un nom de fichier non."""
    return hashlib.sha256(identifier.encode()).hexdigest()


def store(file, body):
    """Écrit le fichier en entier ou pas du tout, et revient quand il est sur le disque."""
    draft = BOX / f"{uuid.uuid4()}.tmp"
    with draft.open("wb") as opened:
        opened.write(body)
        opened.flush()
        os.fsync(opened.fileno())
    draft.replace(file)
    if os.name == "posix":
        folder = os.open(file.parent, os.O_RDONLY)
        os.fsync(folder)
        os.close(folder)


def send(message):
    """Donne au message un identifiant et des dates, et le met dans la boîte d'envoi."""
    identifier, now = f"{CLIENT}_{uuid.uuid4()}", datetime.now().astimezone().replace(microsecond=0)
    for path in ("distributionID", "message/messageId"):
        message.replace(path, identifier)
    for path in ("dateTimeSent", "message/sentAt"):
        message.replace(path, now.isoformat())
    message.replace("dateTimeExpires", (now + timedelta(days=1)).isoformat())
    body = message.body()
    if len(body) > MAX_BYTES:  # le broker fermerait le canal à chaque essai
        return say(f"non envoyé : plus de {MAX_BYTES} octets")
    if message.get("distributionKind") not in ("Ack", "Error"):
        store(UNACKNOWLEDGED / file_name(identifier), identifier.encode())
    store(OUTBOX / f"{int(time.time() * 1000)}-{next(SEQUENCE):09d}", body)


def acknowledgement(message):
    sender = message.get("senderID")
    status = "Exercise" if message.get("distributionStatus") == "Exercise" else "Actual"
    content = {
        "messageId": "",
        "sender": {"name": CLIENT, "URI": f"hubex:{CLIENT}"},
        "sentAt": "",
        "kind": "Ack",
        "status": status,
        "recipient": [{"name": sender, "URI": f"hubex:{sender}"}],
        "reference": {"distributionID": message.get("distributionID"), **({"step": STEP} if STEP else {})},
    }
    envelope = {
        "distributionID": "",
        "senderID": CLIENT,
        "dateTimeSent": "",
        "dateTimeExpires": "",
        "distributionStatus": status,
        "distributionKind": "Ack",
        "descriptor": {
            "language": "fr-FR",
            "explicitAddress": {"explicitAddressScheme": "hubex", "explicitAddressValue": sender},
        },
        "content": [{"jsonContent": {"embeddedJsonContent": {"message": content}}}],
    }
    return Message(json.dumps(envelope).encode())


def process(message, body):
    kind, identifier = message.get("distributionKind"), message.get("distributionID")
    about, detail = "", ""
    if kind == "Ack":
        about = message.get("message/reference/distributionID")
        is_refused = message.get("message/reference/refused") in ("true", "1")
        has_failed = message.get("message/reference/step") == "ERREUR"
        detail = f"\n  {'refusé par le destinataire' if is_refused or has_failed else 'acquitté'} {about}"
    elif kind == "Error":  # règle 5 : montrez la cause à vos utilisateurs
        about = message.get("message/error/referencedDistributionID")
        code, cause = message.get("message/error/errorCode/statusCode"), message.get("message/error/errorCause")
        detail = f"\n  {'réception non prouvée' if str(code) == '500' else 'non remis'} {about}\n  {code} {cause}"
    file = RECEIVED / file_name(f"{message.get('senderID')} {identifier}")
    if file.exists():  # règle 3 : une seule fois, même après un redémarrage
        say(f"doublon {identifier}")
    else:
        store(file, body)  # votre logiciel traite le message ici, dans la même transaction
        say(f"reçu {kind} {identifier}{detail}")
    if kind in ("Ack", "Error"):
        (UNACKNOWLEDGED / file_name(about)).unlink(missing_ok=True)
    else:  # règle 4 ; un doublon aussi, car une panne a pu empêcher la première réponse
        send(acknowledgement(message))


def read_inboxes(channel, end):
    """Règle 2 : lit les trois files, et n'acquitte un message qu'une fois enregistré."""

    def delivered(_channel, method, _properties, body):
        if not channel.is_open:
            return
        try:
            message = Message(body)
        except ValueError:
            say("message illisible, rendu à son expéditeur")
            return channel.basic_reject(method.delivery_tag, requeue=False)
        process(message, body)
        channel.basic_ack(method.delivery_tag)

    channel.basic_qos(prefetch_count=100)
    channel.add_on_cancel_callback(lambda _: end("abonnement annulé par le broker"))
    for queue in QUEUES:
        channel.basic_consume(queue, delivered)
    # Après une panne entre ses nœuds, le broker peut se taire sur un ancien canal.
    channel.connection.ioloop.call_later(RESUBSCRIBE_SECONDS, lambda: end("réabonnement périodique"))


def publish_outbox(channel, end):
    """Règle 1 : un message ne quitte la boîte d'envoi que confirmé. Sinon il repart tel quel."""
    loop = channel.connection.ioloop
    file = message = timer = None

    def publish_next(_frame=None):
        nonlocal file, message, timer
        file = min(OUTBOX.iterdir(), default=None)
        if file is None:
            loop.call_later(0.1, publish_next)
        elif channel.is_open:
            body = file.read_bytes()
            message = Message(body)
            key = KEYS.get(message.get("distributionKind"), KEYS["message"])
            content_type = "application/xml" if message.is_xml else "application/json"
            properties = pika.BasicProperties(content_type=content_type, delivery_mode=2)
            channel.basic_publish("hubsante", key, body, properties, mandatory=True)
            timer = loop.call_later(CONFIRM_SECONDS, lambda: end("pas de confirmation"))

    def confirmed(frame):
        loop.remove_timeout(timer)
        if not channel.is_open or not isinstance(frame.method, pika.spec.Basic.Ack):
            return end("le broker n'a pas pris le message")
        file.unlink()
        say(f"envoyé {message.get('distributionID')}")
        publish_next()

    channel.add_on_return_callback(lambda *_: end("le broker a rendu le message"))
    channel.confirm_delivery(confirmed, publish_next)


def connect_and(work):
    """Donne un canal à `work`, et rend la raison pour laquelle la connexion a fini."""
    tls = ssl.create_default_context(cafile=HERE / "autorite.pem")
    tls.load_cert_chain(HERE / "certificat.pem", HERE / "cle.pem")
    external = pika.credentials.ExternalCredentials()  # l'utilisateur est le CN du certificat
    server = pika.ConnectionParameters(
        HOST, PORT, VHOST, external, ssl_options=pika.SSLOptions(tls, HOST), heartbeat=30
    )
    reasons = []

    def end(reason):
        reasons.append(reason)
        if connection.is_open:
            connection.close()
        connection.ioloop.call_later(0 if connection.is_closed else 5, connection.ioloop.stop)

    def opened(channel):
        channel.add_on_close_callback(lambda _, error: end(repr(error)))
        work(channel, end)

    # BlockingConnection ne sait pas limiter l'attente d'une confirmation.
    connection = pika.SelectConnection(
        server,
        on_open_callback=lambda _: connection.channel(on_open_callback=opened),
        on_open_error_callback=lambda _, error: end(repr(error)),
        on_close_callback=lambda _, error: end(repr(error)),
    )
    try:
        connection.ioloop.start()
    finally:
        connection.ioloop.close()
    return reasons[0]


def keep_connected(name, work):
    """Se reconnecte sans fin, après une pause qui grandit et qui a une part de hasard."""
    pause = 1
    while True:
        began = time.monotonic()
        try:
            reason = connect_and(work)
        except Exception as error:
            reason = repr(error)
        pause = 1 if time.monotonic() - began > MAX_PAUSE_SECONDS else pause
        say(f"reconnexion ({name}) : {reason}")
        time.sleep(pause * random.uniform(0.5, 1))
        pause = min(2 * pause, MAX_PAUSE_SECONDS)


def remind():
    """Règle 4 : montrez à vos utilisateurs ce qui n'a pas d'acquittement."""
    for file in UNACKNOWLEDGED.iterdir():
        try:
            say(f"sans acquittement {file.read_text('utf-8')}")
        except FileNotFoundError:  # il vient d'arriver
            continue


def main():
    sys.stdout.reconfigure(encoding="utf-8")
    for folder in (OUTBOX, RECEIVED, UNACKNOWLEDGED):
        folder.mkdir(parents=True, exist_ok=True)
    remind()
    for name in sys.argv[1:] or [HERE / SAMPLE]:
        try:
            send(Message(Path(name).read_bytes()))
        except (OSError, ValueError) as error:
            sys.exit(f"{name} : {error}")
    # Deux connexions : quand le broker freine celle qui publie, l'autre lit encore.
    for job in (("lecture", read_inboxes), ("envoi", publish_outbox)):
        threading.Thread(target=keep_connected, args=job, daemon=True).start()
    try:
        while True:
            time.sleep(REMIND_SECONDS)
            remind()
    except KeyboardInterrupt:  # rien ne se perd : tout est dans boite/ ou encore chez le broker
        return


if __name__ == "__main__":
    main()
