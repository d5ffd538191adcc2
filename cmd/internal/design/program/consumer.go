package program

import (
	"go/ast"
	"time"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/internal/design/syntax"
	"github.com/oncebox/oncebox/internal/engine/defaults"
)

// Why the defaults are what they are, as package consumer has it.
const (
	whyRetention = "a bug shipped on Friday can be fixed, and its messages redriven, the week after"
	whyAtLeast   = "that is the least: claims stay as long as the broker keeps their messages, and for ever if no limit is known"
	whyTimeout   = "it is shorter than most brokers wait for an acknowledgement"
)

// transactional reads a consumer whose claim and effect commit together.
func (r *reader) transactional(g *guard, config syntax.Value) {
	g.Kind, g.Guard = design.Message, fact(design.Transaction, r.at(g.made))
	g.Recovery = known(design.Recovery{Path: design.RollBack}, "claim and effect are committed together, or neither is")
	r.common(g, config)
}

func (r *reader) common(g *guard, config syntax.Value) {
	g.Retention = r.length(config, "Retention", known(consumer.DefaultRetention, r.facts.Worded(whyRetention)))
	g.Timeout = r.length(config, "HandlerTimeout", known(defaults.HandlerTimeout, whyTimeout))
	g.Horizon = r.length(config, "Horizon", design.Fact[time.Duration]{})
	r.observes(g, config)
	if key, set := r.set(config, "Key"); set {
		r.key(g, key)
	}
	if g.Kind == design.Message && syntax.Method(g.made) != "Performer" && r.unset(config, "Retention") && r.unset(config, "Horizon") {
		g.Retention.Why = whyAtLeast
	}
	r.fingerprint(g, config)
	if sending, set := r.set(config, "Outbox"); set {
		g.order = r.orderIn(sending)
	} else if r.unset(config, "Outbox") {
		g.order = byMetadata
	}
}

func (r *reader) observes(g *guard, config syntax.Value) {
	switch mode, at := r.option(config, "Mode"); mode {
	case "":
		g.Observes = known(false, "")
	case "Observe":
		g.Observes = fact(true, at)
	case "Enforce":
		g.Observes = fact(false, at)
	}
}

// leased reads a consumer for effects outside of the database.
func (r *reader) leased(g *guard, config syntax.Value) {
	g.Kind, g.Guard = design.Message, fact(design.Lease, r.at(g.made))
	r.common(g, config)
	r.leasing(g, config)
	g.MaxAttempts = r.maxAttempts(config, defaults.MaxAttempts)
}

// maxAttempts reads the setting of that name.
func (r *reader) maxAttempts(config syntax.Value, unset int) design.Fact[int] {
	read := r.length(config, "MaxAttempts", known(time.Duration(unset), "")) // any integer reads like a duration
	return fact(int(read.Is), read.From...)
}

func (r *reader) leasing(g *guard, config syntax.Value) {
	g.Lease = r.length(config, "Lease", known(consumer.DefaultLease, ""))
	if path, set := r.set(config, "Recovery"); set {
		r.recovery(g, path)
	}
	r.answers(g, config)
	if policy, at := r.option(config, "Expired"); policy == "NewGeneration" {
		g.Renewed = fact(true, at)
	}
}

// recovery reads the path of a consumer.Recovery.
func (r *reader) recovery(g *guard, of syntax.Value) {
	paths := map[string]design.Path{
		"SafeToRepeat": design.Repeat, "Reconcile": design.Ask, "Manual": design.Decide, "Abandon": design.Abandon,
	}
	one, _ := r.made(of)
	call, is := one.Expr.(*ast.CallExpr)
	if !is {
		return // only the running program knows it
	}
	from, name := r.Outside(call.Fun)
	if from != inConsumer || paths[name] == "" {
		return
	}
	found := design.Recovery{Path: paths[name]}
	if found.Path == design.Repeat && len(call.Args) == 1 {
		window, _ := r.number(syntax.Value{Expr: call.Args[0], In: one.In}) // 0: only the running program knows it
		found.Window = time.Duration(window)
	}
	if found.Path == design.Ask && len(call.Args) == 1 {
		r.effects([]work{{syntax.Value{Expr: call.Args[0], In: one.In}, call}}) // it asks, and changes nothing
	}
	g.Recovery = fact(found, r.at(call))
}

// answers reads what is kept of answers.
func (r *reader) answers(g *guard, config syntax.Value) {
	value, set, sure := r.setting(config, "Answers")
	switch {
	case !sure:
		return
	case !set:
		g.Answers, g.Sealed = known(string(consumer.KeepAnswer), ""), known(false, "")
		return
	}
	policies := map[string]consumer.AnswerPolicy{
		"KeepAnswer": consumer.KeepAnswer, "KeepCode": consumer.KeepCode, "KeepNothing": consumer.KeepNothing,
	}
	switch policy, at := r.option(value, "Policy"); {
	case policy == "":
		g.Answers = known(string(consumer.KeepAnswer), "")
	case policies[policy] != "":
		g.Answers = fact(string(policies[policy]), at)
	}
	if sealed, set := r.set(value, "Encryption"); set {
		g.Sealed = fact(true, r.at(sealed.Expr))
	} else if r.unset(value, "Encryption") {
		g.Sealed = known(false, "")
	}
}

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
