package main

import (
	"context"

	amqp "github.com/rabbitmq/amqp091-go"
)

type quorumQueue struct{ url, name string }

type subscriber struct {
	connection *amqp.Connection
	deliveries <-chan amqp.Delivery
}

// fillQuorumQueue tops the queue up, because it forgets what was accepted.
func fillQuorumQueue(address, name string, backlog int) queue {
	url := "amqp://guest:guest@" + address
	connection := must(amqp.Dial(url))
	defer connection.Close()
	channel := must(connection.Channel())
	check(channel.Confirm(false))
	state := must(channel.QueueDeclare(name, true, false, false, false, amqp.Table{"x-queue-type": "quorum"}))
	var confirmations []*amqp.DeferredConfirmation
	for range max(backlog-state.Messages, 0) {
		record := amqp.Publishing{DeliveryMode: amqp.Persistent, Body: make([]byte, recordBytes)}
		confirmations = append(confirmations, must(channel.PublishWithDeferredConfirm("", name, false, false, record)))
	}
	for _, confirmation := range confirmations {
		confirmation.Wait()
	}
	return quorumQueue{url, name}
}

func (queue quorumQueue) join(atOnce int) worker {
	connection := must(amqp.Dial(queue.url))
	channel := must(connection.Channel())
	check(channel.Qos(atOnce, 0, false))
	return subscriber{connection, must(channel.Consume(queue.name, "", false, false, false, false, nil))}
}

// work gets no confirmation, because AMQP 0-9-1 has none. The queue sends more than the prefetch only after it has logged acceptances.
func (one subscriber) work(ctx context.Context) int {
	select {
	case delivery := <-one.deliveries:
		check(delivery.Ack(false))
		return 1
	case <-ctx.Done():
		return 0
	}
}

func (one subscriber) leave() { check(one.connection.Close()) }
