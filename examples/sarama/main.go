// Command sarama produces numbered records with sarama's default settings.
package main

import (
	"log"
	"sync"

	"github.com/IBM/sarama"

	"examples/internal/load"
)

func main() {
	records := load.FromEnvironment()
	config := sarama.NewConfig()
	config.Producer.Return.Successes = true
	producer, err := sarama.NewAsyncProducer(records.Brokers, config)
	if err != nil {
		log.Fatal(err)
	}

	var reporters sync.WaitGroup
	reporters.Go(func() {
		for message := range producer.Successes() {
			records.Acknowledged(message.Value.(sarama.ByteEncoder), int(message.Partition), message.Offset)
		}
	})
	reporters.Go(func() {
		for failure := range producer.Errors() {
			records.Failed(failure.Msg.Value.(sarama.ByteEncoder), failure.Err)
		}
	})

	records.Run(func(value []byte) {
		producer.Input() <- &sarama.ProducerMessage{Topic: records.Topic, Key: sarama.ByteEncoder(value), Value: sarama.ByteEncoder(value)}
	})
	// Close would drain both channels itself and discard the last outcomes.
	producer.AsyncClose()
	reporters.Wait()
}
