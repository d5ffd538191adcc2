package conflict

import (
	"database/sql"
	"errors"
)

// LevelError means that a handler has asked for another isolation level than its transaction has. It comes with store.ErrConflict.
type LevelError struct {
	// Next is the level with which to run it again.
	Next sql.IsolationLevel
}

func (*LevelError) Error() string {
	return "the handler sets another isolation level than its transaction has"
}

// ErrAtCommit means that the database has refused a handler's writes when the handler had returned, and would do so again.
var ErrAtCommit = errors.New("a constraint or a trigger has refused the writes at COMMIT")

// StatementError is the cause of a handler's failure that only its transaction knows, since the handler has answered with a status.
// It has only the text, whose class must not count.
type StatementError struct{ Text string }

func (e *StatementError) Error() string { return "a statement has failed: " + e.Text }

// SinglesError is returned for a batch whose messages might have other effects than one by one. They then come so for a while.
type SinglesError struct{ Why, Advice string }

func (e *SinglesError) Error() string { return e.Why + ": " + e.Advice }
