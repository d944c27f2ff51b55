// Command workers measures how fast eight workers empty one queue (M1 and M4 in perf/queues.py).
//
// One harness drives every broker, each through its own Go library. Every record is accepted alone.
// It prints the accepted records per second.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"sync"
	"sync/atomic"
	"time"
)

const (
	workers     = 8
	recordBytes = 1024
)

// A queue is a broker's queue with a backlog.
type queue interface {
	// join opens a connection of its own, and gives a worker that takes so many records at a time.
	join(atOnce int) worker
}

type worker interface {
	// work takes some records, accepts each, and returns their number.
	work(ctx context.Context) int
	leave()
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	// The end of a run cancels the workers that still wait.
	if err != nil && !errors.Is(err, context.Canceled) {
		log.Fatal(err)
	}
}

func main() {
	kind := flag.String("kind", "kafka", "kafka, nats or rabbitmq")
	address := flag.String("address", "", "host:port of the broker")
	topic := flag.String("topic", "", "the topic, which the caller has filled (kafka); the queue (others)")
	group := flag.String("group", "", "a share group that begins at the first record (kafka)")
	atOnce := flag.Int("at-once", 1, "records that a worker takes at a time")
	backlog := flag.Int("backlog", 20_000, "records that wait at the start")
	window := flag.Duration("window", 2*time.Second, "the run ends then, or when a tenth of the backlog is left")
	flag.Parse()
	var chosen queue
	switch *kind {
	case "kafka":
		chosen = shareGroup{*address, *topic, *group}
	case "nats":
		chosen = fillStream(*address, *topic, *backlog)
	case "rabbitmq":
		chosen = fillQuorumQueue(*address, *topic, *backlog)
	default:
		log.Fatalf("no such kind: %s", *kind)
	}
	fmt.Println(rate(chosen, *atOnce, int64(*backlog-workers**atOnce)*9/10, *window))
}

// rate starts the clock when every worker has had records, because a member may wait seconds for its assignment.
func rate(chosen queue, atOnce int, total int64, window time.Duration) float64 {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	var joined, left sync.WaitGroup
	var accepted atomic.Int64
	start, end := make(chan struct{}), make(chan struct{}, workers)
	joined.Add(workers)
	for range workers {
		left.Go(func() {
			one := chosen.join(atOnce)
			defer one.leave()
			for one.work(ctx) == 0 {
				check(ctx.Err())
			}
			joined.Done()
			<-start
			for ctx.Err() == nil && accepted.Add(int64(one.work(ctx))) < total {
			}
			check(ctx.Err())
			end <- struct{}{}
		})
	}
	joined.Wait()
	began := time.Now()
	close(start)
	select {
	case <-end:
	case <-time.After(window):
	}
	result := float64(accepted.Load()) / time.Since(began).Seconds()
	cancel()
	left.Wait()
	return result
}
