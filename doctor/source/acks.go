package source

import (
	"go/ast"
	"go/token"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/doctor"
	"github.com/oncebox/oncebox/internal/design/syntax"
)

const (
	kafkaGo    = "github.com/segmentio/kafka-go"
	confluent  = "github.com/confluentinc/confluent-kafka-go"
	streadway  = "github.com/streadway/amqp"
	jetStream  = natsClient + "/jetstream"
	ofConsumer = oncebox + "/consumer"
)

func ackChecks() []check {
	return []check{{doctor.Finding{
		Rule: "acked-early", Severity: doctor.Wrong,
		Means:  "A broker's client acks a message before it is handled, or whatever its result",
		Hurts:  "A message is lost if the process stops while it is in flight, or in an outage",
		Remedy: "Ack only after Deliver has returned nil. docs/existing.md has a loop for each client",
	}, func(in folder, find finder) {
		acksByItself(in, find)
		in.each(func(f file, node ast.Node) { acksBeforeDeliver(f, node, find) })
	}}}
}

// acksByItself finds the calls and defaults with which a client acks what it has only handed over.
func acksByItself(in folder, find finder) {
	inGroup := in.some(func(f file, node ast.Node) bool {
		config, is := node.(*ast.CompositeLit)
		return is && f.Named(config.Type, kafkaGo) == "ReaderConfig" && field(config, "GroupID") != nil
	})
	storesOffsets := in.some(func(_ file, node ast.Node) bool {
		text, is := node.(*ast.BasicLit)
		return is && (strings.Contains(text.Value, "enable.auto.offset.store") || strings.Contains(text.Value, "enable.auto.commit"))
	})
	in.each(func(f file, node ast.Node) {
		if f.Named(node, jetStream) == "AckNonePolicy" {
			find(node, "AckNonePolicy")
		}
		call, is := node.(*ast.CallExpr)
		if !is {
			return
		}
		switch method := syntax.Method(call); {
		case method == "ReadMessage" && len(call.Args) == 1 && inGroup && f.Imported(kafkaGo):
			find(node, "ReadMessage of kafka-go commits first; use FetchMessage and CommitMessages")
		case f.Called(node, confluent) == "NewConsumer" && !storesOffsets:
			find(node, "NewConsumer without enable.auto.offset.store=false")
		case (f.Imported(amqpClient) || f.Imported(streadway)) && hasAutoAck(method, call.Args):
			find(node, "%s with autoAck", method)
		}
	})
}

func hasAutoAck(method string, args []ast.Expr) bool {
	at, has := map[string]int{"Consume": 2, "ConsumeWithContext": 3}[method]
	if !has || len(args) != at+5 {
		return false
	}
	name, is := args[at].(*ast.Ident)
	return is && name.Name == "true"
}

// acks are the methods by which the clients ack.
var acks = []string{"Ack", "AckSync", "DoubleAck", "MarkMessage", "MarkOffset", "CommitMessages", "CommitRecords", "MarkCommitRecords", "StoreMessage", "CommitMessage"}

// acksBeforeDeliver looks at the statements of one block. An ack in a branch is for a message that the loop leaves out.
func acksBeforeDeliver(f file, node ast.Node, find finder) {
	block, is := node.(*ast.BlockStmt)
	if !is || !f.Imported(ofConsumer) {
		return
	}
	var early ast.Node
	for i, statement := range block.List {
		own := callsOf(statement)
		isDeliver := func(call *ast.CallExpr) bool { return syntax.Method(call) == "Deliver" && len(call.Args) == 3 }
		if at := slices.IndexFunc(own, isAck); at >= 0 && early == nil {
			early = own[at]
		}
		switch {
		case !slices.ContainsFunc(own, isDeliver):
		case early != nil:
			find(early, "%s before Deliver", syntax.Method(early))
		case goesOnAfterError(statement, block.List[i+1:]):
			find(statement, "the ack follows also if Deliver fails")
		}
	}
}

func isAck(call *ast.CallExpr) bool { return slices.Contains(acks, syntax.Method(call)) }

// callsOf returns the calls that a statement makes in any case.
func callsOf(statement ast.Stmt) (all []*ast.CallExpr) {
	ast.Inspect(statement, func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.BlockStmt, *ast.FuncLit:
			return false
		case *ast.CallExpr:
			all = append(all, node)
		}
		return true
	})
	return all
}

// goesOnAfterError reports whether nothing leaves the block between a statement and a later ack.
func goesOnAfterError(statement ast.Stmt, later []ast.Stmt) bool {
	ack := slices.IndexFunc(later, func(one ast.Stmt) bool { return slices.ContainsFunc(callsOf(one), isAck) })
	return ack >= 0 && !mayLeave(statement) && !slices.ContainsFunc(later[:ack], mayLeave)
}

// mayLeave takes any call in a branch for one that may end the program, unless it is of a logger.
func mayLeave(statement ast.Stmt) (found bool) {
	ast.Inspect(statement, func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.FuncLit:
			return false
		case *ast.ReturnStmt:
			found = true
		case *ast.BranchStmt:
			found = found || node.Tok != token.FALLTHROUGH
		case *ast.ExprStmt:
			method := syntax.Method(node.X)
			isLog := slices.ContainsFunc([]string{"Print", "Error", "Warn", "Info", "Msg"}, func(word string) bool { return strings.HasPrefix(method, word) })
			found = found || !isLog && method != "Deliver"
		}
		return true
	})
	return found
}
