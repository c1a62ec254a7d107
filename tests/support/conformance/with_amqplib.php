<?php
// A client of tests/cluster/test_conformance.py, with Debian's php-amqplib.
require 'PhpAmqpLib/autoload.php';

use PhpAmqpLib\Connection\AMQPSSLConnection;
use PhpAmqpLib\Exception\AMQPTimeoutException;
use PhpAmqpLib\Message\AMQPMessage;

class StorageDown extends Exception
{
}

function store(string $id): void
{
    static $outagesLeft = 2;
    if (str_starts_with($id, 'bad-')) {
        echo "failed $id\n";
        throw new DomainException('cannot be processed');
    }
    if ($id === 'outage' && $outagesLeft-- > 0) {
        echo "failed $id\n";
        throw new StorageDown('the storage is down');
    }
    echo "read $id\n";
}

$tls = ['cafile' => getenv('AUTHORITY'), 'local_cert' => getenv('CERTIFICATE')];
$options = ['login_method' => 'EXTERNAL', 'heartbeat' => 30, 'read_write_timeout' => 60];
$number = 0;
while (true) {
    try {
        // With EXTERNAL, the user and the password must be empty.
        $connection = new AMQPSSLConnection(getenv('HOST'), getenv('PORT'), '', '', getenv('VHOST'), $tls, $options);
        $channel = $connection->channel();
        $channel->confirm_select();
        $channel->set_nack_handler(fn () => throw new Exception('not confirmed'));
        $channel->basic_qos(0, 100, false);
        $channel->basic_consume(getenv('INBOX'), '', false, false, false, false, function ($message) use ($connection) {
            try {
                store($message->get('message_id'));
            } catch (StorageDown $error) {
                $connection->close();
                throw $error; // The outer loop connects again.
            } catch (DomainException) {
                $message->reject(false);
                return;
            }
            $message->ack();
        });
        for (; ; $number++) {
            $properties = ['content_type' => 'application/json', 'delivery_mode' => 2, 'message_id' => "$number"];
            $body = str_replace('NUMBER', "$number", getenv('BODY'));
            $channel->basic_publish(new AMQPMessage($body, $properties), 'hubsante', getenv('KEY'));
            $channel->wait_for_pending_acks(30);
            echo "confirmed $number\n";
            try {
                while (true) {
                    $channel->wait(null, false, 0.2);
                }
            } catch (AMQPTimeoutException) {
                // Nothing is left to read.
            }
        }
    } catch (Exception $error) {
        echo "error {$error->getMessage()}\n";
        sleep(1);
    }
}
