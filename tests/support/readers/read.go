// Read messages by amqp091-go: read URL QUEUE COUNT. Print `traceparent` and body of each.
package main

import (
	"fmt"
	"os"
	"strconv"

	amqp "github.com/rabbitmq/amqp091-go"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func main() {
	connection := must(amqp.Dial(os.Args[1]))
	defer connection.Close()
	deliveries := must(must(connection.Channel()).Consume(os.Args[2], "", false, false, false, false, nil))
	for left := must(strconv.Atoi(os.Args[3])); left > 0; left-- {
		delivery, open := <-deliveries
		if !open {
			panic("the connection broke")
		}
		fmt.Println(delivery.Headers["traceparent"], string(delivery.Body))
		must(0, delivery.Ack(false))
	}
}
