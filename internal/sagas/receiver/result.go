package receiver

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"unicode/utf8"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// The claim of a transactional command has no room for its result. So each command's ending is stored as a saga instance that has
// ended, under the name of its consumer. Such an instance commits with a handler's writes, is encrypted, erased and swept like any,
// and is read by the statement that would store it.

// ending is what a command leaves for its compensation.
//
// Invariant: it is stored in JSON.
type ending struct {
	State state `json:"state"`
	// Type is the name of the command's type, or empty if that is not known.
	Type string `json:"type,omitempty"`
	// The result is in one of these. As JSON, an erasure can find a person in it.
	JSON  json.RawMessage `json:"result,omitempty"`
	Bytes []byte          `json:"bytes,omitempty"`
}

type state string

const (
	done          state = "done"
	withoutEffect state = "no effect" // it was refused, or its compensation came first
	// A compensation leaves the others if it finds neither a claim nor an ending, and can't rule out an effect.
	tooOld    state = "too old"   // both may have been swept
	elsewhere state = "elsewhere" // the saga takes the command for done
)

// endingOf returns that of a command which has taken effect.
func endingOf(typ string, result []byte) ending {
	if stored, err := json.Marshal(json.RawMessage(result)); err == nil && bytes.Equal(stored, result) && utf8.Valid(result) {
		return ending{State: done, Type: typ, JSON: result}
	}
	return ending{State: done, Type: typ, Bytes: result}
}

func (e ending) result() []byte {
	if e.JSON != nil {
		return e.JSON
	}
	return e.Bytes
}

// endingID returns the ID and the key of the command's ending. A compensation has those of the command that it undoes.
func (c *command) endingID() (dedup.ClaimID, dedup.Key, error) {
	to := c.to
	if c.undoes {
		to = to.Action()
	}
	key, err := to.Key().Canonical()
	if err != nil {
		return dedup.ClaimID{}, key, err
	}
	id, err := dedup.NewSagaID(c.Consumer.Name, key)
	return id, key, err
}

// keep stores an ending, in the transaction of ctx if it has one. If the command has one already, it returns that instead.
func (c *command) keep(ctx context.Context, end ending) (earlier *ending, err error) {
	opening := store.SagaOpening{Saga: c.Consumer, Definition: 1, State: store.SagaState{Status: store.SagaCompleted}, MaxDataBytes: store.LargestSagaDataBytes}
	if opening.ID, opening.Key, err = c.endingID(); err != nil {
		return nil, err
	}
	if opening.Data, err = json.Marshal(end); err != nil {
		return nil, err
	}
	switch found, err := c.Results.OpenSaga(ctx, opening); {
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

// hasEnded reports whether the command has an ending.
func (c *command) hasEnded(ctx context.Context) (bool, error) {
	id, _, err := c.endingID()
	if err == nil {
		_, err = c.Results.FindSaga(ctx, id)
	}
	if errors.Is(err, store.ErrNoSaga) {
		return false, nil
	}
	return err == nil, err
}
