package mongodb

import (
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/seal"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/rules"
)

// record is a record as it was read.
type record struct {
	rules.Record
	calls    rules.Calls
	revision int64
}

func (r *record) entry(verb store.Verb, who, why string) trailDoc {
	return trailDoc{About: store.AboutRecord, Consumer: r.Consumer.Name, Claim: id(r.ID), Verb: string(verb), Who: who, Why: why}
}

// recordDoc is the stored form of a [record].
type recordDoc struct {
	ID id `bson:"_id"`
	// Revision is random, so that a record that was swept and taken again has another.
	Revision    int64         `bson:"revision"`
	Consumer    string        `bson:"consumer"`
	Shadow      bool          `bson:"shadow,omitempty"`
	Retention   time.Duration `bson:"retention"`
	Scope       text          `bson:"scope"`
	Key         text          `bson:"key"`
	Saga        id            `bson:"saga,omitempty"`
	Fingerprint []byte        `bson:"fingerprint,omitempty"`
	Status      dedup.Status  `bson:"status"`
	Failure     dedup.Class   `bson:"failure,omitempty"`
	Generation  int           `bson:"generation"`
	LockVersion int64         `bson:"lock_version"`
	Holder      id            `bson:"holder,omitempty"`
	Attempts    int           `bson:"attempts,omitempty"`
	Released    bool          `bson:"released,omitempty"`
	Ended       bool          `bson:"ended,omitempty"`
	Reason      text          `bson:"reason,omitempty"`
	CreatedAt   instant       `bson:"created_at"`
	BeganAt     instant       `bson:"began_at"`
	LockedUntil instant       `bson:"locked_until,omitempty"`
	CompletedAt instant       `bson:"completed_at,omitempty"`
	ExpiresAt   instant       `bson:"expires_at,omitempty"`
	Answer      answerDoc     `bson:"answer"`
	Calls       []callDoc     `bson:"calls,omitempty"`
	// These two follow from the rest, and are there for indexes. Open means that it has no known outcome.
	Open        bool    `bson:"open,omitempty"`
	AnswerUntil instant `bson:"answer_until,omitempty"`
}

type answerDoc struct {
	Code int `bson:"code,omitempty"`
	// Header has a list for each name: the name, then its values.
	Header  [][]text       `bson:"header,omitempty"`
	Body    []byte         `bson:"body,omitempty"`
	Sealed  bool           `bson:"sealed,omitempty"`
	Omitted store.Omission `bson:"omitted,omitempty"`
	Digest  []byte         `bson:"digest,omitempty"`
	End     instant        `bson:"end,omitempty"`
}

// withoutAnswer is the projection for lists.
var withoutAnswer = without("answer.header", "answer.body")

type callDoc struct {
	Provider      text             `bson:"provider"`
	Step          text             `bson:"step"`
	Operation     text             `bson:"operation"`
	Generation    int              `bson:"generation"`
	Key           text             `bson:"key"`
	Parameters    [32]byte         `bson:"parameters"`
	FirstAt       instant          `bson:"first_at"`
	Pending       int              `bson:"pending,omitempty"`
	Known         provider.Outcome `bson:"known,omitempty"`
	Times         int              `bson:"times"`
	Reference     text             `bson:"reference,omitempty"`
	Window        time.Duration    `bson:"window"`
	SuccessWindow time.Duration    `bson:"success_window"`
	Minor         int64            `bson:"minor,omitempty"`
	Currency      string           `bson:"currency,omitempty"`
}

func (r *record) doc(revision int64) recordDoc {
	answer := answerDoc{
		Code: r.Answer.Code, Body: r.Answer.Body, Sealed: r.Answer.Sealed, Omitted: r.Answer.Omitted, Digest: r.Answer.Digest, End: instantOf(r.AnswerEnd),
	}
	for name, values := range r.Answer.Header {
		answer.Header = append(answer.Header, rules.Mapped(append([]string{name}, values...), func(one string) text { return text(one) }))
	}
	return recordDoc{
		ID: id(r.ID), Revision: revision, Consumer: r.Consumer.Name, Shadow: r.Consumer.Shadow, Retention: r.Consumer.Retention,
		Scope: text(r.Key.Scope), Key: text(r.Key.ID), Saga: id(r.Saga), Fingerprint: r.Fingerprint.Bytes(),
		Status: r.Status, Failure: r.Failure, Generation: r.Generation, LockVersion: r.LockVersion, Holder: r.Holder,
		Attempts: r.Attempts, Released: r.Released, Ended: r.Ended, Reason: text(r.Reason),
		CreatedAt: instantOf(r.CreatedAt), BeganAt: instantOf(r.BeganAt), LockedUntil: instantOf(r.LockedUntil),
		CompletedAt: instantOf(r.CompletedAt), ExpiresAt: instantOf(r.ExpiresAt),
		Answer: answer, Calls: rules.Mapped(r.calls, callDocOf),
		Open: r.Status == dedup.Processing || r.Failure == dedup.ClassIndeterminate, AnswerUntil: instantOf(r.AnswerUntil()),
	}
}

func (d recordDoc) record() *record {
	answer := store.Answer{Code: d.Answer.Code, Body: d.Answer.Body, Sealed: d.Answer.Sealed, Omitted: d.Answer.Omitted, Digest: d.Answer.Digest}
	if len(d.Answer.Header) > 0 {
		answer.Header = make(map[string][]string)
	}
	for _, list := range d.Answer.Header {
		answer.Header[string(list[0])] = rules.Mapped(list[1:], func(one text) string { return string(one) })
	}
	return &record{revision: d.Revision, calls: rules.Mapped(d.Calls, callDoc.call), Record: rules.Record{
		Record: dedup.Record{
			Status: d.Status, Fingerprint: fingerprintOf(d.Fingerprint), Generation: d.Generation, LockVersion: d.LockVersion,
			LockedUntil: d.LockedUntil.time(), Released: d.Released, Failure: d.Failure, CompletedAt: d.CompletedAt.time(), ExpiresAt: d.ExpiresAt.time(),
		},
		ID: dedup.ClaimID(d.ID), Consumer: store.Consumer{Name: d.Consumer, Retention: d.Retention, Shadow: d.Shadow},
		Key: dedup.Key{Scope: string(d.Scope), ID: string(d.Key)}, Holder: d.Holder, CreatedAt: d.CreatedAt.time(), BeganAt: d.BeganAt.time(),
		Saga: dedup.ClaimID(d.Saga), Attempts: d.Attempts, Ended: d.Ended, Reason: string(d.Reason), Answer: answer, AnswerEnd: d.Answer.End.time(),
	}}
}

func callDocOf(c store.MadeCall) callDoc {
	return callDoc{
		Provider: text(c.Provider), Step: text(c.Step), Operation: text(c.Operation), Generation: c.Generation,
		Key: text(c.Key), Parameters: c.Parameters, FirstAt: instantOf(c.FirstAt), Pending: c.Pending, Known: c.Known,
		Times: c.Times, Reference: text(c.Reference), Window: *c.Window, SuccessWindow: *c.SuccessWindow,
		Minor: c.Amount.Minor, Currency: c.Amount.Currency,
	}
}

func (d callDoc) call() store.MadeCall {
	return store.MadeCall{
		Entry:    provider.Entry{Key: string(d.Key), Parameters: d.Parameters, FirstAt: d.FirstAt.time(), Pending: d.Pending, Known: d.Known},
		Provider: string(d.Provider), Step: string(d.Step), Operation: string(d.Operation), Generation: d.Generation,
		Times: d.Times, Reference: string(d.Reference), Window: &d.Window, SuccessWindow: &d.SuccessWindow,
		Amount: provider.Amount{Minor: d.Minor, Currency: d.Currency},
	}
}

// sagaDoc is the stored form of a [rules.Saga].
type sagaDoc struct {
	ID          id               `bson:"_id"`
	Name        string           `bson:"name"`
	Definition  int              `bson:"definition"`
	Scope       text             `bson:"scope"`
	Key         text             `bson:"key"`
	Fingerprint []byte           `bson:"fingerprint,omitempty"`
	Headers     pairs            `bson:"headers,omitempty"`
	Version     int64            `bson:"version"`
	Status      store.SagaStatus `bson:"status"`
	Undoing     bool             `bson:"undoing,omitempty"`
	Step        string           `bson:"step,omitempty"`
	Sent        bool             `bson:"sent,omitempty"`
	Awaiting    bool             `bson:"awaiting,omitempty"`
	Attempts    int              `bson:"attempts,omitempty"`
	Generation  int              `bson:"generation"`
	Done        []doneDoc        `bson:"done,omitempty"`
	Data        text             `bson:"data"`
	Reason      text             `bson:"reason,omitempty"`
	CreatedAt   instant          `bson:"created_at"`
	ChangedAt   instant          `bson:"changed_at"`
	EndedAt     instant          `bson:"ended_at,omitempty"`
	Due         instant          `bson:"due,omitempty"`
	Timer       int64            `bson:"timer"`
	Takes       int              `bson:"takes"`
	Vain        int              `bson:"vain"`
	Pauses      bool             `bson:"pauses,omitempty"`
	// Parked follows from Status, and is there for an index.
	Parked bool `bson:"parked,omitempty"`
}

type doneDoc struct {
	Name       string `bson:"name"`
	Generation int    `bson:"generation"`
	InDoubt    bool   `bson:"in_doubt,omitempty"`
}

// sagaDocOf keeps data that this process could not decrypt as it is.
func (s *Store) sagaDocOf(one *rules.Saga) (doc sagaDoc, err error) {
	data := string(one.Data)
	if one.Unreadable == nil {
		data, err = seal.Data(s.keys, one.ID, one.Data)
	}
	return sagaDoc{
		ID: id(one.ID), Name: one.Name, Definition: one.Definition, Scope: text(one.Key.Scope), Key: text(one.Key.ID),
		Fingerprint: one.Fingerprint.Bytes(), Headers: pairsOf(one.Headers), Version: one.Version,
		Status: one.Status, Undoing: one.Undoing, Step: one.Step, Sent: one.Sent, Awaiting: one.Awaiting, Attempts: one.Attempts, Generation: one.Generation,
		Done: rules.Mapped(one.Done, func(step store.DoneStep) doneDoc { return doneDoc(step) }), Data: text(data), Reason: text(one.Reason),
		CreatedAt: instantOf(one.CreatedAt), ChangedAt: instantOf(one.ChangedAt), EndedAt: instantOf(one.EndedAt),
		Due: instantOf(one.DueAt), Timer: one.Timer, Takes: one.Takes, Vain: one.Vain, Pauses: one.Pauses, Parked: one.Status.Parked(),
	}, err
}

func (s *Store) sagaOf(d sagaDoc) *rules.Saga {
	one := &rules.Saga{DueAt: d.Due.time(), Timer: d.Timer, Takes: d.Takes, Vain: d.Vain, Pauses: d.Pauses, Saga: store.Saga{
		SagaState: store.SagaState{
			Status: d.Status, Undoing: d.Undoing, Step: d.Step, Sent: d.Sent, Awaiting: d.Awaiting, Attempts: d.Attempts, Generation: d.Generation,
			Done: rules.Mapped(d.Done, func(step doneDoc) store.DoneStep { return store.DoneStep(step) }),
		},
		ID: dedup.ClaimID(d.ID), Name: d.Name, Definition: d.Definition, Key: dedup.Key{Scope: string(d.Scope), ID: string(d.Key)},
		Fingerprint: fingerprintOf(d.Fingerprint), Headers: d.Headers.asMap(), Version: d.Version, Reason: string(d.Reason),
		CreatedAt: d.CreatedAt.time(), ChangedAt: d.ChangedAt.time(), EndedAt: d.EndedAt.time(), Namespace: s.namespace(),
	}}
	if one.Data, one.Unreadable = seal.OpenData(s.keys, d.ID, []byte(d.Data)); one.Unreadable != nil {
		one.Data = []byte(d.Data)
	}
	return one
}

// logDoc is an entry in an instance's log.
type logDoc struct {
	ID       bson.ObjectID    `bson:"_id"`
	Saga     id               `bson:"saga"`
	Version  int64            `bson:"version"`
	At       instant          `bson:"at"`
	Event    string           `bson:"event"`
	Step     string           `bson:"step,omitempty"`
	Undoing  bool             `bson:"undoing,omitempty"`
	Attempts int              `bson:"attempts,omitempty"`
	Status   store.SagaStatus `bson:"status"`
	Reason   text             `bson:"reason,omitempty"`
	Who      string           `bson:"who,omitempty"`
	Why      string           `bson:"why,omitempty"`
}

func logDocOf(saga id, e store.SagaEntry) logDoc {
	return logDoc{
		ID: bson.NewObjectID(), Saga: saga, Version: e.Version, At: instantOf(e.At), Event: e.Event, Step: e.Step, Undoing: e.Undoing,
		Attempts: e.Attempts, Status: e.Status, Reason: text(e.Reason), Who: e.Who, Why: e.Why,
	}
}

func (d logDoc) entry() store.SagaEntry {
	return store.SagaEntry{
		Version: d.Version, At: d.At.time(), Event: d.Event, Step: d.Step, Undoing: d.Undoing,
		Attempts: d.Attempts, Status: d.Status, Reason: string(d.Reason), Who: d.Who, Why: d.Why,
	}
}
