package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// A redriven letter reaches every consumer of its topic. Their claims show what they will do with it, provided that
// they use the same key as the consumer that dead-lettered it.

// readerView is what another consumer of a topic does with the messages that are sent to it again.
type readerView struct {
	Topic    string `json:"topic"`
	Consumer string `json:"consumer"`
	// Done counts messages that the consumer has handled or dead-lettered, and will ack. New counts those that it will
	// handle, and Unknown those whose key cannot be recovered from the letter.
	Done    int `json:"has_done"`
	New     int `json:"will_handle"`
	Unknown int `json:"unknown"`
}

// readers tracks the consumers of each topic.
type readers struct {
	*session
	of     map[string][]string // consumers by topic, by name
	silent []string            // whose topics are not known
	told   map[[2]string]*readerView
	alone  map[string]bool // topics of which no other consumer is known
}

func (s *session) readers(ctx context.Context) (*readers, error) {
	r := &readers{session: s, of: make(map[string][]string), told: make(map[[2]string]*readerView), alone: make(map[string]bool)}
	reports, err := s.store.Reports(ctx, 1000)
	for _, one := range reports {
		name, settings := one.Consumer.Name, one.Settings
		switch {
		case one.Consumer.Shadow || settings.Front != "messages":
		case settings.Topics == "":
			r.silent = append(r.silent, name)
		default:
			for topic := range strings.Lines(settings.Topics) {
				topic = strings.TrimSuffix(topic, "\n")
				r.of[topic] = append(r.of[topic], name)
			}
		}
	}
	for topic, names := range r.of {
		slices.Sort(names)
		r.of[topic] = slices.Compact(names)
	}
	slices.Sort(r.silent)
	r.silent = slices.Compact(r.silent)
	return r, err
}

// redrive redrives a letter, or checks it in a dry run, and records what other consumers will do with it.
func (s *session) redrive(ctx context.Context, order store.RedriveOrder) (kept time.Duration, err error) {
	letter, err := s.store.FindLetter(ctx, order.Letter)
	if err != nil {
		return 0, err
	}
	if s.others == nil {
		s.renewed = make(map[dedup.ClaimID]bool)
		if s.others, err = s.readers(ctx); err != nil {
			return 0, err
		}
	}
	if s.renewed[letter.ClaimID] {
		return 0, fmt.Errorf("%w: another of its letters is sent as new; drop this one", store.ErrClaimTaken)
	}
	if kept, err = s.store.Redrive(ctx, order); err == nil {
		if order.AsNew && !letter.ClaimID.IsZero() {
			s.renewed[letter.ClaimID] = true
		}
		s.others.note(ctx, letter, cmp.Or(order.Topic, letter.Topic))
	}
	return kept, err
}

// othersOfTopics is nil when nothing was sent again.
func (s *session) othersOfTopics() *othersView {
	if s.others == nil || len(s.others.told)+len(s.others.alone) == 0 {
		return nil
	}
	return s.others.view()
}

// note finds out what the others do with a letter that goes to a topic.
func (r *readers) note(ctx context.Context, letter store.StoredLetter, topic string) {
	names := slices.DeleteFunc(slices.Clone(r.of[topic]), func(name string) bool { return name == letter.Consumer.Name })
	if len(names) == 0 {
		r.alone[topic] = true
		return
	}
	key, known := keyOfLetter(letter)
	for _, name := range names {
		view := r.told[[2]string{topic, name}]
		if view == nil {
			view = &readerView{Topic: topic, Consumer: name}
			r.told[[2]string{topic, name}] = view
		}
		var done bool
		var err error
		if known {
			done, err = r.hasDone(ctx, name, key)
		}
		switch {
		case !known, err != nil:
			view.Unknown++
		case done:
			view.Done++
		default:
			view.New++
		}
	}
}

func (r *readers) hasDone(ctx context.Context, name string, key dedup.Key) (bool, error) {
	id, err := dedup.NewClaimID(name, key)
	if err != nil {
		return false, err
	}
	if _, err := r.store.FindClaim(ctx, id); !errors.Is(err, store.ErrNoClaim) {
		return err == nil, err
	}
	record, err := r.store.Find(ctx, id, "")
	return record != nil, err
}

// othersView forecasts what the topics' other consumers will do, from this database's data.
type othersView struct {
	Readers []readerView `json:"readers"`
	// Silent lists consumers that have not reported their topics, and so may also get the messages.
	Silent []string `json:"topics_unknown_of"`
	// Alone are topics of which no other consumer has reported to this database.
	Alone []string `json:"no_other_known_of"`
}

func (r *readers) view() *othersView {
	view := othersView{Readers: []readerView{}, Silent: append([]string{}, r.silent...), Alone: append([]string{}, slices.Sorted(maps.Keys(r.alone))...)}
	for _, one := range r.told {
		view.Readers = append(view.Readers, *one)
	}
	slices.SortFunc(view.Readers, func(a, b readerView) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Consumer, b.Consumer))
	})
	return &view
}

// parts returns the text output.
func (o othersView) parts() (parts []any) {
	if len(o.Readers) > 0 {
		rows := table{{"ALSO GOES TO", "TOPIC", "HAS DONE IT", "WILL HANDLE IT", "CAN'T TELL"}}
		for _, one := range o.Readers {
			rows = append(rows, []any{one.Consumer, one.Topic, one.Done, one.New, one.Unknown})
		}
		parts = append(parts, rows, "The table is for consumers of an earlier release, or of another topic named by --to. The others ack these messages without running.",
			"If the letter's consumer was renamed, no consumer runs them: redrive with --to instead.",
			"This assumes the same keys as the consumer that dead-lettered them. A consumer with other keys may handle them as new.")
	}
	for _, topic := range o.Alone {
		parts = append(parts, fmt.Sprintf("No other consumer of topic %s has reported to this database; whether one elsewhere gets them again can't be known.", orDash(topic)))
	}
	if len(o.Silent) > 0 {
		parts = append(parts, "These may get them, too: it is not known which topics they read: "+strings.Join(o.Silent, ", "))
	}
	return parts
}

// keyOfLetter finds the key that a letter's claim was made of, if it is one value of the message: its id, one of its
// metadata, or a field of its payload in JSON; or source and id of an event.
func keyOfLetter(letter store.StoredLetter) (dedup.Key, bool) {
	at := time.UnixMilli(int64(binary.BigEndian.Uint64(append([]byte{0, 0}, letter.ClaimID[:6]...)))) // of a key with a stable time
	matches := func(key dedup.Key) (dedup.Key, bool) {
		for _, key.At = range []time.Time{{}, at} {
			if id, err := dedup.NewClaimID(letter.Consumer.Name, key); err == nil && id == letter.ClaimID {
				return key, true
			}
		}
		return key, false
	}
	values := append(slices.Collect(maps.Values(letter.Metadata)), letter.MessageID)
	for name, source := range letter.Metadata { // a CloudEvent has source and id, under any prefix
		if prefix, is := strings.CutSuffix(name, "source"); is {
			values = append(values, dedup.JoinParts(source, letter.Metadata[prefix+"id"]))
		}
	}
	var document any
	decoder := json.NewDecoder(bytes.NewReader(letter.Payload))
	decoder.UseNumber()
	_ = decoder.Decode(&document) // a payload that is not JSON has no fields
	for _, value := range scalars(document, values) {
		if key, is := matches(dedup.Key{Scope: dedup.Global, ID: value}); is {
			return key, true
		}
	}
	return dedup.Key{}, false
}

// mostScalars is how many values of a payload are tried.
const mostScalars = 1000

// scalars adds the texts and numbers of a document.
func scalars(document any, to []string) []string {
	switch value := document.(type) {
	case string:
		return append(to, value)
	case json.Number:
		return append(to, value.String())
	case map[string]any:
		if source, is := value["source"].(string); is {
			to = append(to, dedup.JoinParts(source, fmt.Sprint(value["id"])))
		}
		for _, below := range value {
			if len(to) < mostScalars {
				to = scalars(below, to)
			}
		}
	}
	return to
}
