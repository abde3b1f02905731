// Command kafka-go produces numbered records with kafka-go's default settings, except that it asks for acknowledgements.
package main

import (
	"context"
	"log"

	"github.com/segmentio/kafka-go"

	"examples/internal/load"
)

func main() {
	records := load.FromEnvironment()
	writer := &kafka.Writer{
		Addr:  kafka.TCP(records.Brokers...),
		Topic: records.Topic,
		// The default, RequireNone, reports success without a response from the broker.
		RequiredAcks: kafka.RequireAll,
		Async:        true,
		Completion: func(messages []kafka.Message, err error) {
			for _, message := range messages {
				if err != nil {
					records.Failed(message.Value, err)
				} else {
					records.Acknowledged(message.Value, message.Partition, message.Offset)
				}
			}
		},
	}

	records.Run(func(value []byte) {
		// A record that fails here was never queued, so Completion does not see it.
		if err := writer.WriteMessages(context.Background(), kafka.Message{Key: value, Value: value}); err != nil {
			records.Failed(value, err)
		}
	})
	if err := writer.Close(); err != nil {
		log.Print(err)
	}
}
