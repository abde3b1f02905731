// Command bench is franz-go's side of the paired benchmark. It takes the arguments of the other clients in tools/bench, and prints
// the same line of JSON.
package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"os"
	"runtime/debug"
	"runtime/pprof"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// The clock is read once per burst, as for the other clients.
const burst = 16

// option translates a Java property.
func option(property string) (kgo.Opt, error) {
	name, value, _ := strings.Cut(property, "=")
	switch property {
	case "acks=all":
		return kgo.RequiredAcks(kgo.AllISRAcks()), nil
	case "enable.idempotence=false":
		return kgo.DisableIdempotentWrite(), nil
	case "compression.type=none":
		return kgo.ProducerBatchCompression(kgo.NoCompression()), nil
	case "compression.type=snappy":
		return kgo.ProducerBatchCompression(kgo.SnappyCompression()), nil
	case "compression.type=lz4":
		return kgo.ProducerBatchCompression(kgo.Lz4Compression()), nil
	case "compression.type=zstd":
		return kgo.ProducerBatchCompression(kgo.ZstdCompression()), nil
	}
	if name == "ssl.ca.location" {
		certificate, err := os.ReadFile(value)
		trusted := x509.NewCertPool()
		trusted.AppendCertsFromPEM(certificate)
		return kgo.DialTLSConfig(&tls.Config{RootCAs: trusted}), err
	}
	number, err := strconv.Atoi(value)
	options := map[string]kgo.Opt{
		"linger.ms":                             kgo.ProducerLinger(time.Duration(number) * time.Millisecond),
		"batch.size":                            kgo.ProducerBatchMaxBytes(int32(number)),
		"max.in.flight.requests.per.connection": kgo.MaxProduceRequestsInflightPerBroker(number),
		"buffer.memory":                         kgo.MaxBufferedBytes(number),
		"max.buffered.records":                  kgo.MaxBufferedRecords(number),
	}
	if err != nil || options[name] == nil {
		return nil, fmt.Errorf("unsupported property %s", property)
	}
	return options[name], nil
}

func version() string {
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, module := range info.Deps {
			if module.Path == "github.com/twmb/franz-go" {
				return strings.TrimPrefix(module.Version, "v")
			}
		}
	}
	return "unknown"
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// read times a number of records from the first one on. The client verifies every checksum.
func read(seeds kgo.Opt, topic string, records int) {
	client, err := kgo.NewClient(seeds, kgo.ConsumeTopics(topic))
	check(err)
	defer client.Close()
	poll := func() int {
		fetches := client.PollFetches(context.Background())
		check(fetches.Err())
		return fetches.NumRecords()
	}
	poll()
	count, started := 0, time.Now()
	for count < records {
		count += poll()
	}
	check(json.NewEncoder(os.Stdout).Encode(map[string]any{
		"subject": "franz-go",
		"version": version(),
		"records": count,
		"failed":  0,
		"seconds": time.Since(started).Seconds(),
	}))
}

func main() {
	bootstrap := flag.String("bootstrap", "", "listeners of the cluster, comma-separated")
	topic := flag.String("topic", "", "an existing topic")
	records := flag.Int("records", 1_000_000, "how many records")
	size := flag.Int("record-bytes", 100, "size of a record's value, at least 8")
	rate := flag.Int64("rate", 0, "records per second; 0 is as fast as possible")
	reads := flag.Bool("read", false, "read the records instead")
	keyCount := flag.Int("keys", 0, "the number of keys, which the records get in turn")
	var values [][]byte
	flag.Func("values", "a file whose lines are the values", func(path string) error {
		text, err := os.ReadFile(path)
		values = bytes.Split(bytes.TrimSpace(text), []byte{'\n'})
		return err
	})
	var options []kgo.Opt
	flag.Func("set", "a client property as NAME=VALUE; repeatable", func(property string) error {
		translated, err := option(property)
		options = append(options, translated)
		return err
	})
	flag.Parse()
	seeds := kgo.SeedBrokers(strings.Split(*bootstrap, ",")...)
	if *reads {
		read(seeds, *topic, *records)
		return
	}
	client, err := kgo.NewClient(append(options, seeds, kgo.DefaultProduceTopic(*topic))...)
	check(err)
	keys := make([][]byte, *keyCount)
	for index := range keys {
		keys[index] = fmt.Appendf(nil, "key-%d", index)
	}
	ctx := context.Background()
	pool := sync.Pool{New: func() any { return kgo.SliceRecord(bytes.Repeat([]byte{'x'}, *size)) }}
	check(client.ProduceSync(ctx, pool.Get().(*kgo.Record)).FirstErr())

	// The client calls promises one at a time. Reading the clock costs little beside its other work per record.
	latencies, failed, started := make([]uint32, 0, *records), 0, time.Now()
	promise := func(record *kgo.Record, err error) {
		if err != nil {
			failed++
		} else if values != nil {
			// Such a value has no room for the time of its send, and the client rounds the timestamp to milliseconds.
			latencies = append(latencies, uint32(time.Since(record.Timestamp).Microseconds()))
		} else {
			latencies = append(latencies, uint32(time.Since(started).Microseconds()-int64(binary.BigEndian.Uint64(record.Value))))
		}
		pool.Put(record)
	}
	for sent := 0; sent < *records; sent += burst {
		if *rate > 0 {
			time.Sleep(time.Duration(int64(sent)*int64(time.Second) / *rate) - time.Since(started))
		}
		now := time.Now()
		for index := range min(burst, *records-sent) {
			record := pool.Get().(*kgo.Record)
			if values != nil {
				record.Value = values[(sent+index)%len(values)]
			} else {
				binary.BigEndian.PutUint64(record.Value, uint64(now.Sub(started).Microseconds()))
			}
			if len(keys) > 0 {
				record.Key = keys[(sent+index)%len(keys)]
			}
			record.Timestamp = now
			client.Produce(ctx, record, promise)
		}
	}
	check(client.Flush(ctx))
	seconds := time.Since(started).Seconds()
	client.Close()

	var usage syscall.Rusage
	check(syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	if len(latencies) == 0 {
		log.Fatal("no record was acknowledged")
	}
	slices.Sort(latencies)
	count := len(latencies)
	check(json.NewEncoder(os.Stdout).Encode(map[string]any{
		"subject":          "franz-go",
		"version":          version(),
		"records":          count,
		"failed":           failed,
		"seconds":          seconds,
		"cpu_seconds":      time.Duration(usage.Utime.Nano() + usage.Stime.Nano()).Seconds(),
		"memory_bytes_max": usage.Maxrss * 1024,
		"threads":          pprof.Lookup("threadcreate").Count(),
		"latency_us":       map[string]any{"count": count, "p50": latencies[count/2], "p99": latencies[count*99/100], "max": latencies[count-1]},
	}))
}
