// Un client du hub qui tient les cinq règles du protocole. Java 17 ou plus récent.
//
//     mvn -q dependency:copy-dependencies -DoutputDirectory=lib      (amqp-client @AMQP_CLIENT@ et gson @GSON@ au moins)
//     java -Dfile.encoding=UTF-8 -cp "lib/*" Client.java [message.json ...]
//
// Le dossier boite/ tient lieu de base de données : dans votre logiciel, ce sont trois tables.

import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.gson.Gson;
import com.google.gson.JsonElement;
import com.google.gson.JsonParseException;
import com.google.gson.JsonParser;
import com.rabbitmq.client.AMQP;
import com.rabbitmq.client.Channel;
import com.rabbitmq.client.Connection;
import com.rabbitmq.client.ConnectionFactory;
import com.rabbitmq.client.DefaultSaslConfig;
import com.rabbitmq.client.Delivery;
import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.InputStream;
import java.io.PrintStream;
import java.nio.channels.FileChannel;
import java.nio.file.Files;
import java.nio.file.NoSuchFileException;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.nio.file.StandardOpenOption;
import java.security.KeyStore;
import java.security.MessageDigest;
import java.time.OffsetDateTime;
import java.time.format.DateTimeFormatter;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import java.util.stream.Stream;
import javax.net.ssl.KeyManagerFactory;
import javax.net.ssl.SSLContext;
import javax.net.ssl.TrustManagerFactory;
import javax.xml.parsers.DocumentBuilderFactory;
import javax.xml.transform.TransformerFactory;
import javax.xml.transform.dom.DOMSource;
import javax.xml.transform.stream.StreamResult;
import org.w3c.dom.Node;
import org.xml.sax.SAXException;

public class Client {
    static final String HOST = "@HOST@", VHOST = "@VHOST@", CLIENT = "@CLIENT@";
    static final int PORT = Integer.parseInt("@PORT@"), MAX_BYTES = Integer.parseInt("@MAX_BYTES@");
    static final Map<String, String> KEYS = Map.of("message", "@KEY_MESSAGE@", "Ack", "@KEY_ACK@", "Error", "@KEY_INFO@");
    static final String[] QUEUES = {"@QUEUE_MESSAGE@", "@QUEUE_ACK@", "@QUEUE_INFO@"};
    static final String SAMPLE = "@SAMPLE@";
    static final String STEP = "@STEP@"; // vide pour les modèles v1 et v2
    static final char[] PASSWORD = "changeit".toCharArray();
    static final int CONFIRM_MS = 30_000, REMIND_MS = 30_000, RESUBSCRIBE_MS = 600_000, MAX_PAUSE_MS = 30_000;
    static final List<String> ANSWERS = List.of("Ack", "Error");

    static final Path BOX = Path.of("boite"), OUTBOX = BOX.resolve("a-envoyer"), RECEIVED = BOX.resolve("recus");
    static final Path UNACKNOWLEDGED = BOX.resolve("sans-acquittement");
    static final AtomicLong SEQUENCE = new AtomicLong();
    static final PrintStream OUT = new PrintStream(System.out, true, UTF_8);

    /** Un message JSON ou XML. Un chemin est "senderID" dans l'enveloppe, "message/sentAt" dans le contenu. */
    static class Message {
        Node xml;
        JsonElement json;

        /** Lève SAXException ou JsonParseException si le corps est illisible. */
        Message(byte[] body) throws Exception {
            String text = new String(body, UTF_8);
            if (text.replace('\uFEFF', ' ').stripLeading().startsWith("<")) {
                DocumentBuilderFactory parser = DocumentBuilderFactory.newDefaultNSInstance();
                parser.setFeature("http://apache.org/xml/features/disallow-doctype-decl", true);
                xml = parser.newDocumentBuilder().parse(new ByteArrayInputStream(body)).getDocumentElement();
            } else {
                json = JsonParser.parseString(text);
            }
        }

        List<String> steps(String path) {
            String above = xml != null ? "content/contentObject/contentXML/embeddedXMLContent/" : "content/jsonContent/embeddedJsonContent/";
            return List.of((path.startsWith("message/") ? above + path : path).split("/"));
        }

        Node inXml(List<String> steps) {
            Node node = xml;
            for (String name : steps) {
                node = node == null ? null : node.getFirstChild();
                while (node != null && !name.equals(node.getLocalName())) node = node.getNextSibling(); // quel que soit le préfixe
            }
            return node;
        }

        JsonElement inJson(List<String> steps) {
            JsonElement node = json;
            for (String name : steps) {
                node = node != null && node.isJsonObject() ? node.getAsJsonObject().get(name) : null;
                if (node != null && node.isJsonArray() && node.getAsJsonArray().size() > 0) node = node.getAsJsonArray().get(0);
            }
            return node;
        }

        /** Rend la valeur en texte, ou "" si le champ manque. */
        String get(String path) {
            if (xml != null) {
                Node node = inXml(steps(path));
                return node == null ? "" : node.getTextContent();
            }
            JsonElement node = inJson(steps(path));
            return node != null && node.isJsonPrimitive() ? node.getAsString() : "";
        }

        /** Change la valeur d'un champ, s'il est là. */
        void replace(String path, String value) {
            List<String> steps = steps(path);
            int last = steps.size() - 1;
            if (inXml(steps) != null) inXml(steps).setTextContent(value);
            if (inJson(steps) != null) inJson(steps.subList(0, last)).getAsJsonObject().addProperty(steps.get(last), value);
        }

        byte[] body() throws Exception {
            if (xml == null) return json.toString().getBytes(UTF_8);
            ByteArrayOutputStream written = new ByteArrayOutputStream();
            TransformerFactory.newInstance().newTransformer().transform(new DOMSource(xml), new StreamResult(written));
            return written.toByteArray();
        }
    }

    /** Un identifiant peut contenir tout caractère, un nom de fichier non. */
    static String fileName(String id) throws Exception {
        return HexFormat.of().formatHex(MessageDigest.getInstance("SHA-256").digest(id.getBytes(UTF_8)));
    }

    static List<Path> files(Path folder) throws IOException {
        try (Stream<Path> all = Files.list(folder)) {
            return all.sorted().toList();
        }
    }

    /** Écrit le fichier en entier ou pas du tout, et revient quand il est sur le disque. */
    static void store(Path file, byte[] body) throws IOException {
        Path draft = BOX.resolve(UUID.randomUUID() + ".tmp");
        Files.write(draft, body, StandardOpenOption.CREATE_NEW, StandardOpenOption.SYNC);
        Files.move(draft, file, StandardCopyOption.ATOMIC_MOVE);
        if (System.getProperty("os.name").startsWith("Windows")) return;
        try (FileChannel folder = FileChannel.open(file.getParent())) {
            folder.force(true);
        }
    }

    /** Donne au message un identifiant et des dates, et le met dans la boîte d'envoi. */
    static void send(Message message) throws Exception {
        String id = CLIENT + "_" + UUID.randomUUID();
        OffsetDateTime now = OffsetDateTime.now();
        DateTimeFormatter form = DateTimeFormatter.ofPattern("yyyy-MM-dd'T'HH:mm:ssxxx"); // les modèles refusent « Z »
        for (String path : List.of("distributionID", "message/messageId")) message.replace(path, id);
        for (String path : List.of("dateTimeSent", "message/sentAt")) message.replace(path, now.format(form));
        message.replace("dateTimeExpires", now.plusDays(1).format(form));
        byte[] body = message.body();
        if (body.length > MAX_BYTES) { // le broker fermerait le canal à chaque essai
            OUT.println("non envoyé : plus de " + MAX_BYTES + " octets");
            return;
        }
        if (!ANSWERS.contains(message.get("distributionKind"))) store(UNACKNOWLEDGED.resolve(fileName(id)), id.getBytes(UTF_8));
        store(OUTBOX.resolve("%d-%09d".formatted(System.currentTimeMillis(), SEQUENCE.getAndIncrement())), body);
    }

    static Message acknowledgement(Message message) throws Exception {
        String sender = message.get("senderID"), id = message.get("distributionID");
        String status = message.get("distributionStatus").equals("Exercise") ? "Exercise" : "Actual";
        Map<String, Object> content = Map.of(
            "messageId", "",
            "sender", Map.of("name", CLIENT, "URI", "hubex:" + CLIENT),
            "sentAt", "",
            "kind", "Ack",
            "status", status,
            "recipient", List.of(Map.of("name", sender, "URI", "hubex:" + sender)),
            "reference", STEP.isEmpty() ? Map.of("distributionID", id) : Map.of("distributionID", id, "step", STEP));
        Map<String, Object> address = Map.of("explicitAddressScheme", "hubex", "explicitAddressValue", sender);
        Map<String, Object> envelope = Map.of(
            "distributionID", "",
            "senderID", CLIENT,
            "dateTimeSent", "",
            "dateTimeExpires", "",
            "distributionStatus", status,
            "distributionKind", "Ack",
            "descriptor", Map.of("language", "fr-FR", "explicitAddress", address),
            "content", List.of(Map.of("jsonContent", Map.of("embeddedJsonContent", Map.of("message", content)))));
        return new Message(new Gson().toJson(envelope).getBytes(UTF_8));
    }

    /** Un message à la fois : l'ancienne connexion peut en traiter un quand la nouvelle reçoit sa copie. */
    static synchronized void process(Message message, byte[] body) throws Exception {
        String kind = message.get("distributionKind"), id = message.get("distributionID"), about = "", detail = "";
        if (kind.equals("Ack")) {
            about = message.get("message/reference/distributionID");
            boolean isRefused = List.of("true", "1").contains(message.get("message/reference/refused"));
            boolean hasFailed = message.get("message/reference/step").equals("ERREUR");
            detail = "\n  " + (isRefused || hasFailed ? "refusé par le destinataire " : "acquitté ") + about;
        } else if (kind.equals("Error")) { // règle 5 : montrez la cause à vos utilisateurs
            about = message.get("message/error/referencedDistributionID");
            String code = message.get("message/error/errorCode/statusCode");
            String word = code.equals("500") ? "réception non prouvée" : "non remis";
            detail = "\n  " + word + " " + about + "\n  " + code + " " + message.get("message/error/errorCause");
        }
        Path file = RECEIVED.resolve(fileName(message.get("senderID") + " " + id));
        if (Files.exists(file)) { // règle 3 : une seule fois, même après un redémarrage
            OUT.println("doublon " + id);
        } else {
            store(file, body); // votre logiciel traite le message ici, dans la même transaction
            OUT.println("reçu " + kind + " " + id + detail);
        }
        if (ANSWERS.contains(kind)) Files.deleteIfExists(UNACKNOWLEDGED.resolve(fileName(about)));
        else send(acknowledgement(message)); // règle 4 ; un doublon aussi, car une panne a pu empêcher la première réponse
    }

    /** Ce que fait une connexion, jusqu'à ce que `end` reçoive une raison de finir. */
    interface Work {
        void run(Channel channel, CompletableFuture<String> end) throws Exception;
    }

    /** Règle 2 : lit les trois files, et n'acquitte un message qu'une fois enregistré. */
    static void readInboxes(Channel channel, CompletableFuture<String> end) throws Exception {
        channel.basicQos(100);
        for (String queue : QUEUES) {
            channel.basicConsume(queue, false, (tag, delivery) -> {
                try {
                    if (!end.isDone()) delivered(channel, delivery);
                } catch (Exception error) {
                    end.complete(error.toString());
                }
            }, tag -> end.complete("abonnement annulé par le broker"));
        }
        // Après une panne entre ses nœuds, le broker peut se taire sur un ancien canal.
        end.completeOnTimeout("réabonnement périodique", RESUBSCRIBE_MS, TimeUnit.MILLISECONDS);
    }

    static void delivered(Channel channel, Delivery delivery) throws Exception {
        long tag = delivery.getEnvelope().getDeliveryTag();
        try {
            process(new Message(delivery.getBody()), delivery.getBody());
            channel.basicAck(tag, false);
        } catch (SAXException | JsonParseException error) {
            OUT.println("message illisible, rendu à son expéditeur");
            channel.basicReject(tag, false);
        }
    }

    /** Règle 1 : un message ne quitte la boîte d'envoi que confirmé. Sinon il repart tel quel. */
    static void publishOutbox(Channel channel, CompletableFuture<String> end) throws Exception {
        channel.confirmSelect();
        channel.addReturnListener(returned -> end.complete("le broker a rendu le message"));
        while (!end.isDone()) {
            for (Path file : files(OUTBOX)) {
                byte[] body = Files.readAllBytes(file);
                Message message = new Message(body);
                String key = KEYS.getOrDefault(message.get("distributionKind"), KEYS.get("message"));
                String type = message.xml != null ? "application/xml" : "application/json";
                channel.basicPublish("hubsante", key, true, new AMQP.BasicProperties.Builder().contentType(type).deliveryMode(2).build(), body);
                if (!channel.waitForConfirms(CONFIRM_MS)) end.complete("le broker n'a pas pris le message");
                if (end.isDone()) return;
                Files.delete(file);
                OUT.println("envoyé " + message.get("distributionID"));
            }
            Thread.sleep(100);
        }
    }

    static KeyStore keyStore(String name) throws Exception {
        KeyStore store = KeyStore.getInstance("PKCS12");
        try (InputStream file = Files.newInputStream(Path.of(name))) {
            store.load(file, PASSWORD);
        }
        return store;
    }

    /** Donne un canal à `work`, et rend la raison pour laquelle la connexion a fini. */
    static String connectAnd(Work work) throws Exception {
        KeyManagerFactory own = KeyManagerFactory.getInstance("PKIX");
        own.init(keyStore("certificat.p12"), PASSWORD);
        TrustManagerFactory authority = TrustManagerFactory.getInstance("PKIX");
        authority.init(keyStore("autorite.p12"));
        SSLContext tls = SSLContext.getInstance("TLS");
        tls.init(own.getKeyManagers(), authority.getTrustManagers(), null);
        ConnectionFactory factory = new ConnectionFactory();
        factory.setHost(HOST);
        factory.setPort(PORT);
        factory.setVirtualHost(VHOST);
        factory.setSaslConfig(DefaultSaslConfig.EXTERNAL); // l'utilisateur est le CN du certificat
        factory.useSslProtocol(tls);
        factory.enableHostnameVerification();
        factory.setRequestedHeartbeat(30);
        factory.setChannelRpcTimeout(CONFIRM_MS);
        factory.setAutomaticRecoveryEnabled(false); // elle ne renvoie rien, et ne rouvre pas un canal fermé
        Connection connection = factory.newConnection();
        try {
            CompletableFuture<String> end = new CompletableFuture<>();
            Channel channel = connection.createChannel();
            channel.addShutdownListener(cause -> end.complete(cause.getMessage()));
            work.run(channel, end);
            return end.get();
        } finally {
            connection.abort(5_000);
        }
    }

    /** Se reconnecte sans fin, après une pause qui grandit et qui a une part de hasard. */
    static void keepConnected(String name, Work work) {
        for (long pause = 1000; ; pause = Math.min(2 * pause, MAX_PAUSE_MS)) {
            long began = System.currentTimeMillis();
            String reason;
            try {
                reason = connectAnd(work);
            } catch (Exception error) {
                reason = String.valueOf(error.getCause() == null ? error : error.getCause());
            }
            if (System.currentTimeMillis() - began > MAX_PAUSE_MS) pause = 1000;
            OUT.println("reconnexion (" + name + ") : " + reason);
            try {
                Thread.sleep((long) (pause * (0.5 + Math.random() / 2)));
            } catch (InterruptedException stopped) {
                return;
            }
        }
    }

    /** Règle 4 : montrez à vos utilisateurs ce qui n'a pas d'acquittement. */
    static void remind() throws IOException {
        for (Path file : files(UNACKNOWLEDGED)) {
            try {
                OUT.println("sans acquittement " + Files.readString(file));
            } catch (NoSuchFileException acknowledged) {
                continue; // il vient d'arriver
            }
        }
    }

    public static void main(String[] arguments) throws Exception {
        for (Path folder : List.of(OUTBOX, RECEIVED, UNACKNOWLEDGED)) Files.createDirectories(folder);
        remind();
        for (String name : arguments.length > 0 ? List.of(arguments) : List.of(SAMPLE)) {
            try {
                send(new Message(Files.readAllBytes(Path.of(name))));
            } catch (IOException | SAXException | JsonParseException error) {
                System.err.println(name + " : " + error);
                System.exit(1);
            }
        }
        // Deux connexions : quand le broker freine celle qui publie, l'autre lit encore.
        new Thread(() -> keepConnected("lecture", Client::readInboxes)).start();
        new Thread(() -> keepConnected("envoi", Client::publishOutbox)).start();
        while (true) {
            Thread.sleep(REMIND_MS);
            remind();
        }
    }
}
