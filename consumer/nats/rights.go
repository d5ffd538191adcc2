package nats

import (
	"errors"
	"fmt"
	"strings"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/oncebox/oncebox/internal/headers"
)

// right is a permission to publish to a subject, with a harmless message that tests it.
type right struct {
	grant   string // as an administrator writes it
	subject string
	body    string
}

// api returns the prefix of the subjects of JetStream's API.
func (c Config) api() string {
	if c.JetStream == nil {
		return jetstream.DefaultAPIPrefix
	}
	options := c.JetStream.Options()
	return headers.NATSAPI(options.Domain, options.APIPrefix)
}

// needs returns the permissions needed to read and ack with an existing durable.
func (c Config) needs() []right {
	of := c.Stream + "." + c.Durable
	ack := "$JS.ACK." + of
	all := []right{
		{grant: c.api() + "STREAM.INFO." + c.Stream},
		{grant: c.api() + "CONSUMER.INFO." + of},
		{grant: c.api() + "CONSUMER.MSG.NEXT." + of},
		{grant: ack + ".>", subject: ack + ".0.0.0.0.0", body: "?"},
	}
	if c.OrderingKey != nil { // the server ignores a reset without a reply subject, and refuses to unpin without a group
		all = append(all, right{grant: c.api() + "CONSUMER.RESET." + of}, right{grant: c.api() + "CONSUMER.UNPIN." + of})
	}
	return all
}

// creation returns the permission needed to create the durable.
func (c Config) creation() right {
	subject := c.api() + "CONSUMER.CREATE." + c.Stream + "." + c.Durable
	if c.FilterSubject != "" {
		subject += "." + c.FilterSubject
	}
	return right{grant: subject}
}

// lacking returns an error that names the permissions that conn lacks. Without this check, requests would time out
// and handled messages would be redelivered forever.
func lacking(conn *nats.Conn, rights ...right) error {
	if !conn.IsConnected() || conn.FlushTimeout(flushTimeout) != nil {
		return nil //nolint:nilerr // the next real request reports the outage
	}
	lacks := []error{deafness(conn)}
	for _, one := range rights {
		if one.subject == "" {
			one.subject = one.grant
		}
		refused := refusal(conn, one.subject, func() error { return conn.Publish(one.subject, []byte(one.body)) })
		if refused != nil && strings.HasPrefix(one.subject, "$JS.ACK.") { // servers with js_ack_fc_v2 name domain and account, too
			other := strings.Replace(one.subject, "$JS.ACK.", "$JS.ACK._._.", 1)
			refused = refusal(conn, other, func() error { return conn.Publish(other, []byte(one.body)) })
		}
		if refused != nil {
			lacks = append(lacks, fmt.Errorf("%w: may not publish to %s", nats.ErrPermissionViolation, one.grant))
		}
	}
	return errors.Join(lacks...)
}

// deafness returns an error if conn may not subscribe to its reply inbox.
func deafness(conn *nats.Conn) error {
	inbox := conn.NewInbox()
	var listening *nats.Subscription
	refused := refusal(conn, inbox, func() (err error) {
		listening, err = conn.SubscribeSync(inbox)
		return err
	})
	if listening != nil {
		_ = listening.Unsubscribe()
	}
	if refused == nil {
		return nil
	}
	return fmt.Errorf("%w: may not subscribe to %s.>", nats.ErrPermissionViolation, inbox[:strings.LastIndex(inbox, ".")])
}

// refusal returns the permission violation that try caused, if any. The server reports it on the connection, before
// the reply to the next ping.
func refusal(conn *nats.Conn, subject string, try func() error) error {
	before := conn.LastError()
	if try() != nil || conn.FlushTimeout(flushTimeout) != nil {
		return nil
	}
	if err := conn.LastError(); err != before && errors.Is(err, nats.ErrPermissionViolation) && strings.Contains(err.Error(), `"`+subject+`"`) {
		return err
	}
	return nil
}
