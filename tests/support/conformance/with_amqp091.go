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
var hasFailed bool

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
	go func() {
		for delivery := range deliveries {
			if delivery.MessageId == os.Getenv("FAILS_ON") && !hasFailed {
				hasFailed = true
				fmt.Println("failed", delivery.MessageId)
				delivery.Nack(false, true)
				continue
			}
			fmt.Println("read", delivery.MessageId)
			delivery.Ack(false)
		}
	}()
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
