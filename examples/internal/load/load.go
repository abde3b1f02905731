// Package load holds what the Go programs share: their arguments, pacing and report format.
package load

import (
	"encoding/json"
	"log"
	"os"
	"strconv"
	"strings"
	"time"
)

const interval = time.Second / 20

// Load is a stream of numbered records for one topic.
type Load struct {
	Brokers []string
	Topic   string
}

// FromEnvironment reads the topic argument and KAFKA_BOOTSTRAP_SERVERS. It exits if one is missing.
func FromEnvironment() Load {
	servers := os.Getenv("KAFKA_BOOTSTRAP_SERVERS")
	if servers == "" || len(os.Args) != 2 {
		log.Fatalf("usage: KAFKA_BOOTSTRAP_SERVERS=HOST:PORT,... %s TOPIC", os.Args[0])
	}
	return Load{Brokers: strings.Split(servers, ","), Topic: os.Args[1]}
}

// Run calls send with the process ID and a counter until SIGTERM or SIGINT. It catches up after a slow call, which a ticker would not.
func (l Load) Run(send func(value []byte)) {
	ctx, stop := UntilSignal()
	defer stop()
	due := time.Now()
	for counter := 0; ctx.Err() == nil; counter++ {
		send([]byte(strconv.Itoa(os.Getpid()) + "." + strconv.Itoa(counter)))
		due = due.Add(interval)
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
