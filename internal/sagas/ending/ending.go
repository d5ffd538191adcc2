// Package ending keeps how a saga's command has ended, and lets an operator end one whose outcome is unknown.
//
// The claim of a transactional command has no room for its result. So each ending is stored as a saga instance that has ended,
// under the name of its consumer. Such an instance commits with a handler's writes, is encrypted, erased and swept like any, and is
// read by the statement that would store it.
package ending

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"unicode/utf8"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/sagas/address"
	"github.com/oncebox/oncebox/store"
)

// Ending is what a command leaves for its compensation.
//
// Invariant: it is stored in JSON.
type Ending struct {
	State State `json:"state"`
	// Type is the name of the command's type, or empty if that is not known.
	Type string `json:"type,omitempty"`
	// The result is in one of these. As JSON, an erasure can find a person in it.
	JSON  json.RawMessage `json:"result,omitempty"`
	Bytes []byte          `json:"bytes,omitempty"`
}

// State says whether a command has taken effect.
type State string

// The states. A compensation leaves the last two if it finds neither a claim nor an ending, and can't rule out an effect.
const (
	Done          State = "done"
	WithoutEffect State = "no effect" // it was refused, or its compensation came first
	TooOld        State = "too old"   // both may have been swept
	Elsewhere     State = "elsewhere" // the saga takes the command for done
)

// With returns the ending of a command that has taken effect.
func With(typ string, result []byte) Ending {
	if stored, err := json.Marshal(json.RawMessage(result)); err == nil && bytes.Equal(stored, result) && utf8.Valid(result) {
		return Ending{State: Done, Type: typ, JSON: result}
	}
	return Ending{State: Done, Type: typ, Bytes: result}
}

// Result returns the command's encoded result, which is empty if none is stored.
func (e Ending) Result() []byte {
	if e.JSON != nil {
		return e.JSON
	}
	return e.Bytes
}

// Book has the endings of one consumer. It is safe for concurrent use.
type Book struct {
	Store    store.Sagas
	Consumer store.Consumer
}

func (b Book) idOf(command address.Address) (dedup.ClaimID, dedup.Key, error) {
	key, err := command.Key().Canonical()
	if err != nil {
		return dedup.ClaimID{}, key, err
	}
	id, err := dedup.NewSagaID(b.Consumer.Name, key)
	return id, key, err
}

// Keep stores an ending, in the transaction of ctx if it has one. If the command has one already, it returns that instead.
func (b Book) Keep(ctx context.Context, command address.Address, end Ending) (earlier *Ending, err error) {
	opening := store.SagaOpening{Saga: b.Consumer, Definition: 1, State: store.SagaState{Status: store.SagaCompleted}, MaxDataBytes: store.LargestSagaDataBytes}
	if opening.ID, opening.Key, err = b.idOf(command); err != nil {
		return nil, err
	}
	if opening.Data, err = json.Marshal(end); err != nil {
		return nil, err
	}
	switch found, err := b.Store.OpenSaga(ctx, opening); {
	case err != nil:
		return nil, fmt.Errorf("keep the command's result: %w", err)
	case found == nil:
		return nil, nil
	case found.Unreadable != nil:
		return nil, dedup.NotNow(found.Unreadable)
	case json.Unmarshal(found.Data, &earlier) != nil || earlier == nil: // its error may quote the result
		return nil, errors.New("the command's stored result can't be read")
	}
	return earlier, nil
}

// Has reports whether a command has an ending.
func (b Book) Has(ctx context.Context, command address.Address) (bool, error) {
	id, _, err := b.idOf(command)
	if err == nil {
		_, err = b.Store.FindSaga(ctx, id)
	}
	if errors.Is(err, store.ErrNoSaga) {
		return false, nil
	}
	return err == nil, err
}
