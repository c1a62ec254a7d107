// Four clients of tests/cluster/test_conformance.py. The argument chooses one: `plain`, `spring`, `listener` or `burst`.

import static java.lang.System.getenv;
import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.concurrent.TimeUnit.SECONDS;

import com.rabbitmq.client.AMQP;
import com.rabbitmq.client.Channel;
import com.rabbitmq.client.Connection;
import com.rabbitmq.client.ConnectionFactory;
import com.rabbitmq.client.DefaultSaslConfig;
import java.io.File;
import java.io.FileInputStream;
import java.io.IOException;
import java.security.KeyStore;
import java.security.cert.CertificateFactory;
import java.util.ArrayList;
import java.util.NavigableMap;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.ConcurrentSkipListMap;
import java.util.concurrent.TimeoutException;
import javax.net.ssl.KeyManagerFactory;
import javax.net.ssl.SSLContext;
import javax.net.ssl.TrustManagerFactory;
import org.springframework.amqp.AmqpException;
import org.springframework.amqp.core.Message;
import org.springframework.amqp.core.MessageBuilder;
import org.springframework.amqp.rabbit.connection.CachingConnectionFactory;
import org.springframework.amqp.rabbit.connection.CorrelationData;
import org.springframework.amqp.rabbit.core.RabbitTemplate;
import org.springframework.amqp.rabbit.listener.SimpleMessageListenerContainer;

public class WithJava {
    static final String EXCHANGE = "hubsante", KEY = getenv("KEY"), JSON = "application/json";
    static int outagesLeft = 2;

    public static void main(String[] arguments) throws Exception {
        switch (arguments[0]) {
            case "plain" -> plain();
            case "spring" -> spring(template());
            case "listener" -> template();
            default -> burst(template(), Integer.parseInt(arguments[1]));
        }
    }

    /** The library's automatic recovery begins only after a first connection has succeeded. */
    static Connection connect() throws Exception {
        while (true) {
            try {
                return factory().newConnection();
            } catch (IOException | TimeoutException failure) {
                failure.printStackTrace();
                Thread.sleep(1000);
            }
        }
    }

    /** The library's automatic recovery opens the connection, the channel and the consumer again. */
    static void plain() throws Exception {
        Channel channel = connect().createChannel();
        channel.confirmSelect();
        // The library's own wait for confirms can miss a nack, and knows of no message from before a recovery.
        var unconfirmed = new ConcurrentSkipListMap<Long, CompletableFuture<Boolean>>();
        channel.addConfirmListener(
            (tag, multiple) -> settle(unconfirmed.subMap(multiple ? 1 : tag, true, tag, true), true),
            (tag, multiple) -> settle(unconfirmed.subMap(multiple ? 1 : tag, true, tag, true), false));
        // A recovered channel numbers its messages from 1 again.
        channel.addShutdownListener(cause -> settle(unconfirmed, false));
        channel.basicQos(100);
        channel.basicConsume(getenv("INBOX"), false, (tag, delivery) -> {
            long deliveryTag = delivery.getEnvelope().getDeliveryTag();
            try {
                storeWithRetries(delivery.getProperties().getMessageId());
            } catch (RuntimeException error) {
                // An exception that escapes closes the channel, which the library does not recover.
                channel.basicReject(deliveryTag, false);
                return;
            }
            channel.basicAck(deliveryTag, false);
        }, tag -> {});
        for (int number = 0; ; Thread.sleep(200)) {
            var properties = new AMQP.BasicProperties.Builder().contentType(JSON).deliveryMode(2).messageId("" + number);
            try {
                var isConfirmed = new CompletableFuture<Boolean>();
                unconfirmed.put(channel.getNextPublishSeqNo(), isConfirmed);
                channel.basicPublish(EXCHANGE, KEY, properties.build(), body(number));
                if (isConfirmed.get(30, SECONDS)) System.out.println("confirmed " + number++);
            } catch (Exception error) {
                System.out.println("error " + error);
            }
        }
    }

    /** Removes these messages from the unconfirmed ones, and tells their publisher the outcome. */
    static void settle(NavigableMap<Long, CompletableFuture<Boolean>> messages, boolean isConfirmed) {
        while (!messages.isEmpty()) messages.pollFirstEntry().getValue().complete(isConfirmed);
    }

    /** Publishes 20 messages a second without waiting, so Spring opens a channel for each unconfirmed one. */
    static void spring(RabbitTemplate template) throws Exception {
        var failed = new ConcurrentLinkedQueue<Integer>();
        for (int next = 0; ; Thread.sleep(50)) {
            int number = failed.isEmpty() ? next++ : failed.remove();
            var correlation = new CorrelationData();
            try {
                template.send(EXCHANGE, KEY, message(number), correlation);
            } catch (AmqpException error) {
                System.out.println("error " + error);
                failed.add(number);
                continue;
            }
            correlation.getFuture().thenAccept(confirm -> {
                if (confirm.isAck()) System.out.println("confirmed " + number);
                else failed.add(number);
            });
        }
    }

    /** `invoke` keeps one channel for all that is sent inside it. */
    static void burst(RabbitTemplate template, int messages) {
        var correlations = new ArrayList<CorrelationData>();
        template.invoke(operations -> {
            for (int number = 0; number < messages; number++) {
                correlations.add(new CorrelationData());
                operations.send(EXCHANGE, KEY, message(number), correlations.get(number));
            }
            operations.waitForConfirmsOrDie(30_000);
            return null;
        });
        // That wait is amqp-client's, which can miss a nack.
        for (int number = 0; number < messages; number++) {
            if (correlations.get(number).getFuture().join().isAck()) System.out.println("confirmed " + number);
        }
    }

    static RabbitTemplate template() throws Exception {
        var factory = new CachingConnectionFactory(factory());
        factory.setPublisherConfirmType(CachingConnectionFactory.ConfirmType.CORRELATED);
        var listener = new SimpleMessageListenerContainer(factory);
        listener.setQueueNames(getenv("INBOX"));
        listener.setMissingQueuesFatal(false);
        listener.setDefaultRequeueRejected(false);
        listener.setForceStop(true);
        listener.setMessageListener(message -> storeWithRetries(message.getMessageProperties().getMessageId()));
        listener.start();
        // An application context does the same when the program gets SIGTERM.
        Runtime.getRuntime().addShutdownHook(new Thread(() -> {
            listener.stop();
            listener.destroy();
            factory.destroy();
        }));
        return new RabbitTemplate(factory);
    }

    static void storeWithRetries(String id) {
        while (true) {
            try {
                store(id);
                return;
            } catch (IOException storageIsDown) {
                pause();
            }
        }
    }

    static void pause() {
        try {
            Thread.sleep(500);
        } catch (InterruptedException stopping) {
            // Spring interrupts a busy listener when it stops. To throw now would refuse a good message.
        }
    }

    static void store(String id) throws IOException {
        if (id.startsWith("bad-")) {
            System.out.println("failed " + id);
            throw new IllegalArgumentException("cannot be processed");
        }
        if (new File(getenv("OUTAGE_FILE")).exists() || id.equals("outage") && outagesLeft-- > 0) {
            System.out.println("failed " + id);
            throw new IOException("the storage is down");
        }
        System.out.println("read " + id);
    }

    static Message message(int number) {
        return MessageBuilder.withBody(body(number)).setContentType(JSON).setMessageId("" + number).build();
    }

    static byte[] body(int number) {
        return getenv("BODY").replace("NUMBER", "" + number).getBytes(UTF_8);
    }

    static ConnectionFactory factory() throws Exception {
        char[] password = "secret".toCharArray();
        var keys = KeyManagerFactory.getInstance("SunX509");
        keys.init(KeyStore.getInstance(new File(getenv("KEYSTORE")), password), password);
        var authorities = KeyStore.getInstance("PKCS12");
        authorities.load(null);
        var authority = CertificateFactory.getInstance("X.509").generateCertificate(new FileInputStream(getenv("AUTHORITY")));
        authorities.setCertificateEntry("hub", authority);
        var trust = TrustManagerFactory.getInstance("SunX509");
        trust.init(authorities);
        var tls = SSLContext.getInstance("TLS");
        tls.init(keys.getKeyManagers(), trust.getTrustManagers(), null);

        var factory = new ConnectionFactory();
        factory.setHost(getenv("HOST"));
        factory.setPort(Integer.parseInt(getenv("PORT")));
        factory.setVirtualHost(getenv("VHOST"));
        factory.useSslProtocol(tls);
        factory.enableHostnameVerification();
        factory.setSaslConfig(DefaultSaslConfig.EXTERNAL);
        return factory;
    }
}
