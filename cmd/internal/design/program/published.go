package program

import (
	"go/ast"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/internal/syntax"
)

// publishers are the path prefixes of packages that publish messages.
var publishers = []string{
	watermill, "github.com/twmb/franz-go", "github.com/IBM/sarama", "github.com/segmentio/kafka-go", "github.com/confluentinc/confluent-kafka-go",
	"github.com/nats-io/nats.go", "github.com/rabbitmq/amqp091-go",
}

// publishing lists the names of their publish methods.
var publishing = []string{
	"Publish", "PublishMsg", "PublishAsync", "PublishWithContext", "Send", "SendWithModifiedMessage", "SendMessage", "SendMessages", "Produce", "ProduceSync", "WriteMessages",
}

// published notes that a handler publishes a message. A second run sends another, which consumers cannot recognise as a
// duplicate.
func (w *walk) published(call *ast.CallExpr, in *syntax.Frame) {
	method, is := call.Fun.(*ast.SelectorExpr)
	if !is || w.sends || !slices.Contains(publishing, method.Sel.Name) {
		return
	}
	for _, from := range w.madeBy(syntax.Value{Expr: method.X, In: in}) {
		w.sends = w.sends || slices.ContainsFunc(publishers, func(module string) bool { return strings.HasPrefix(from, module) })
	}
}
