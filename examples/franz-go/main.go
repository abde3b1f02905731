// Command franz-go produces numbered records with franz-go's default settings.
package main

import (
	"context"
	"log"

	"github.com/twmb/franz-go/pkg/kgo"

	"examples/internal/load"
)

func main() {
	records := load.FromEnvironment()
	client, err := kgo.NewClient(kgo.SeedBrokers(records.Brokers...))
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	// Not tied to SIGTERM: cancelling the context would fail buffered records instead of flushing them.
	ctx := context.Background()
	records.Run(func(value []byte) {
		client.Produce(ctx, &kgo.Record{Topic: records.Topic, Key: value, Value: value}, func(record *kgo.Record, err error) {
			if err != nil {
				records.Failed(value, err)
				return
			}
			records.Acknowledged(value, int(record.Partition), record.Offset)
		})
	})
	if err := client.Flush(ctx); err != nil {
		log.Print(err)
	}
}
