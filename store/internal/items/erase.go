package items

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/stored/parked"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/rules"
)

// searchedAtOnce is how many items a chunk of a search has.
const searchedAtOnce = 1000

// place is a list or a queue with content.
type place struct {
	name string
	// search shows the items after a text, and returns the last of a full chunk.
	search func(ctx context.Context, after string, see func(piece)) (next string, err error)
	// erase is nil where nothing can be erased.
	erase func(ctx context.Context, key Key, order store.ErasureOrder) (bool, error)
}

type piece = rules.Piece

func pieceOf(kind, id string, of Key, stays store.Stay) piece {
	return piece{Content: store.Content{Kind: kind, ID: id, Key: []string{strconv.Itoa(of.Group), of.Name, of.Place}, Stays: stays}}
}

// inList searches the docs of a list.
func inList[D any, P docOf[D]](s *Store, list List, show func(ctx context.Context, d P, see func(piece)) error) func(context.Context, string, func(piece)) (string, error) {
	return func(ctx context.Context, after string, see func(piece)) (next string, err error) {
		docs, err := first[D, P](ctx, s, list, under("").after(after), searchedAtOnce, nil)
		if len(docs) == searchedAtOnce {
			was := docs[len(docs)-1].base().was
			next = was[slices.IndexFunc(was, func(one Entry) bool { return one.List == list })].Text
		}
		for i := 0; i < len(docs) && err == nil; i++ {
			err = show(ctx, docs[i], see)
		}
		return next, err
	}
}

// places are in the order of [store.Erasing].
//
// Invariant: each field that can hold a user's text is here; a test looks for a marked text in all items.
func (s *Store) places() []place {
	return []place{
		{"letters", inList(s, lettersByConsumer, s.showLetter), s.eraseLetter},
		{"loose parts", inList(s, looseParts, s.showLoose), s.eraseLoose},
		{"open records", inList(s, openRecords, s.showRecord), s.eraseRecord},
		{"released records", inList(s, releasedRecords, s.showRecord), s.eraseRecord},
		{"ended records", inList(s, endedRecords, s.showRecord), s.eraseRecord},
		{"calls", inList(s, calledRecords, s.showCalls), s.eraseCall},
		{"scopes", inList(s, scopeCounts, showScope), func(ctx context.Context, key Key, _ store.ErasureOrder) (bool, error) {
			return removeDoc[scopeDoc](ctx, s, "erase count", key)
		}},
		{"consumers", inList(s, allConsumers, showConsumer), nil},
		{"reports", inList(s, allReports, showReport), nil},
		{"trail", inList(s, trailByTime, showEntry), s.eraseEntry},
	}
}

var errNoPlace = errors.New("Place, Key: name nothing of this store")

func namesOf(places []place) []string {
	return rules.Mapped(places, func(one place) string { return one.name })
}

// Places names what holds content; see [store.Erasing].
func (s *Store) Places(context.Context) ([]string, error) { return namesOf(s.places()), nil }

// Search shows the next chunk of a place; see [store.Erasing].
func (s *Store) Search(ctx context.Context, name string, after []string, see func(store.Content)) (next []string, err error) {
	return s.searchIn(ctx, s.places(), name, after, see)
}

// Erase erases a piece, or drops a dead letter; see [store.Erasing].
func (s *Store) Erase(ctx context.Context, order store.ErasureOrder) (erased bool, err error) {
	return s.eraseIn(ctx, s.places(), order)
}

func (s *Store) searchIn(ctx context.Context, places []place, name string, after []string, see func(store.Content)) (next []string, err error) {
	at := slices.Index(namesOf(places), name)
	if at < 0 {
		return nil, failed("search", errNoPlace)
	}
	err = s.do(ctx, "search "+name, func() error {
		text, err := places[at].search(ctx, cmp.Or(after...), func(one piece) {
			if len(one.Fields) > 0 || one.Unreadable != nil {
				see(one.Content)
			}
		})
		if text != "" {
			next = []string{text}
		}
		return err
	})
	return next, err
}

func (s *Store) eraseIn(ctx context.Context, places []place, order store.ErasureOrder) (bool, error) {
	if err := rules.CheckAuthor("erase", order.Who, order.Why); err != nil {
		return false, err
	}
	at := slices.Index(namesOf(places), order.Place)
	if at < 0 || places[at].erase == nil || len(order.Key) < 3 {
		return false, failed("erase", errNoPlace)
	}
	group, err := strconv.Atoi(order.Key[0])
	if err != nil || group < 0 || group >= s.config.Groups {
		return false, failed("erase", errNoPlace)
	}
	erased, err := places[at].erase(ctx, Key{group, order.Key[1], order.Key[2]}, order)
	return erased && err == nil, err
}

// NoteErasure records an erasure in the audit trail; see [store.Erasing].
func (s *Store) NoteErasure(ctx context.Context, who, why, summary string) error {
	return s.record(ctx, "note erasure", store.TrailEntry{About: store.AboutErasure, Verb: store.VerbErase, Who: who, Why: why, Detail: rules.Cut(summary)})
}

func (d *intent) isDoubtful(s *Store) bool {
	return d != nil && d.Record != nil && d.Record.IsDoubtful(s.now())
}

// showLetter keeps the message by which an unknown outcome may still be booked.
func (s *Store) showLetter(ctx context.Context, d *letterDoc, see func(piece)) error {
	letter, _, err := s.wholeLetter(ctx, d)
	if errors.Is(err, store.ErrNoLetter) {
		return nil
	} else if err != nil {
		return err
	}
	p := pieceOf("dead letter", dedup.ClaimID(d.ID).String(), d.key(), store.StaysUndelivered)
	p.Add("message_id", letter.MessageID)
	p.Add("topic", letter.Topic)
	p.Add("reason", letter.Reason)
	p.AddHeaders("metadata", letter.Metadata)
	p.Add("payload", string(letter.Payload))
	of, err := get[intent](ctx, s, s.intentKey(d.ClaimID))
	if p.Unreadable = letter.Unreadable; of.isDoubtful(s) {
		p.Stays = store.StaysUnresolved
	}
	if err == nil {
		see(p)
	}
	return err
}

func (s *Store) eraseLetter(ctx context.Context, key Key, order store.ErasureOrder) (done bool, err error) {
	err = s.change(ctx, "erase dead letter", func(e *edit) (err error) {
		var r repair
		if r.letter, err = load[letterDoc](ctx, e, key); r.letter != nil {
			r.intent, err = e.intent(ctx, r.letter.ClaimID)
		}
		if done = r.intent != nil && !r.intent.isDoubtful(s); done {
			e.removeLetter(r, store.VerbDrop, store.LetterOrder{Who: order.Who, Why: order.Why})
			mark := parked.ErasedMark(r.letter.ID, r.letter.ClaimID, r.letter.Class)
			e.note(store.TrailEntry{About: store.AboutLetter, Consumer: r.letter.Consumer.Name, Letter: mark, Verb: store.VerbDrop, Who: order.Who, Why: order.Why})
		}
		return err
	})
	return done, err
}

// stays returns why a record can't be erased now; with calls, why those can't.
func (d *intent) stays(s *Store, calls bool) store.Stay {
	if stays := d.Record.Stays(s.now()); stays != "" || !calls || d.Letters == 0 {
		return stays
	}
	return store.StaysRedrivable
}

func (s *Store) showRecord(ctx context.Context, d *intent, see func(piece)) error {
	r, err := s.withAnswer(ctx, d)
	if err != nil {
		return err
	}
	p := pieceOf("record", d.ID.String(), d.key(), d.stays(s, false))
	p.AddRecord(r, s.keys)
	see(p)
	return nil
}

func (s *Store) showCalls(_ context.Context, d *intent, see func(piece)) error {
	for number, call := range d.Calls {
		p := pieceOf("call", d.ID.String(), d.key(), d.stays(s, true))
		p.Key = append(p.Key, strconv.Itoa(number))
		p.AddCall(call)
		see(p)
	}
	return nil
}

// changeErasable changes a record, unless it is gone or has to stay by now.
func (s *Store) changeErasable(ctx context.Context, key Key, calls bool, change func(*edit, *intent) error) (erased bool, err error) {
	err = s.change(ctx, "erase record", func(e *edit) error {
		d, err := load[intent](ctx, e, key)
		if erased = d != nil && d.Record != nil && d.stays(s, calls) == ""; erased {
			err = change(e, d)
			e.save(d)
		}
		return err
	})
	return erased, err
}

func (s *Store) eraseRecord(ctx context.Context, key Key, order store.ErasureOrder) (bool, error) {
	_, inScope := order.Fields["scope"]
	_, inKey := order.Fields["idempotency_key"]
	return s.changeErasable(ctx, key, false, func(e *edit, d *intent) error {
		if d.Record.Erase(inScope || inKey); d.Apart {
			d.Record.OmitAnswer(store.OmittedByPolicy)
		}
		e.setAnswer(d)
		return nil
	})
}

func (s *Store) eraseCall(ctx context.Context, key Key, order store.ErasureOrder) (bool, error) {
	return s.changeErasable(ctx, key, true, func(_ *edit, d *intent) error {
		number, err := strconv.Atoi(order.Key[len(order.Key)-1])
		if err != nil || number < 0 || number >= len(d.Calls) {
			return errNoPlace
		}
		call := &d.Calls[number]
		call.Step, call.Operation = cmp.Or(order.Fields["step"], call.Step), cmp.Or(order.Fields["operation"], call.Operation)
		return nil
	})
}

func showScope(_ context.Context, d *scopeDoc, see func(piece)) error {
	p := pieceOf("count of new keys", dedup.ClaimID(d.ID).String(), d.key(), "")
	p.Add("scope", d.Scope)
	see(p)
	return nil
}

func showConsumer(_ context.Context, d *consumerDoc, see func(piece)) error {
	p := pieceOf("consumer", d.key().Name, d.key(), store.StaysNeeded)
	p.Add("name", d.Name)
	see(p)
	return nil
}

func showReport(_ context.Context, d *reportDoc, see func(piece)) error {
	settings, err := json.Marshal(d.Settings)
	p := pieceOf("report", d.key().Name, d.key(), store.StaysNeeded)
	p.Add("settings", string(settings))
	see(p)
	return err
}

// texts are the fields of an entry that can be erased.
func (d *trailDoc) texts() map[string]*string {
	return map[string]*string{"who": &d.Who, "why": &d.Why, "message_id": &d.MessageID, "topic": &d.Topic, "detail": &d.Detail}
}

func showEntry(_ context.Context, d *trailDoc, see func(piece)) error {
	p := pieceOf("entry of the trail", d.ID, d.key(), "")
	for name, text := range d.texts() {
		p.Add(name, *text)
	}
	slices.SortFunc(p.Fields, func(a, b store.ContentField) int { return cmp.Compare(a.Name, b.Name) })
	see(p)
	return nil
}

func (s *Store) eraseEntry(ctx context.Context, key Key, order store.ErasureOrder) (erased bool, err error) {
	err = s.change(ctx, "erase entry", func(e *edit) error {
		d, err := load[trailDoc](ctx, e, key)
		if erased = d != nil; !erased {
			return err
		}
		for name, text := range d.texts() {
			if _, found := order.Fields[name]; found {
				*text = rules.Erased
			}
		}
		e.put(d)
		return nil
	})
	return erased, err
}

// inQueues searches the docs of queues, whose names are in order.
func inQueues[D any, P docOf[D]](t *Transactions, show func(ctx context.Context, d P, see func(piece)) error, names ...string) func(context.Context, string, func(piece)) (string, error) {
	return func(ctx context.Context, after string, see func(piece)) (next string, err error) {
		name, place, _ := strings.Cut(after, " ")
		at := max(slices.Index(names, name), 0)
		found, more, err := t.queues.Range(ctx, names[at], Span{To: last, Limit: searchedAtOnce}.after(place))
		docs, err := decodedAll[D, P](found, err)
		for i := 0; i < len(docs) && err == nil; i++ {
			err = show(ctx, docs[i], see)
		}
		if more && len(found) > 0 {
			next = names[at] + " " + found[len(found)-1].Place
		} else if at+1 < len(names) {
			next = names[at+1]
		}
		return next, err
	}
}

func (t *Transactions) places() []place {
	show := func(p piece, one store.Outgoing, see func(piece)) error {
		p.AddMessage(one)
		see(p)
		return nil
	}
	buckets := make([]string, store.Buckets)
	for bucket := range buckets {
		buckets[bucket] = queueOf(bucket)
	}
	return append([]place{
		{"delayed", inQueues(t, func(_ context.Context, d *delayedDoc, see func(piece)) error {
			return show(pieceOf("delayed message", d.Tie, d.key(), store.StaysUndelivered), t.outgoing(d.head, d.body, 0), see)
		}, delayedQueue), func(ctx context.Context, key Key, _ store.ErasureOrder) (bool, error) {
			return removeDoc[delayedDoc](ctx, t.base, "erase delayed message", key)
		}},
		{"outbox", inQueues(t, func(_ context.Context, d *rowDoc, see func(piece)) error {
			return show(pieceOf("outbox message", strconv.FormatInt(d.ID.Number, 10), d.key(), store.StaysUnpublished), t.outgoing(d.head, d.body, 0), see)
		}, buckets...), nil},
		{"parked", inQueues(t, func(ctx context.Context, d *parkedDoc, see func(piece)) error {
			one, err := t.wholeParked(ctx, d)
			if err != nil && !errors.Is(err, store.ErrNotParked) {
				return err
			}
			p := pieceOf("parked message", strconv.FormatInt(d.Number, 10), d.key(), store.StaysUndelivered)
			p.Add("last_error", d.Error)
			return show(p, one.Outgoing, see)
		}, parkedQueue), t.eraseParked},
	}, t.base.places()...)
}

// eraseParked keeps the ID and the topic out of the trail, whose list may not show the entry in time for its own search.
func (t *Transactions) eraseParked(ctx context.Context, key Key, order store.ErasureOrder) (erased bool, err error) {
	err = t.change(ctx, "erase parked message", func(e *edit) error {
		d, err := load[parkedDoc](ctx, e, key)
		if erased = d != nil; erased {
			e.unpark(d)
			e.set(&orderedDoc{At: e.at})
			e.note(store.TrailEntry{About: store.AboutOutbox, Verb: store.VerbDrop, Who: order.Who, Why: order.Why, Number: d.Number})
		}
		return err
	})
	return erased, err
}

// Places names what holds content; see [store.Erasing].
func (t *Transactions) Places(context.Context) ([]string, error) { return namesOf(t.places()), nil }

// Search shows the next chunk of a place; see [store.Erasing].
func (t *Transactions) Search(ctx context.Context, name string, after []string, see func(store.Content)) (next []string, err error) {
	return t.searchIn(ctx, t.places(), name, after, see)
}

// Erase erases a piece, or drops an undelivered message; see [store.Erasing].
func (t *Transactions) Erase(ctx context.Context, order store.ErasureOrder) (erased bool, err error) {
	return t.eraseIn(ctx, t.places(), order)
}
