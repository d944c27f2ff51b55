package main

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"
)

type shareGroup struct{ address, topic, group string }

type member struct{ client *kgo.Client }

func (queue shareGroup) join(atOnce int) worker {
	refuseFailures := func(_ *kgo.Client, results kgo.ShareAckResults) { check(results.Error()) }
	return member{must(kgo.NewClient(kgo.SeedBrokers(queue.address), kgo.ConsumeTopics(queue.topic), kgo.ShareGroup(queue.group),
		kgo.ShareMaxRecords(int32(atOnce)), kgo.ShareMaxRecordsStrict(), kgo.ShareAckCallback(refuseFailures)))}
}

// work leaves its acceptances to the next fetch, which the broker answers when they are durable.
func (one member) work(ctx context.Context) int {
	fetches := one.client.PollFetches(ctx)
	check(fetches.Err())
	fetches.EachRecord(func(record *kgo.Record) { record.Ack(kgo.AckAccept) })
	return fetches.NumRecords()
}

func (one member) leave() { one.client.Close() }
