// Package load holds what the Go producers share: their arguments, pacing and report format.
package load

import (
	"context"
	"encoding/json"
	"log"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// Load is a stream of numbered records for one topic.
type Load struct {
	Brokers  []string
	Topic    string
	interval time.Duration
}

// FromEnvironment reads the topic argument, KAFKA_BOOTSTRAP_SERVERS and RATE. It exits if one is invalid.
func FromEnvironment() Load {
	servers := os.Getenv("KAFKA_BOOTSTRAP_SERVERS")
	if servers == "" || len(os.Args) != 2 {
		log.Fatalf("usage: KAFKA_BOOTSTRAP_SERVERS=HOST:PORT,... %s TOPIC", os.Args[0])
	}
	rate := 20
	if text := os.Getenv("RATE"); text != "" {
		var err error
		if rate, err = strconv.Atoi(text); err != nil || rate <= 0 {
			log.Fatalf("RATE must be a positive integer, not %q", text)
		}
	}
	return Load{Brokers: strings.Split(servers, ","), Topic: os.Args[1], interval: time.Second / time.Duration(rate)}
}

// Run calls send with a decimal counter until SIGTERM or SIGINT. It catches up after a slow call, which a ticker would not.
func (l Load) Run(send func(value []byte)) {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, os.Interrupt)
	defer stop()
	due := time.Now()
	for counter := 0; ctx.Err() == nil; counter++ {
		send([]byte(strconv.Itoa(counter)))
		due = due.Add(l.interval)
		time.Sleep(time.Until(due))
	}
}

// Acknowledged reports a delivered record.
func (l Load) Acknowledged(value []byte, partition int, offset int64) {
	report(map[string]any{
		"name": "producer_send_success", "topic": l.Topic, "partition": partition, "offset": offset, "value": string(value),
	})
}

// Failed reports a record that the client gave up on.
func (l Load) Failed(value []byte, err error) {
	report(map[string]any{"name": "producer_send_error", "topic": l.Topic, "value": string(value), "message": err.Error()})
}

// An encoder writes each line in one call, so lines from different goroutines do not mix.
func report(event map[string]any) {
	if err := json.NewEncoder(os.Stdout).Encode(event); err != nil {
		log.Fatal(err)
	}
}
