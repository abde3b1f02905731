// Command consumer reads a topic in a group with sarama's default settings, from the oldest offset.
package main

import (
	"log"
	"time"

	"github.com/IBM/sarama"

	"examples/internal/load"
)

type handler struct{ records load.Load }

func (handler) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (handler) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (h handler) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for {
		select {
		case message, isOpen := <-claim.Messages():
			if !isOpen {
				return nil
			}
			h.records.Consumed(int(message.Partition), message.Offset)
			session.MarkMessage(message, "")
		case <-session.Context().Done():
			return nil
		}
	}
}

func main() {
	records := load.FromEnvironment()
	config := sarama.NewConfig()
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	group, err := sarama.NewConsumerGroup(records.Brokers, load.Group, config)
	if err != nil {
		log.Fatal(err)
	}

	ctx, stop := load.UntilSignal()
	defer stop()
	// Consume returns at each rebalance.
	for ctx.Err() == nil {
		if err := group.Consume(ctx, []string{records.Topic}, handler{records}); err != nil {
			log.Print(err)
			time.Sleep(time.Second)
		}
	}
	if err := group.Close(); err != nil {
		log.Print(err)
	}
}
