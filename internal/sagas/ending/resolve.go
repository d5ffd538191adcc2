package ending

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/sagas/address"
	"github.com/oncebox/oncebox/internal/sagas/letter"
	"github.com/oncebox/oncebox/internal/stored/parked"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
)

// Resolve stores an operator's decision about a record. If that ends a command whose saga waits, it answers the saga in the same
// transaction, since no delivery may come. It finds the command in its dead letter; without one, see [AnswerLate]. The errors are those of st.
func Resolve(ctx context.Context, st *roles.Store, record store.RecordState, decision store.Resolution) (answered bool, err error) {
	var write func(context.Context) error
	receivesCommands := st.Repairs != nil && st.Sagas != nil && st.Appender != nil
	if receivesCommands && ends(record, decision.Verb) {
		command, paired, err := commandOf(ctx, st.Repairs, record.ClaimID)
		if err != nil {
			return false, fmt.Errorf("read the command, to answer its saga: %w", err)
		}
		if command != nil {
			write = func(ctx context.Context) error { return answer(ctx, st, record.Consumer, command, paired, decision) }
		}
	}
	err = st.Resolver.Resolve(ctx, decision, write)
	if err == nil && decision.Verb == store.ResolveCompleted && st.DeferralOperator != nil { // if this fails, the message only comes at its time
		_, _ = st.DeferralOperator.RetryDeferred(ctx, store.DeferralOrder{Consumer: record.Consumer.Name, ClaimID: record.ClaimID, Who: decision.Who, Why: decision.Why})
	}
	return err == nil && write != nil, err
}

// AnswerLate is for a command that is a duplicate. It answers if an operator has completed the record while the command was still
// with its broker or deferred, so that [Resolve] could not. The errors are those of st.
func AnswerLate(ctx context.Context, st *roles.Store, by store.Consumer, claim dedup.ClaimID, command *message.Message, paired bool) error {
	to, err := address.From(command.Metadata)
	if err != nil || st.Auditing == nil || st.Appender == nil {
		return err
	}
	if has, err := (Book{st.Sagas, by}).Has(ctx, to); has || err != nil {
		return err
	}
	trail, err := st.Auditing.Trail(ctx, store.TrailQuery{About: store.AboutRecord, ClaimID: claim}, 1)
	if err != nil || len(trail) == 0 || trail[0].Verb != string(store.ResolveCompleted) || trail[0].Who == parked.Reconciler {
		return err
	}
	own := dedup.Key{Scope: to.Key().Scope, ID: dedup.JoinParts(claim.String(), "answered")} // a record that has ended has no transaction
	id, err := dedup.NewClaimID(by.Name, own)
	if err != nil {
		return err
	}
	unit, held, err := st.Inbox.Begin(ctx, store.Claim{ID: id, Consumer: by, Scope: own.Scope, IdleTimeout: time.Minute})
	switch {
	case err != nil, held != nil && held.Record.Status.Terminal():
		return err
	case held != nil:
		return dedup.NotNow(errors.New("a copy of the command is being answered"))
	}
	if err := answer(unit.Context(ctx), st, by, command, paired, store.Resolution{Verb: store.ResolveCompleted}); err != nil {
		return errors.Join(err, unit.Rollback(ctx))
	}
	return unit.Commit(ctx)
}

// ends reports whether a decision leaves a command done, or without any effect. One that is partly done must not pass for refused.
func ends(record store.RecordState, verb store.Verb) bool {
	return verb == store.ResolveCompleted || verb == store.ResolveFailed && !slices.ContainsFunc(record.Calls, func(made store.MadeCall) bool {
		return made.Fate().Settled() && !made.Fate().Harmless()
	})
}

// lettersPerClaim is ample: copies of a command with one message ID share a letter.
const lettersPerClaim = 100

// commandOf returns the command of a claim if its consumer leaves the answer to oncebox, and otherwise nil.
func commandOf(ctx context.Context, st store.Repairs, claim dedup.ClaimID) (command *message.Message, paired bool, err error) {
	letters, err := st.ListLetters(ctx, store.LetterQuery{ClaimID: claim}, lettersPerClaim)
	if err != nil {
		return nil, false, err
	}
	for _, one := range letters {
		step, _ := letter.StepOf(one.Reason)
		if step.Receiver == letter.AnswersItself {
			continue
		}
		switch whole, err := st.FindLetter(ctx, one.ID); {
		case errors.Is(err, store.ErrNoLetter):
		case err != nil || whole.Unreadable != nil:
			return nil, false, errors.Join(err, whole.Unreadable)
		case whole.Metadata[address.AnswerTo] != "":
			return &message.Message{UUID: whole.MessageID, Metadata: whole.Metadata}, step.Receiver == letter.Paired, nil
		}
	}
	return nil, false, nil
}

// answer writes the ending and the answer. A compensation gets an ending too: its saga retries it under another key, so its letter
// must not run it again.
func answer(ctx context.Context, st *roles.Store, by store.Consumer, command *message.Message, paired bool, decision store.Resolution) error {
	to, err := address.From(command.Metadata)
	if err != nil {
		return err
	}
	command.SetContext(ctx)
	end, said := Ending{State: Done}, saga.Done(command, nil)
	if decision.Verb == store.ResolveFailed {
		end, said = Ending{State: WithoutEffect}, saga.Refused(command, "an operator has recorded its failure: "+decision.Why)
	}
	said.Metadata.Set(address.Decided, "true")
	if paired || to.Undo > 0 || end.State == WithoutEffect {
		said.Metadata.Set(address.Guarded, "true")
	}
	encoded, err := outbox.Config{}.Encode(ctx, command.Metadata[address.AnswerTo], said)
	if err != nil {
		return err
	}
	if _, err := (Book{st.Sagas, by}).Keep(ctx, to, end); err != nil {
		return err
	}
	return st.Appender.Append(ctx, encoded)
}

// Decision returns the order to resolve a record, provided that the record has not changed.
func Decision(one store.RecordState, verb store.Verb, who, why string) store.Resolution {
	return store.Resolution{
		ClaimID: one.ClaimID, Seen: one.Record.LockVersion, Generation: one.Record.Generation, Verb: verb,
		Retention: one.Consumer.Retention, Who: who, Why: why,
	}
}

// IsToBeUndone reports whether a record is of a command whose saga has turned back, so that its compensation needs its result.
func IsToBeUndone(ctx context.Context, st *roles.Store, record store.RecordState) (bool, error) {
	command, paired, err := commandOf(ctx, st.Repairs, record.ClaimID)
	if command == nil || !paired {
		return false, err
	}
	deadline, none := time.Parse(time.RFC3339, command.Metadata[address.Deadline])
	return none == nil && record.Now.After(deadline), nil
}
