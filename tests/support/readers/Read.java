// Read messages by RabbitMQ's Java client: java Read.java URL QUEUE COUNT. Print `traceparent` and body of each.
import com.rabbitmq.client.Connection;
import com.rabbitmq.client.ConnectionFactory;
import com.rabbitmq.client.Delivery;
import java.util.concurrent.LinkedBlockingQueue;

public class Read {
    public static void main(String[] arguments) throws Exception {
        ConnectionFactory factory = new ConnectionFactory();
        factory.setUri(arguments[0]);
        LinkedBlockingQueue<Delivery> deliveries = new LinkedBlockingQueue<>();
        try (Connection connection = factory.newConnection()) {
            var channel = connection.createChannel();
            channel.basicConsume(arguments[1], false, (tag, each) -> deliveries.add(each), tag -> {});
            for (int left = Integer.parseInt(arguments[2]); left > 0; left--) {
                Delivery delivery = deliveries.take();
                System.out.print(delivery.getProperties().getHeaders().get("traceparent") + " ");
                System.out.write(delivery.getBody());
                System.out.println();
                channel.basicAck(delivery.getEnvelope().getDeliveryTag(), false);
            }
        }
    }
}
