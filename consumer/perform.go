package consumer

import (
	"context"
	"fmt"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// Perform is like [Leased.Do], for callers that act on the outcome, such as those that compensate only what
// has taken effect. It returns a class, so that they need not inspect this package's errors:
//
//	""              run has taken effect, now or earlier; the answer is the stored one
//	permanent       run failed permanently, now or earlier, without effect; its answer is returned
//	indeterminate   the outcome is unknown; call again after an operator or a reconciler resolves it
//	transient       run failed, perhaps after its effect; call again to continue
//	infrastructure  run was not called, or the store can't confirm the result; call again after
//	                [dedup.DelayOf] the error. The intent may be in flight, the scope over its limit
//	                of new keys, or the database unavailable
//	canceled        run was interrupted, perhaps after its effect; treat it as transient
//	key_reused      the key belongs to another scope; see [LeasedConfig].OwnerBound
//	invalid_key     the key can't be used
//
// An outcome is final: [LeasedConfig].Expired and AfterFailure are ignored, so a rerun needs a new key. In
// observe mode run is called every time, and the class is that of its own error.
func (l *Leased) Perform(ctx context.Context, key dedup.Key, run func(ctx context.Context) (store.Answer, error)) (store.Answer, dedup.Class, error) {
	e := l.newEffort(run)
	e.relied = true
	if err := l.identify(e.delivery, key); err != nil {
		return store.Answer{}, dedup.ClassInvalidKey, fmt.Errorf("consumer %s: key: %w", l.config.Name, err)
	}
	if err := l.handle(l.traceCall(ctx, e.delivery), e); err != nil {
		return e.answer, e.class(), err
	}
	return e.answer, "", nil
}

// class returns the class of an effort that ended in an error.
//
// Invariant: it uses the reported event, not the error, which may come from another consumer that the handler called.
func (e *effort) class() dedup.Class {
	switch e.failed.Kind {
	case EventBusy, EventFlooded, EventLeaseLost, EventUnavailable:
		return dedup.ClassInfrastructure
	}
	class := e.failed.Class
	if e.verdict == dedup.Recover && !e.recorded && class != dedup.ClassCanceled {
		return dedup.ClassIndeterminate // regardless of why the reconciler failed
	}
	return class
}
