package program

import (
	"go/ast"
	"go/types"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/internal/design/syntax"
)

const (
	inOutbox    = oncebox + "/outbox"
	inForwarder = watermill + "/components/forwarder"
)

// byMetadata stands for the ordering key that a message has in its metadata, until its handler has been read.
const byMetadata = "by metadata"

// publishers are the path prefixes of packages that publish messages.
var publishers = []string{
	watermill, "github.com/twmb/franz-go", "github.com/IBM/sarama", "github.com/segmentio/kafka-go", "github.com/confluentinc/confluent-kafka-go",
	"github.com/nats-io/nats.go", "github.com/rabbitmq/amqp091-go", inOutbox,
}

// publishing lists the names of their publish methods.
var publishing = []string{
	"Publish", "PublishMsg", "PublishAsync", "PublishWithContext", "Send", "SendWithModifiedMessage", "SendMessage", "SendMessages", "Produce", "ProduceSync", "WriteMessages",
}

func (e *effect) publish(one design.Fact[design.Publication]) {
	if !slices.ContainsFunc(e.publishes, func(known design.Fact[design.Publication]) bool { return known.Is == one.Is }) {
		e.publishes = append(e.publishes, one)
	}
}

// published notes the messages that a call publishes.
func (w *walk) published(call *ast.CallExpr, in *syntax.Frame) {
	method, is := call.Fun.(*ast.SelectorExpr)
	if !is || len(call.Args) == 0 {
		return
	}
	arg := func(place int) syntax.Value { return syntax.Value{Expr: call.Args[place], In: in} }
	to := syntax.Value{Expr: method.X, In: in}
	from, _ := w.Outside(method)
	switch name := method.Sel.Name; {
	case from == oncebox && name == "Publish" && len(call.Args) > 2:
		w.publish(fact(w.typedMessage(call.Args[1:], in), w.at(call)))
	case len(call.Args) > 3 && w.ofService(call, "PublishTx") != "":
		w.publish(fact(w.typedMessage(call.Args[2:], in), w.at(call)))
	case name == "Set" && len(call.Args) == 2:
		if from, name := w.Outside(call.Args[0]); from == inOutbox && name == "MetadataKey" {
			w.orderKey = w.orderOf(arg(1))
		}
	case name == "Append" && from == inOutbox && len(call.Args) > 2:
		w.appended(call, call.Args[2:], in)
	case name == "Append" && (slices.Contains(w.madeBy(to), inPostgres) || w.storeOf(to) != "" || slices.Contains(w.madeBy(to), oncebox)):
		w.appended(call, call.Args[1:], in)
	case slices.Contains(publishing, name) && slices.ContainsFunc(w.madeBy(to), publishesFrom):
		one := w.through(to)
		if kind := w.Type(call.Args[0]); kind != nil && kind.String() != "invalid type" {
			one.Topic = w.text(arg(0))
		} else if slices.Contains(w.madeBy(to), inCQRS) && len(call.Args) > 1 {
			one.Type = w.typeOf(arg(1)).name
		}
		w.publish(fact(one, w.at(call)))
	}
}

func publishesFrom(from string) bool {
	return slices.ContainsFunc(publishers, func(module string) bool { return strings.HasPrefix(from, module) })
}

// appended notes messages that are given to the outbox.
func (w *walk) appended(call *ast.CallExpr, messages []ast.Expr, in *syntax.Frame) {
	for _, one := range messages {
		w.publish(fact(w.outgoing(syntax.Value{Expr: one, In: in}), w.at(call)))
	}
}

// outgoing reads an outbox.Message.
func (r *reader) outgoing(message syntax.Value) design.Publication {
	found := design.Publication{Via: design.Outbox, Topic: r.textOf(message, "Topic")}
	if key, set := r.set(message, "Key"); set {
		found.Order = r.orderOf(key)
	} else if r.unset(message, "Key") {
		found.Order = design.Unordered
	}
	return found
}

// orderOf describes an ordering key by its expression.
func (r *reader) orderOf(key syntax.Value) string {
	if call, is := key.Expr.(*ast.CallExpr); is && syntax.Method(call) == "Get" && len(call.Args) == 1 { // of the metadata
		key.Expr = call.Args[0]
		return r.nameOr(key, types.ExprString(call))
	}
	return types.ExprString(key.Expr)
}

// through reads what a publisher or a bus does with messages. It is zero if that differs between those that it may be.
func (r *reader) through(publisher syntax.Value) design.Publication {
	return sole(r.undecorated(publisher, make(map[ast.Expr]bool)))
}

func sole(all []design.Publication) design.Publication {
	if slices.ContainsFunc(all, func(one design.Publication) bool { return one.Via == design.Forwarder }) {
		all = slices.DeleteFunc(all, func(one design.Publication) bool { return one.Via == "" }) // what it is wrapped around
	}
	if all = slices.Compact(all); len(all) != 1 {
		return design.Publication{}
	}
	return all[0]
}

// undecorated reads each publisher that a value may be, behind buses and decorators. A variable is often set to a
// decorator of itself, so seen has those that were read.
func (r *reader) undecorated(publisher syntax.Value, seen map[ast.Expr]bool) (all []design.Publication) {
	for _, one := range r.Origins(publisher) {
		if seen[one.Expr] {
			continue
		}
		seen[one.Expr] = true
		made, is := one.Expr.(*ast.CallExpr)
		inner := r.Field(one, "Publisher")
		if literal, is := one.Expr.(*ast.CompositeLit); is && len(inner) == 0 && len(literal.Elts) == 1 {
			inner = []syntax.Value{{Expr: literal.Elts[0], In: one.In}}
		}
		if !is && len(inner) == 1 {
			all = append(all, r.undecorated(inner[0], seen)...)
			continue
		}
		var found design.Publication
		var from string
		if is {
			from, _ = r.Outside(made.Fun)
		}
		arg := func(place int) syntax.Value { return syntax.Value{Expr: made.Args[place], In: one.In} }
		switch {
		case from == inCQRS && len(made.Args) == 2: // a bus
			found = sole(r.undecorated(arg(0), seen))
			if topics := r.results(arg(1), "GeneratePublishTopic"); len(topics) == 1 {
				found.Topic = r.text(topics[0])
			}
		case from == inOutbox && len(made.Args) == 2:
			found = design.Publication{Via: design.Outbox, Order: r.orderIn(arg(1))}
		case from == inOutbox:
			found = design.Publication{Via: design.Outbox, Order: byMetadata}
		case from == inForwarder:
			found.Via = design.Forwarder
		case syntax.Within(from, watermill+"-sql"): // it may have the handler's transaction
		case publishesFrom(from) && !syntax.Within(from, watermill+"/message"):
			found.Via = design.Directly
		}
		all = append(all, found)
	}
	return all
}

// orderIn reads the ordering key of an outbox.Config.
func (r *reader) orderIn(config syntax.Value) string {
	if r.unset(config, "Key") {
		return byMetadata
	}
	if keys := r.results(config, "Key"); len(keys) == 1 {
		return r.orderOf(keys[0])
	}
	return ""
}

// setsOrder reports whether the program names the metadata for an ordering key anywhere.
func (r *reader) setsOrder() bool {
	if r.ordering == nil {
		r.ordering = new(bool)
		r.each(func(_ *syntax.Package, node ast.Node) {
			if named, is := node.(*ast.SelectorExpr); is && named.Sel.Name == "MetadataKey" {
				*r.ordering = true
			}
		})
	}
	return *r.ordering
}

// publications are all that an action publishes: what its handlers return, and what they send themselves.
func (r *reader) publications(of *guard, found effect) []design.Fact[design.Publication] {
	var all effect
	for _, one := range slices.Concat(of.Publishes, found.publishes) {
		if one.Is.Order == byMetadata {
			if one.Is.Order = found.orderKey; found.orderKey == "" && !r.setsOrder() {
				one.Is.Order = design.Unordered
			}
		}
		if of.Served && one.Is.Via == design.Outbox && of.order != byMetadata {
			one.Is.Order = "" // its settings may have a key for the outbox
		}
		all.publish(one)
	}
	return all.publishes
}

// declaredName is the name of a type of the program, also behind a pointer.
func declaredName(kind types.Type) string {
	if named, is := bareType(kind).(*types.Named); is {
		return named.Obj().Name()
	}
	return ""
}
