// Read messages by amqplib: node read.js URL QUEUE COUNT. Print `traceparent` and body of each.
const [, , url, queue, count] = process.argv;

(async () => {
  const connection = await require("amqplib").connect(url);
  const channel = await connection.createChannel();
  let left = Number(count);
  const print = (message) => {
    console.log(message.properties.headers.traceparent, message.content.toString());
    channel.ack(message);
    if (--left === 0) {
      channel.close().then(() => connection.close());
    }
  };
  await channel.consume(queue, print);
})();
