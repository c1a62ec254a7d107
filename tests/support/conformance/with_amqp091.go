// A client of tests/cluster/test_conformance.py, with amqp091-go.
package main

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

var number int
var outagesLeft = 2
var errStorageDown = errors.New("the storage is down")

func store(id string) error {
	if strings.HasPrefix(id, "bad-") {
		fmt.Println("failed", id)
		return errors.New("cannot be processed")
	}
	if id == "outage" && outagesLeft > 0 {
		outagesLeft--
		fmt.Println("failed", id)
		return errStorageDown
	}
	fmt.Println("read", id)
	return nil
}

func read(deliveries <-chan amqp.Delivery) {
	for delivery := range deliveries {
		err := store(delivery.MessageId)
		for errors.Is(err, errStorageDown) {
			time.Sleep(500 * time.Millisecond)
			err = store(delivery.MessageId)
		}
		if err != nil {
			delivery.Reject(false)
		} else {
			delivery.Ack(false)
		}
	}
}

func work(config *tls.Config) error {
	connection, err := amqp.DialTLS_ExternalAuth(os.ExpandEnv("amqps://$HOST:$PORT/$VHOST"), config)
	if err != nil {
		return err
	}
	defer connection.Close()
	channel, err := connection.Channel()
	if err != nil {
		return err
	}
	if err := errors.Join(channel.Confirm(false), channel.Qos(100, 0, false)); err != nil {
		return err
	}
	deliveries, err := channel.Consume(os.Getenv("INBOX"), "", false, false, false, false, nil)
	if err != nil {
		return err
	}
	go read(deliveries)
	for ; ; number++ {
		id := strconv.Itoa(number)
		confirm, err := channel.PublishWithDeferredConfirm("hubsante", os.Getenv("KEY"), false, false, amqp.Publishing{
			ContentType:  "application/json",
			DeliveryMode: amqp.Persistent,
			MessageId:    id,
			Body:         []byte(strings.ReplaceAll(os.Getenv("BODY"), "NUMBER", id)),
		})
		if err != nil {
			return err
		}
		if !confirm.Wait() {
			return errors.New("not confirmed")
		}
		fmt.Println("confirmed", id)
		time.Sleep(200 * time.Millisecond)
	}
}

func main() {
	authority, authorityErr := os.ReadFile(os.Getenv("AUTHORITY"))
	certificate, err := tls.LoadX509KeyPair(os.Getenv("CERTIFICATE"), os.Getenv("CERTIFICATE"))
	if err := errors.Join(authorityErr, err); err != nil {
		panic(err)
	}
	config := &tls.Config{RootCAs: x509.NewCertPool(), Certificates: []tls.Certificate{certificate}}
	config.RootCAs.AppendCertsFromPEM(authority)
	for {
		fmt.Println("error", work(config))
		time.Sleep(time.Second)
	}
}
