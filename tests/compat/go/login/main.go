// franz-go or sarama in one cell of logins.py.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

var (
	ctx                 = context.Background()
	user, secret, topic = env("USER"), env("SECRET"), env("TOPIC")
	// nil for a certificate.
	mechanism = map[string]sasl.Mechanism{
		"PLAIN":         plain.Auth{User: user, Pass: secret}.AsMechanism(),
		"SCRAM-SHA-256": scram.Auth{User: user, Pass: secret}.AsSha256Mechanism(),
		"SCRAM-SHA-512": scram.Auth{User: user, Pass: secret}.AsSha512Mechanism(),
		"OAUTHBEARER":   oauth.Auth{Token: secret}.AsMechanism(),
	}[env("MECHANISM")]
)

// Writes the values and reads as many.
type round func(values []string) (seen []string)

func main() {
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	config.MaxVersion = map[string]uint16{"1.2": tls.VersionTLS12, "1.3": tls.VersionTLS13}[env("TLS")]
	config.RootCAs.AppendCertsFromPEM(must(os.ReadFile(env("CERTS") + "/authority.pem")))
	if identity := env("CERTS") + "/client.pem"; mechanism == nil {
		config.Certificates = []tls.Certificate{must(tls.LoadX509KeyPair(identity, identity))}
	}
	exchange := map[string]func(*tls.Config) round{"franz-go": withFranz, "sarama": withSarama}[env("CLIENT")](config)
	for count := 0; ; time.Sleep(100 * time.Millisecond) {
		if _, err := os.Stat(env("STOP")); err == nil {
			return
		}
		var values []string
		for ; len(values) < 100; count++ {
			values = append(values, strconv.Itoa(count))
		}
		if seen := exchange(values); !slices.Equal(seen, values) {
			panic(fmt.Sprint("wrote ", values, ", read ", seen))
		}
		fmt.Println(count)
	}
}

func withFranz(config *tls.Config) round {
	options := []kgo.Opt{kgo.SeedBrokers(os.Args[1]), kgo.DialTLSConfig(config), kgo.ConsumeTopics(topic)}
	if mechanism != nil {
		options = append(options, kgo.SASL(mechanism))
	}
	client := must(kgo.NewClient(options...))
	return func(values []string) (seen []string) {
		for _, value := range values {
			client.Produce(ctx, &kgo.Record{Topic: topic, Value: []byte(value)}, func(r *kgo.Record, err error) { must(r, err) })
		}
		for len(seen) < len(values) {
			fetches := client.PollFetches(ctx)
			must(fetches, fetches.Err()).EachRecord(func(r *kgo.Record) { seen = append(seen, string(r.Value)) })
		}
		return seen
	}
}

func withSarama(config *tls.Config) round {
	settings := sarama.NewConfig()
	settings.Producer.Return.Successes = true
	settings.Net.TLS.Enable, settings.Net.TLS.Config = true, config
	login := &settings.Net.SASL
	login.Enable, login.Mechanism = mechanism != nil, sarama.SASLMechanism(env("MECHANISM"))
	login.User, login.Password, login.TokenProvider = user, secret, token{}
	login.SCRAMClientGeneratorFunc = func() sarama.SCRAMClient { return &conversation{} }
	producer := must(sarama.NewSyncProducer(os.Args[1:], settings))
	consumer := must(must(sarama.NewConsumer(os.Args[1:], settings)).ConsumePartition(topic, 0, 0))
	return func(values []string) (seen []string) {
		var messages []*sarama.ProducerMessage
		for _, value := range values {
			messages = append(messages, &sarama.ProducerMessage{Topic: topic, Value: sarama.StringEncoder(value)})
		}
		for range must(messages, producer.SendMessages(messages)) {
			seen = append(seen, string((<-consumer.Messages()).Value))
		}
		return seen
	}
}

type token struct{}

func (token) Token() (*sarama.AccessToken, error) { return &sarama.AccessToken{Token: secret}, nil }

// Sarama leaves the arithmetic of SCRAM to its user; this borrows franz-go's.
type conversation struct {
	session sasl.Session
	done    bool
}

func (c *conversation) Begin(_, _, _ string) error { return nil }
func (c *conversation) Done() bool                 { return c.done }
func (c *conversation) Step(challenge string) (_ string, err error) {
	var answer []byte
	if c.session == nil {
		c.session, answer, err = mechanism.Authenticate(ctx, "")
	} else {
		c.done, answer, err = c.session.Challenge([]byte(challenge))
	}
	return string(answer), err
}

func env(name string) string { return os.Getenv("LOGIN_" + name) }

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
