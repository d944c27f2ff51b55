package main

import (
	"context"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

const durableName = "workers"

type workQueue struct{ address, name string }

type puller struct {
	connection *nats.Conn
	consumer   jetstream.Consumer
	atOnce     int
}

// fillStream tops the stream up, because a work queue forgets what was accepted.
func fillStream(address, name string, backlog int) queue {
	ctx, connection := context.Background(), must(nats.Connect(address))
	defer connection.Close()
	streams := must(jetstream.New(connection))
	stream := must(streams.CreateOrUpdateStream(ctx, jetstream.StreamConfig{Name: name, Retention: jetstream.WorkQueuePolicy, Storage: jetstream.FileStorage}))
	must(stream.CreateOrUpdateConsumer(ctx, jetstream.ConsumerConfig{Durable: durableName, AckPolicy: jetstream.AckExplicitPolicy, MaxAckPending: 2000}))
	for waiting := int(must(stream.Info(ctx)).State.Msgs); waiting < backlog; waiting++ {
		must(streams.PublishAsync(name, make([]byte, recordBytes), jetstream.WithStallWait(time.Minute)))
	}
	<-streams.PublishAsyncComplete()
	return workQueue{address, name}
}

func (queue workQueue) join(atOnce int) worker {
	connection := must(nats.Connect(queue.address))
	return puller{connection, must(must(jetstream.New(connection)).Consumer(context.Background(), queue.name, durableName)), atOnce}
}

// work waits for the confirmation of the last acceptance only. The server handles those of one connection in order.
func (one puller) work(ctx context.Context) int {
	batch, count := must(one.consumer.Fetch(one.atOnce, jetstream.FetchMaxWait(time.Second))), 0
	for message := range batch.Messages() {
		if count++; count < one.atOnce {
			check(message.Ack())
		} else {
			check(message.DoubleAck(ctx))
		}
	}
	check(batch.Error())
	return count
}

func (one puller) leave() { one.connection.Close() }
