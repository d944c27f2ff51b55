// Prints "value@offset" of partition 0 up to the value "last". Arguments: client, address, topic.
package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"rapidmq/compat/steps"

	"github.com/IBM/sarama"
	"github.com/segmentio/kafka-go"
	"github.com/twmb/franz-go/pkg/kgo"
)

func show(value []byte, offset int64) {
	fmt.Printf("%s@%d\n", value, offset)
	if string(value) == "last" {
		os.Exit(0)
	}
}

func main() {
	client, brokers, topic := os.Args[1], []string{os.Args[2]}, os.Args[3]
	ctx := context.Background()
	time.AfterFunc(2*time.Minute, func() { panic("the last record does not come") })
	switch client {
	case "kafka-go":
		reader := kafka.NewReader(kafka.ReaderConfig{Brokers: brokers, Topic: topic})
		for {
			message, err := reader.ReadMessage(ctx)
			steps.Must("fetch", err)
			show(message.Value, message.Offset)
		}
	case "franz-go":
		reader, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.ConsumeTopics(topic))
		steps.Must("connect", err)
		for {
			fetches := reader.PollFetches(ctx)
			steps.Must("fetch", fetches.Err())
			fetches.EachRecord(func(record *kgo.Record) { show(record.Value, record.Offset) })
		}
	case "sarama":
		consumer, err := sarama.NewConsumer(brokers, sarama.NewConfig())
		steps.Must("connect", err)
		reader, err := consumer.ConsumePartition(topic, 0, sarama.OffsetOldest)
		steps.Must("assign", err)
		for message := range reader.Messages() {
			show(message.Value, message.Offset)
		}
	}
}
