// client: sarama | sarama | env GO111MODULE=off GOPATH=/usr/share/gocode CGO_ENABLED=0 go run FILE
// roles: producer consumer
// backoff: 4 | Consumer.Retry.Backoff and Consumer.Group.Rebalance.Retry.Backoff
//
// consumerGroup.newSession returns any connection error, and a closed connection is only noticed by its next request.
// known: restart|scaling|killed|waking|undelete | consumer failed (EOF|.* tcp |.*run out of|.*not connected)
// The producer retries three times, after 100 ms each.
// known: killed|waking|outage | producer failed
package main

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/Shopify/sarama"
)

type role struct {
	name     string
	brokers  []string
	interval time.Duration
	topics   []string
}

func settings() *sarama.Config {
	config := sarama.NewConfig()
	config.Version = sarama.V2_1_0_0
	config.Producer.Return.Successes = true
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	// Without a retention, this version commits with OffsetCommit 1, which Kafka 4 has removed.
	config.Consumer.Offsets.Retention = time.Hour
	if password := os.Getenv("MATRIX_PASSWORD"); password != "" {
		config.Net.SASL.Enable = true
		config.Net.SASL.User = "matrix"
		config.Net.SASL.Password = password
	}
	return config
}

func (r role) produce() error {
	producer, err := sarama.NewSyncProducer(r.brokers, settings())
	if err != nil {
		return err
	}
	defer producer.Close()
	for {
		key := sarama.StringEncoder(strconv.FormatInt(time.Now().UnixNano(), 10))
		if _, _, err = producer.SendMessage(&sarama.ProducerMessage{Topic: r.topics[0], Key: key}); err != nil {
			return err
		}
		fmt.Println(r.name, "sent", key)
		time.Sleep(r.interval)
	}
}

func (r role) consume() error {
	group, err := sarama.NewConsumerGroup(r.brokers, r.name, settings())
	if err != nil {
		return err
	}
	defer group.Close()
	for err == nil {
		err = group.Consume(context.Background(), r.topics, r)
	}
	return err
}

func (role) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (role) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (r role) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for record := range claim.Messages() {
		fmt.Println(r.name, "received", record.Topic, record.Partition, record.Offset, string(record.Key))
		session.MarkMessage(record, "")
	}
	return nil
}

func main() {
	for _, argument := range os.Args[1:] {
		words := strings.Fields(argument)
		interval, _ := time.ParseDuration(words[3] + "ms")
		r := role{words[1], strings.Split(words[2], ","), interval, words[4:]}
		loop := map[string]func() error{"producer": r.produce, "consumer": r.consume}[words[0]]
		go func() {
			for {
				fmt.Println(r.name, "failed", loop())
				time.Sleep(time.Second)
			}
		}()
	}
	select {}
}
