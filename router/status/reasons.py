"""The reasons that the parts of a health report can have, in French and English."""

from router.phrases import Wording

_INSTALL_FR = "installez les fichiers de deploy/rabbitmq et redémarrez-le"
_INSTALL_EN = "install the files of deploy/rabbitmq and restart it"


class Why(Wording):
    """The code of a reason. The names are in `Part.codes` of `/health`."""

    # ---- the router ------------------------------------------------------------------------------

    NO_ANSWER = "pas de réponse à {url} ({error})", "no answer at {url} ({error})"
    NO_HUB = "la réponse n'est pas celle d'un hub", "the answer is not from a hub"
    SUPERVISOR_HANGS = "son superviseur ne répond plus", "its supervisor hangs"
    STOPPING = "il s'arrête", "it is stopping"
    NO_WORKER_READY = "aucun worker n'est prêt", "no worker is ready"
    WORKERS_READY = "{ready} workers sur {all} sont prêts", "{ready} of {all} workers ready"
    WORKER_NOT_READY = "pas prêt", "not ready"
    WORKER_STARTS = "il démarre", "is starting"
    WORKER_HANGS = "sa boucle d'événements est bloquée", "its event loop hangs"
    WORKER_DIED = "arrêté ({cause})", "died ({cause})"
    TASK_FAILS = "worker {index} : {fault}", "worker {index}: {fault}"
    WORKERS_READ = "{reading} workers sur {all} en service", "{reading} of {all} workers read"
    NO_WORKER_READS = (
        "aucun de ses workers n'a rien lu depuis {seconds:.0f} s",
        "none of its workers has read anything for {seconds:.0f} s",
    )
    VERSION = "version {version}", "version {version}"
    NO_DIRECTORY = (
        "aucun annuaire n'a été lu (`hubex topology apply` écrit le premier) : {fault}",
        "{fault}",
    )
    STREAMS_SILENT = (
        "les streams ne confirment rien depuis {seconds:.0f} s : si tous les nœuds tournent, "
        "cherchez un nœud dont le disque ne répond plus, et ouvrez entre eux les ports 6000-6500",
        "{events} has confirmed nothing for {seconds:.0f} s. The streams ({streams}) replicate "
        "over ports of their own, which queues do not need: if all nodes run, look for a node "
        "whose disk hangs, and open 6000-6500 between them",
    )

    # ---- asking the broker -----------------------------------------------------------------------

    NOT_KNOWN = "inconnu : {error}", "not known: {error}"
    NO_MONITOR = "monitor.password_file n'est pas renseigné", "monitor.password_file is not set"
    NOT_ANSWERED_YET = "le broker n'a pas encore répondu", "the broker has not answered yet"
    NOT_ANSWERED_FOR = (
        "le broker n'a pas répondu depuis {seconds:.0f} s",
        "the broker has not answered for {seconds:.0f} s",
    )

    # ---- nodes -----------------------------------------------------------------------------------

    UNREACHED = (
        "il est arrêté, ou coupé des autres nœuds",
        "it is stopped, or cut off from the other nodes",
    )
    STARTING = (
        "il ne sert pas, bien que les autres nœuds le joignent : il démarre ou s'arrête",
        "it does not serve, although the other nodes reach it: it is starting or stopping",
    )
    NO_FIGURES = "il n'a encore donné aucun chiffre", "it has reported no figures yet"
    LINK_CUT = "sa liaison avec {node} est coupée", "its link to {node} is cut"
    ALONE = "il n'atteint aucun autre nœud", "it reaches no other node"
    APART = "séparé de {nodes}", "apart from {nodes}"
    MEMORY_ALARM = (
        "alarme de mémoire : plus rien ne peut être publié",
        "memory alarm: publishers are blocked",
    )
    DISK_ALARM = (
        "alarme de disque : plus rien ne peut être publié",
        "disk alarm: publishers are blocked",
    )
    DISCONNECTED = (
        "il a déconnecté {user}, qui occupait trop de sa mémoire",
        "it has disconnected {user}, which held too much of its memory",
    )
    NO_GUARD = (
        "il vient de démarrer, ou il n'a pas de garde : un client peut alors arrêter le hub, et "
        f"une transaction perdre des messages ; {_INSTALL_FR}",
        "it has just started, or it has no guard, so a client can stop the hub, and a transaction "
        f"can lose messages: {_INSTALL_EN}",
    )
    OTHER_RELEASE = (
        f"ses modules Erlang sont d'une autre version que les routeurs : {_INSTALL_FR}",
        f"its Erlang modules are of another release than the routers: {_INSTALL_EN}",
    )
    ACCEPTS_AMQP10 = (
        "il accepte AMQP 1.0 : installez deploy/rabbitmq/advanced.config et redémarrez-le",
        "it accepts AMQP 1.0: install deploy/rabbitmq/advanced.config and restart it",
    )
    IN_CLEAR = (
        "il transmet les messages en clair aux autres nœuds : "
        "voyez docs/how-to/renew-a-certificate.md",
        "it sends messages to the other nodes in clear: see docs/how-to/renew-a-certificate.md",
    )
    BROKEN_MODULE = (
        "{module}.erl ne fonctionne pas : {error}",
        "{module}.erl does not work: {error}",
    )
    FOREIGN = (
        "il n'est pas celui du hub, et peut lire tous les messages",
        "it is not the hub's, and can read every message",
    )

    # ---- members ---------------------------------------------------------------------------------

    TWO_NODES = (
        "il n'y a que deux nœuds, et la perte d'un seul arrête le hub : démarrez le troisième",
        "the cluster has two nodes, and the loss of either stops the hub: start the third",
    )
    NOT_REPORTED = (
        "inconnu : il vient de démarrer, ou il lui manque les fichiers de deploy/rabbitmq : "
        "installez-les et redémarrez-le",
        "not known: it has just started, or it lacks the files of deploy/rabbitmq: "
        "install them and restart it",
    )
    DRAINED = (
        "il est en maintenance : redémarrez-le ensuite",
        "it is in maintenance: restart it when the work is done",
    )
    LACKS_MEMBERS = (
        "files et streams sans copie ici : {count}, dont {queue} de {vhost} ; "
        "lancez `hubex topology apply`",
        "queues and streams without their member here: {count}, such as {queue} of {vhost}: "
        "`hubex topology apply`",
    )

    # ---- revocation lists ------------------------------------------------------------------------

    ON_NODES = "sur {nodes} : {reason}", "on {nodes}: {reason}"
    LOCKED_OUT = (
        "aucune liste n'est en vigueur pour ses certificats : le broker refuse les nouvelles "
        "connexions",
        "no list is in force for its certificates: the broker refuses new connections",
    )
    TURNED_AWAY = (
        "un certificat a été refusé, car aucune liste ne le couvre : ajoutez-le aux sources",
        "a certificate was refused, because no list covers it: add it to the sources",
    )
    REVOKED = (
        "cette autorité est révoquée, et ses clients sont refusés : remplacez-la dans ca.pem et "
        "dans les sources",
        "this authority is revoked, and its clients are refused: replace it in ca.pem and the "
        "sources",
    )
    BY_ANOTHER_KEY = (
        "la liste d'une autre clé répond pour ses certificats, ou aucune : donnez une source à "
        "chaque clé",
        "another key's list answers for its certificates, or none does: give each key a source",
    )
    NOT_TRIED = (
        "non testée, car son autorité est inconnue ou non valide : ajoutez celle-ci à ca.pem ou au "
        "ca_file d'une liaison, ou supprimez la liste",
        "not tried, because its authority is unknown or not valid: add that to ca.pem or to a "
        "link's ca_file, or delete the list",
    )
    NO_JUDGE = (
        "des connexions TLS échappent aux contrôles du hub : installez le fichier advanced.config "
        "de cette version",
        "some handshakes lack the hub's checks: install this release's advanced.config",
    )
    LIST_REFUSED = (
        "le broker rejette ce fichier : {error}",
        "the broker does not take this file: {error}",
    )
    FETCH_FAILED = (
        "le dernier téléchargement a échoué : {error}",
        "the last fetch failed: {error}",
    )
    VALID_UNTIL = "jusqu'au {end:%Y-%m-%d à %H:%M} UTC", "until {end:%Y-%m-%d %H:%M} UTC"
    FOR_LINKS_ONLY = "pour les liaisons seulement", "for links only"
    ONLY_SOME = (
        "partielle : seulement pour les certificats qui nomment {points}",
        "partial: only for certificates that name {points}",
    )
    NO_DELTAS = (
        "partielle : ses listes delta ne sont pas lues",
        "partial: its delta lists are not read",
    )

    # ---- queues and policies ---------------------------------------------------------------------

    STANDS_STILL = (
        "{queue} n'avance plus : {messages} en attente, aucun traité depuis {seconds:.0f} s, "
        "tenue par {holder}",
        "{queue} stands still: {messages} waiting, none settled for {seconds:.0f} s, "
        "held by {holder}",
    )
    MORE_STAND_STILL = (
        "autres files qui n'avancent plus : {count}",
        "more queues that stand still: {count}",
    )
    NO_CONSUMER = "aucun consommateur", "no consumer"
    FOREIGN_CONSUMER = "un consommateur étranger", "a foreign consumer"
    WORKER = "le worker {worker}", "worker {worker}"
    WITHOUT_CHANNEL = "{who} (sans canal)", "{who} (without a channel)"
    WITH_CHANNEL = (
        "{who} (utilisateur {user}, connexion {connection}, nœud {node})",
        "{who} (user {user}, connection {connection}, node {node})",
    )
    UNREADABLE_MESSAGES = (
        "{queue} contient des messages que le hub n'a pas pu lire : {count}",
        "{queue} holds messages that the hub could not read: {count}",
    )
    NO_DISPATCH_QUEUE = (
        "clients sans file de traitement : {count} ; lancez `hubex topology apply`",
        "clients without their dispatch queue: {count}; run `hubex topology apply`",
    )
    # The playbook's await-up.sh reads this reason from routers of the last release too.
    OTHER_POLICY = (
        "la politique {name} n'est pas celle de la configuration : `hubex topology apply`",
        "policy {name} is not as this hub's configuration wants it: `hubex topology apply`",
    )

    # ---- links -----------------------------------------------------------------------------------

    CONNECTED_TO = "connectée à {address}", "connected to {address}"
    ON_DRAINED_NODE = (
        "elle n'envoie rien tant que son shovel tourne sur un nœud en maintenance : "
        "arrêtez {nodes}",
        "it sends nothing while its shovel runs on a node in maintenance: stop {nodes}",
    )
    NO_SHOVELS = (
        "elle n'a pas de shovel : `hubex topology apply`, ou le client est bloqué",
        "it has no shovels: `hubex topology apply`, or the client is blocked",
    )
    SHOVEL_BLOCKED = (
        "bloquée par une alarme de disque ou de mémoire : celle du broker partenaire, "
        "si celui-ci n'en a pas",
        "blocked by a disk or memory alarm: of the partner's broker, unless this one has an alarm",
    )
    NOT_CONNECTED = "non connectée", "not connected"
    SHOVELS_RUN = "{running} shovels sur {all} tournent", "{running} of {all} shovels run"
    SEE_BROKER_LOG = (
        "le journal du broker dit pourquoi (adresse, certificats, ou droits et files du "
        "partenaire)",
        "the broker's log says why (address, certificates, or the partner's rights and queues)",
    )

    # ---- watches and clocks ----------------------------------------------------------------------

    NONE_RUNS = (
        "aucune ne tourne : démarrez-la",
        "none runs, so no sender is told of an overdue message: start it",
    )
    NONE_IS_ACTIVE = (
        "aucune n'est active",
        "none is active, so no sender is told of an overdue message",
    )
    SAYS_NOTHING = (
        "elle ne dit pas son état : elle démarre, ou elle est d'une autre version",
        "one runs and does not say its state: it is starting, or of another release",
    )
    IS_ACTIVE = "{name} est active", "{name} is active"
    STANDS_BY = "{name} est en réserve", "{name} stands by"
    BEHIND = "avec {seconds} s de retard", "{seconds} s behind"
    OF_ROUTER = "du routeur", "router's"
    OF_WATCH = "de la veille", "watch's"
    CLOCK_AHEAD = (
        "l'horloge {whose} avance de {seconds} s sur celle du broker",
        "the {whose} clock is {seconds} s ahead of the broker's",
    )
    CLOCK_BEHIND = (
        "l'horloge {whose} retarde de {seconds} s sur celle du broker",
        "the {whose} clock is {seconds} s behind the broker's",
    )

    # ---- the balancer ----------------------------------------------------------------------------

    SEE_REVOCATION_LIST = (
        "il répond ; voyez la liste de révocation",
        "it answers; see the revocation list",
    )
    NO_TLS = "pas de TLS : {error}", "no TLS: {error}"
    NO_CONNECTION = "pas de connexion ({error})", "no connection ({error})"
    SPEAKS_TLS = (
        "il parle TLS, et le routeur non : broker.ca_file n'est pas renseigné",
        "it speaks TLS, and the router does not: broker.ca_file is not set",
    )
    MAY_REFUSE_CERTIFICATE = (
        "il a raccroché : il refuse peut-être le certificat du routeur",
        "it hung up: it may refuse the router's certificate",
    )
    NO_BROKER_BEHIND = (
        "il a raccroché : aucun broker n'est derrière lui",
        "it hung up: no broker is behind it",
    )
    NO_AMQP = "ce qui répond là n'est pas un broker AMQP", "what answers there is no AMQP broker"

    # ---- the log, files and the backup -----------------------------------------------------------

    LINES_LOST = (
        "{count} lignes perdues dans les dernières minutes",
        "{count} lines were lost in the last minutes",
    )
    NO_LINE_LOST = "aucune ligne perdue récemment", "no line was lost lately"
    NOT_SHIPPED = (
        "Elasticsearch n'a aucune ligne de cette machine",
        "elasticsearch has no line of this machine",
    )
    SHIPPED_LATE = (
        "l'envoi du journal a {seconds:.0f} s de retard",
        "shipping is {seconds:.0f} s behind",
    )
    SHIPPED = "envoyé", "shipped"
    STOPS_RESTART = "un redémarrage le refuserait : {error}", "a restart would not take it: {error}"
    STOPS_APPLY = (
        "topology apply le refuserait : {error}",
        "topology apply would not take it: {error}",
    )
    NOT_FOUND = (
        "un redémarrage ne le trouverait pas ({error})",
        "a restart would not find it ({error})",
    )
    PASSWORD_STOPS_NODE = (
        "aucun nœud du broker ne démarre avec ce mot de passe : docs/how-to/change-a-secret.md",
        "it {flaw}: docs/how-to/change-a-secret.md",
    )
    PASSWORD_IS_MISREAD = (
        "ses lecteurs n'y lisent pas le même mot de passe : docs/how-to/change-a-secret.md",
        "it {flaw}: docs/how-to/change-a-secret.md",
    )
    NO_BACKUP = "aucune n'a encore réussi", "none has succeeded yet"
    BACKUP_HOURS_AGO = (
        "la dernière a réussi il y a {hours:.0f} heures",
        "the last one succeeded {hours:.0f} hours ago",
    )
    BACKUP_MINUTES_AGO = (
        "la dernière a réussi il y a {minutes:.0f} minutes",
        "the last one succeeded {minutes:.0f} minutes ago",
    )
