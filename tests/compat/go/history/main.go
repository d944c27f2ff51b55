// The franz-go client of tests/cluster/workload.py, which defines arguments and output.
package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func millis(text string) time.Duration {
	return time.Duration(must(strconv.Atoi(text))) * time.Millisecond
}

func connect(options ...kgo.Opt) *kgo.Client {
	timeout := millis(os.Args[5])
	// By default this client asks for a new leader only every five seconds. The other two wait 100 ms.
	return must(kgo.NewClient(append(options, kgo.SeedBrokers(strings.Split(os.Args[1], ",")...), kgo.DialTimeout(timeout),
		kgo.ProduceRequestTimeout(timeout/2), kgo.RequestTimeoutOverhead(timeout/2), kgo.MetadataMinAge(100*time.Millisecond))...))
}

func say(verb string, record *kgo.Record) {
	fmt.Printf("%s %d %d %s\n", verb, record.Partition, record.Offset, bytes.TrimRight(record.Value, "."))
}

func write(topic string, partitions int, interval time.Duration) {
	client := connect(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	var stopped atomic.Bool
	go func() {
		fmt.Scanln()
		stopped.Store(true)
	}()
	for number := 0; !stopped.Load(); number++ {
		value := fmt.Appendf(nil, "%s:%d%s", topic, number, strings.Repeat(".", number*37%1500))
		record := &kgo.Record{Topic: topic, Partition: int32(number % partitions), Value: value}
		client.Produce(context.Background(), record, func(record *kgo.Record, err error) {
			if err != nil {
				fmt.Println("failed", err)
				return
			}
			say("acked", record)
		})
		time.Sleep(interval)
	}
	must(0, client.Flush(context.Background()))
	fmt.Println("flushed")
}

func main() {
	topic := os.Args[2]
	go write(topic, must(strconv.Atoi(os.Args[3])), millis(os.Args[4]))
	client := connect(kgo.ConsumerGroup(topic), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit(), kgo.BlockRebalanceOnPoll(),
		kgo.SessionTimeout(10*time.Second), kgo.FetchMaxWait(500*time.Millisecond), kgo.Rack(os.Args[6]))
	for {
		records := client.PollFetches(context.Background()).Records()
		ends := map[int32]int64{}
		for _, record := range records {
			say("read", record)
			ends[record.Partition] = record.Offset + 1
		}
		// After a refusal the next commit covers these records.
		if client.CommitRecords(context.Background(), records...) == nil {
			for partition, end := range ends {
				fmt.Println("committed", partition, end)
			}
		}
		client.AllowRebalance()
		time.Sleep(200 * time.Millisecond)
	}
}
