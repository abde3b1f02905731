// Command consumer reads a topic in a group with franz-go's default settings.
package main

import (
	"log"

	"github.com/twmb/franz-go/pkg/kgo"

	"examples/internal/load"
)

func main() {
	records := load.FromEnvironment()
	client, err := kgo.NewClient(kgo.SeedBrokers(records.Brokers...), kgo.ConsumerGroup(load.Group), kgo.ConsumeTopics(records.Topic))
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	ctx, stop := load.UntilSignal()
	defer stop()
	for ctx.Err() == nil {
		fetches := client.PollFetches(ctx)
		fetches.EachError(func(_ string, _ int32, err error) { log.Print(err) })
		fetches.EachRecord(func(record *kgo.Record) { records.Consumed(int(record.Partition), record.Offset) })
	}
}
