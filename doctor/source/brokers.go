package source

import (
	"go/ast"

	"github.com/oncebox/oncebox/doctor"
	"github.com/oncebox/oncebox/internal/design/syntax"
)

const (
	watermillNATS = watermill + "-nats"
	watermillAMQP = watermill + "-amqp"
	natsClient    = "github.com/nats-io/nats.go"
	amqpClient    = "github.com/rabbitmq/amqp091-go"
)

func brokerChecks() []check {
	return []check{
		{doctor.Finding{
			Rule: "nats-auto-ack", Severity: doctor.Wrong,
			Means:  "watermill-nats acks JetStream messages automatically, because ManualAck is missing",
			Hurts:  "A message is lost if its handler fails, or if the process stops while it is in flight",
			Remedy: "Use consumer/nats, or add nats.ManualAck() to JetStream.SubscribeOptions. To switch a running system, see docs/brokers/nats.md, Switching from watermill-nats",
		}, autoAck},
		{doctor.Finding{
			Rule: "amqp-unconfirmed", Severity: doctor.Wrong,
			Means:  "A RabbitMQ publisher does not wait for the broker's confirmation",
			Hurts:  "Messages that were reported as sent can be lost when the connection breaks",
			Remedy: "Send through the outbox with outbox/sink/amqp; or set Publish.ConfirmDelivery (Watermill), or call Confirm on the channel and wait",
		}, unconfirmed},
		{doctor.Finding{
			Rule: "deduplicator", Severity: doctor.Wrong,
			Means:  "Watermill's Deduplicator is in use",
			Hurts:  "It records a message before the handler runs. If the handler fails, the redelivery is dropped as a duplicate and the message is lost",
			Remedy: "Remove it; a consumer's Middleware already deduplicates",
		}, func(in folder, find finder) {
			in.each(func(f file, node ast.Node) {
				if f.Named(node, watermill+"/message/router/middleware") == "Deduplicator" {
					find(node, "middleware.Deduplicator")
				}
			})
		}},
	}
}

// autoAck checks subscriber configurations. Options that are built elsewhere pass if ManualAck appears anywhere in the
// folder.
func autoAck(in folder, find finder) {
	manual := func(f file, node ast.Node) bool { return f.Named(node, natsClient) == "ManualAck" }
	anywhere := in.some(manual)
	in.each(func(f file, node ast.Node) {
		config, is := node.(*ast.CompositeLit)
		if !is {
			return
		}
		kind := f.Named(config.Type, watermillNATS)
		if kind != "SubscriberConfig" && kind != "SubscriberSubscriptionConfig" {
			return
		}
		options, written := ast.Expr(config), true
		for _, name := range []string{"JetStream", "SubscribeOptions"} {
			literal, is := options.(*ast.CompositeLit)
			if !is {
				break
			}
			if disabled := field(literal, "Disabled"); disabled != nil {
				return // core NATS, which has no acks
			}
			if options = field(literal, name); options == nil {
				break
			}
			_, written = options.(*ast.CompositeLit)
		}
		if !syntax.Some(config, func(below ast.Node) bool { return manual(f, below) }) && (written || !anywhere) {
			find(node, "%s without ManualAck", kind)
		}
	})
}

// field is the value of a field in a literal; nil when it is not there.
func field(literal *ast.CompositeLit, name string) ast.Expr {
	for _, one := range literal.Elts {
		if pair, is := one.(*ast.KeyValueExpr); is {
			if key, is := pair.Key.(*ast.Ident); is && key.Name == name {
				return pair.Value
			}
		}
	}
	return nil
}

func unconfirmed(in folder, find finder) {
	confirms := in.some(func(_ file, node ast.Node) bool {
		switch set := node.(type) {
		case *ast.KeyValueExpr:
			key, is := set.Key.(*ast.Ident)
			return is && key.Name == "ConfirmDelivery" && !isFalse(set.Value)
		case *ast.AssignStmt:
			to, is := set.Lhs[0].(*ast.SelectorExpr)
			return is && to.Sel.Name == "ConfirmDelivery" && !isFalse(set.Rhs[0])
		}
		return false
	})
	waits := in.some(func(_ file, node ast.Node) bool { return syntax.Method(node) == "Confirm" })
	in.each(func(f file, node ast.Node) {
		switch made := f.Called(node, watermillAMQP); {
		case !confirms && (made == "NewPublisher" || made == "NewPublisherWithConnection"):
			find(node, "%s without ConfirmDelivery", made)
		case !waits && syntax.Method(node) == "PublishWithContext" && f.Imported(amqpClient):
			find(node, "PublishWithContext on a channel without Confirm")
		}
	})
}

func isFalse(value ast.Expr) bool {
	name, is := value.(*ast.Ident)
	return is && name.Name == "false"
}
