package trouble

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store/memory"
	"github.com/oncebox/oncebox/test/env/rabbitd"
	"github.com/oncebox/oncebox/test/kit/brokers"
)

// rabbitMQ is changed by its management API.
type rabbitMQ struct {
	running *rabbitd.Server
	reader  *consumer.Consumer // knows the ids of all that was read
}

func (r *rabbitMQ) start(ctx context.Context, dir string) (func(), error) {
	config := rabbitd.Config{Dir: dir}
	if r.running != nil {
		_, _ = fmt.Sscanf(r.running.URL(), "amqp://guest:guest@127.0.0.1:%d/", &config.Port)
		_, _ = fmt.Sscanf(r.running.ManagementURL(), "http://guest:guest@127.0.0.1:%d", &config.ManagementPort)
	}
	running, err := rabbitd.Start(ctx, config)
	if err != nil {
		return nil, err
	}
	r.running = running
	return running.Kill, nil
}

func (r *rabbitMQ) addresses() (owner, service brokers.Addresses) {
	owner = brokers.Addresses{RabbitMQ: r.running.URL(), RabbitMQManagement: r.running.ManagementURL()}
	return owner, brokers.Addresses{RabbitMQ: strings.Replace(owner.RabbitMQ, "guest:guest", user+":"+password, 1)}
}

func (r *rabbitMQ) setPassword(ctx context.Context, to string) error { return r.setUser(ctx, to, ".*") }

// allow is about all topics: they have one exchange.
func (r *rabbitMQ) allow(ctx context.Context, _ string, may bool) error {
	if may {
		return r.setUser(ctx, password, ".*")
	}
	return r.setUser(ctx, password, "^$")
}

// setUser sets the password of the services, and the exchanges that they may write to. Open channels remember what they
// may do, so for trouble the user is deleted first, which closes its connections.
func (r *rabbitMQ) setUser(ctx context.Context, secret, write string) (err error) {
	if secret != password || write != ".*" {
		err = r.manage(ctx, http.MethodDelete, "users/"+user, nil)
	}
	return errors.Join(err,
		r.manage(ctx, http.MethodPut, "users/"+user, map[string]any{"password": secret, "tags": ""}),
		r.manage(ctx, http.MethodPut, "permissions/%2F/"+user, map[string]any{"configure": ".*", "read": ".*", "write": write}))
}

func (r *rabbitMQ) limit(ctx context.Context, topic string, full bool) error {
	path := "policies/%2F/" + url.PathEscape(topic)
	if !full {
		return r.manage(ctx, http.MethodDelete, path, nil)
	}
	return r.manage(ctx, http.MethodPut, path, map[string]any{
		"pattern": "^" + topic + "$", "apply-to": "queues", "definition": map[string]any{"max-length": 1, "overflow": "reject-publish"},
	})
}

func (r *rabbitMQ) manage(ctx context.Context, method, path string, what any) error {
	body, err := json.Marshal(what)
	if err != nil {
		return err
	}
	request, err := http.NewRequestWithContext(ctx, method, r.running.ManagementURL()+"/api/"+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	request.Close = true // the server may be another one next time
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode >= http.StatusBadRequest {
		return fmt.Errorf("%s %s: %s", method, path, response.Status)
	}
	return nil
}

// consume takes all from the queue, each by its id, once.
func (r *rabbitMQ) consume(ctx context.Context, topic string) (payloads [][]byte, err error) {
	if r.reader == nil {
		if r.reader, err = consumer.New(memory.New(), consumer.Config{Name: "reader", Key: consumer.NoMessages()}); err != nil {
			return nil, err
		}
	}
	conn, err := amqp.Dial(r.running.URL())
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	channel, err := conn.Channel()
	if err != nil {
		return nil, err
	}
	const last = "last" // the id of a message that comes behind all others
	if err := channel.PublishWithContext(ctx, "", topic, false, false, amqp.Publishing{MessageId: last}); err != nil {
		return nil, err
	}
	deliveries, err := channel.ConsumeWithContext(ctx, topic, "", true, false, false, false, nil)
	if err != nil {
		return nil, err
	}
	for one := range deliveries {
		if one.MessageId == last {
			return payloads, nil
		}
		_, err = r.reader.Do(ctx, dedup.Key{Scope: dedup.Global, ID: one.MessageId}, func(context.Context) error {
			payloads = append(payloads, one.Body)
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return nil, errors.New("read queue: its end did not come")
}
