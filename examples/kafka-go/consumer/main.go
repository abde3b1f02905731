// Command consumer reads a topic in a group with kafka-go's default settings, and commits each record after it has processed it.
package main

import (
	"log"

	"github.com/segmentio/kafka-go"

	"examples/internal/load"
)

func main() {
	records := load.FromEnvironment()
	reader := kafka.NewReader(kafka.ReaderConfig{Brokers: records.Brokers, GroupID: load.Group, Topic: records.Topic})

	ctx, stop := load.UntilSignal()
	defer stop()
	for ctx.Err() == nil {
		message, err := reader.FetchMessage(ctx)
		if err == nil {
			records.Consumed(message.Partition, message.Offset)
			err = reader.CommitMessages(ctx, message)
		}
		if err != nil {
			log.Print(err)
		}
	}
	if err := reader.Close(); err != nil {
		log.Print(err)
	}
}
