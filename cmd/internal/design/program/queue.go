package program

import (
	"go/ast"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/internal/syntax"
)

// taking is how a broker's own client takes messages. Its handler and its topic are arguments; -1 stands for
// none, and then the function around the call does the work.
type taking struct {
	module, method string
	least          int // arguments
	handler, topic int
	broker         string
}

var takings = []taking{
	{"github.com/nats-io/nats.go", "Subscribe", 2, 1, 0, "nats"},
	{"github.com/nats-io/nats.go", "QueueSubscribe", 3, 2, 0, "nats"},
	{"github.com/nats-io/nats.go", "Consume", 1, 0, -1, "nats"},
	{"github.com/rabbitmq/amqp091-go", "Consume", 7, -1, 0, "amqp"},
	{"github.com/streadway/amqp", "Consume", 7, -1, 0, "amqp"},
	{"github.com/IBM/sarama", "Consume", 3, 2, -1, "kafka"},
	{"github.com/Shopify/sarama", "Consume", 3, 2, -1, "kafka"},
	{"github.com/twmb/franz-go", "PollFetches", 1, -1, -1, "kafka"},
	{"github.com/twmb/franz-go", "PollRecords", 2, -1, -1, "kafka"},
}

// queue reads how messages are taken from a broker without Watermill.
func (r *reader) queue(call *ast.CallExpr) func(*syntax.Frame) way {
	for _, one := range takings {
		if syntax.Method(call) == one.method && len(call.Args) >= one.least && r.uses(call, one.module) {
			return func(in *syntax.Frame) way { return r.taken(call, one, in) }
		}
	}
	return nil
}

func (r *reader) taken(call *ast.CallExpr, by taking, in *syntax.Frame) way {
	found := r.message()
	found.Broker = fact(by.broker, r.at(call))
	if by.topic >= 0 {
		if name := r.text(syntax.Value{Expr: call.Args[by.topic], In: in}); name != "" {
			found.Topic = design.Fact[string]{Is: name, From: found.Broker.From}
		}
	}
	if by.handler >= 0 {
		found.does, found.guards = r.handler(syntax.Value{Expr: call.Args[by.handler], In: in}, call)
	} else {
		found.Name, found.does = r.functionAround(call), r.workAround(call, in)
	}
	return found
}
