package dynamodb

import (
	"bytes"
	"context"
	"maps"
	"slices"
	"strings"

	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/aws/smithy-go/middleware"

	"github.com/oncebox/oncebox/store/internal/items"
)

// Tx collects the writes of a handler. They are sent when it has returned, so it can't read them. It is safe for concurrent use.
type Tx struct{ unit *items.Unit }

// added is an item of a handler.
type added struct {
	item types.TransactWriteItem
	seen bool
}

// Add makes copies of the actions part of the transaction. They may be on any table of the store's account and region, but only
// one on each item. A condition that fails counts as a failed attempt.
//
// A transaction has at most 100 items and 4 MB. The claim takes one, each message one, and each ordering key one; a settlement
// keeps eight for itself. Beyond 100, Add returns an error that wraps store.ErrAborted, and the transaction can't commit. Beyond
// 4 MB the commit fails with such an error. After the handler, Add returns store.ErrTxClosed.
func (tx *Tx) Add(actions ...types.TransactWriteItem) error { return tx.add(actions, false) }

// AddSeen is like Add, for actions whose conditions say that an item is still as the handler has read it. If one fails, the
// handler runs again after a short pause, and no attempt is counted until that has gone on for its HandlerTimeout.
func (tx *Tx) AddSeen(actions ...types.TransactWriteItem) error { return tx.add(actions, true) }

func (tx *Tx) add(actions []types.TransactWriteItem, seen bool) error {
	all := make([]any, len(actions))
	for i, action := range actions {
		all[i] = added{copyAction(action), seen}
	}
	return tx.unit.Add(all...)
}

// Add is [Tx.Add] on the transaction of ctx: that of a transactional handler, of consumer.Settle or of [Store.Transact].
// Otherwise it returns store.ErrNoTx.
func Add(ctx context.Context, actions ...types.TransactWriteItem) error {
	unit, err := items.UnitFrom(ctx)
	if err != nil {
		return err
	}
	return (&Tx{unit}).Add(actions...)
}

// AddSeen is like [Add], for [Tx.AddSeen].
func AddSeen(ctx context.Context, actions ...types.TransactWriteItem) error {
	unit, err := items.UnitFrom(ctx)
	if err != nil {
		return err
	}
	return (&Tx{unit}).AddSeen(actions...)
}

// Guard is an option that a store requires of its client, as in dynamodb.NewFromConfig(config, Guard). A write with the context of a transaction would
// happen again with each retry. The client refuses it before it is sent, and the transaction can't commit. It can't see a write
// with another context.
func Guard(options *sdk.Options) {
	guard := middleware.InitializeMiddlewareFunc(guardID, func(ctx context.Context, in middleware.InitializeInput, next middleware.InitializeHandler) (
		out middleware.InitializeOutput, _ middleware.Metadata, _ error,
	) {
		if unit, _ := items.UnitFrom(ctx); unit != nil && isWrite(in.Parameters) {
			return out, middleware.Metadata{}, unit.Doom(items.Aborted(
				"the handler has written through the client, which no claim protects: use dynamodb.Add, or dynamodb.Outside if the write may be repeated"))
		}
		return next.HandleInitialize(ctx, in)
	})
	options.APIOptions = append(options.APIOptions, func(stack *middleware.Stack) error {
		if _, has := stack.Initialize.Get(guard.ID()); has {
			return nil
		}
		return stack.Initialize.Add(guard, middleware.Before)
	})
}

const guardID = "oncebox.Guard"

func isGuarded(client *sdk.Client) bool {
	return slices.ContainsFunc(client.Options().APIOptions, func(apply func(*middleware.Stack) error) bool {
		stack := middleware.NewStack("", nil)
		_ = apply(stack) // another option may need the steps of an operation
		_, has := stack.Initialize.Get(guardID)
		return has
	})
}

// Outside returns a context without its transaction, for a write that may be repeated, and is meant to survive a rollback.
func Outside(ctx context.Context) context.Context { return items.Outside(ctx) }

func isWrite(input any) bool {
	changes := func(statement *string) bool {
		return statement != nil && !strings.HasPrefix(strings.ToUpper(strings.TrimSpace(*statement)), "SELECT")
	}
	switch input := input.(type) {
	case *sdk.PutItemInput, *sdk.UpdateItemInput, *sdk.DeleteItemInput, *sdk.BatchWriteItemInput, *sdk.TransactWriteItemsInput:
		return true
	case *sdk.ExecuteStatementInput:
		return changes(input.Statement)
	case *sdk.BatchExecuteStatementInput:
		return slices.ContainsFunc(input.Statements, func(one types.BatchStatementRequest) bool { return changes(one.Statement) })
	case *sdk.ExecuteTransactionInput:
		return slices.ContainsFunc(input.TransactStatements, func(one types.ParameterizedStatement) bool { return changes(one.Statement) })
	}
	return false
}

// copyAction leaves nothing shared, since a handler may fill one map again for its next action.
func copyAction(a types.TransactWriteItem) types.TransactWriteItem {
	if a.Put = copyOf(a.Put); a.Put != nil {
		p := a.Put
		detach(&p.Item, &p.ExpressionAttributeValues, &p.ExpressionAttributeNames, &p.TableName, &p.ConditionExpression)
	}
	if a.Update = copyOf(a.Update); a.Update != nil {
		u := a.Update
		detach(&u.Key, &u.ExpressionAttributeValues, &u.ExpressionAttributeNames, &u.TableName, &u.ConditionExpression, &u.UpdateExpression)
	}
	if a.Delete = copyOf(a.Delete); a.Delete != nil {
		d := a.Delete
		detach(&d.Key, &d.ExpressionAttributeValues, &d.ExpressionAttributeNames, &d.TableName, &d.ConditionExpression)
	}
	if a.ConditionCheck = copyOf(a.ConditionCheck); a.ConditionCheck != nil {
		c := a.ConditionCheck
		detach(&c.Key, &c.ExpressionAttributeValues, &c.ExpressionAttributeNames, &c.TableName, &c.ConditionExpression)
	}
	return a
}

func copyOf[T any](of *T) *T {
	if of == nil {
		return nil
	}
	return new(*of)
}

func detach(item, values *attributes, names *map[string]string, texts ...**string) {
	*item, *values, *names = copyAttributes(*item), copyAttributes(*values), maps.Clone(*names)
	for _, text := range texts {
		*text = copyOf(*text)
	}
}

func copyAttributes(of attributes) attributes {
	all := maps.Clone(of)
	for name, value := range all {
		all[name] = copyValue(value)
	}
	return all
}

func copyEach[T any](of []T, copyOne func(T) T) []T {
	all := slices.Clone(of)
	for i, one := range all {
		all[i] = copyOne(one)
	}
	return all
}

func copyValue(value types.AttributeValue) types.AttributeValue {
	switch v := value.(type) {
	case *types.AttributeValueMemberS:
		return copyOf(v)
	case *types.AttributeValueMemberN:
		return copyOf(v)
	case *types.AttributeValueMemberBOOL:
		return copyOf(v)
	case *types.AttributeValueMemberNULL:
		return copyOf(v)
	case *types.AttributeValueMemberB:
		return &types.AttributeValueMemberB{Value: bytes.Clone(v.Value)}
	case *types.AttributeValueMemberSS:
		return &types.AttributeValueMemberSS{Value: slices.Clone(v.Value)}
	case *types.AttributeValueMemberNS:
		return &types.AttributeValueMemberNS{Value: slices.Clone(v.Value)}
	case *types.AttributeValueMemberBS:
		return &types.AttributeValueMemberBS{Value: copyEach(v.Value, bytes.Clone)}
	case *types.AttributeValueMemberL:
		return &types.AttributeValueMemberL{Value: copyEach(v.Value, copyValue)}
	case *types.AttributeValueMemberM:
		return &types.AttributeValueMemberM{Value: copyAttributes(v.Value)}
	}
	return value
}
