package load

import (
	"context"
	"os"
	"os/signal"
	"syscall"
)

// Group is the consumer group of the Go consumers.
const Group = "readers"

// UntilSignal returns a context that ends at SIGTERM or SIGINT.
func UntilSignal() (context.Context, context.CancelFunc) {
	return signal.NotifyContext(context.Background(), syscall.SIGTERM, os.Interrupt)
}

// Consumed reports a processed record.
func (l Load) Consumed(partition int, offset int64) {
	offsets := map[string]any{"topic": l.Topic, "partition": partition, "minOffset": offset, "maxOffset": offset}
	report(map[string]any{"name": "records_consumed", "partitions": []any{offsets}})
}
