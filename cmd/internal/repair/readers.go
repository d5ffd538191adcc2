package repair

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/store"
)

// ReaderView is what another consumer of a topic does with the messages that are sent to it again.
type ReaderView struct {
	Topic    string `json:"topic"`
	Consumer string `json:"consumer"`
	// Done counts messages that the consumer has handled or dead-lettered, and will ack. New counts those that it will
	// handle, and Unknown those whose key cannot be recovered from the letter, or whose record is unfinished or expired.
	Done    int `json:"has_done"`
	New     int `json:"will_handle"`
	Unknown int `json:"unknown"`
}

// OthersView forecasts what the topics' other consumers will do, from this database's data.
type OthersView struct {
	Readers []ReaderView `json:"readers"`
	// Silent lists consumers that have reported a pattern or no topics, and so may also get the messages.
	Silent []string `json:"topics_unknown_of"`
	// Alone are topics of which no other consumer has reported to this database.
	Alone []string `json:"no_other_known_of"`
}

// viewOfOthers returns nil if nothing was published.
func viewOfOthers(counts *repair.ReaderCounts) *OthersView {
	if counts == nil || len(counts.Reactions)+len(counts.Alone) == 0 {
		return nil
	}
	sorted := func(set map[string]bool) []string { return append([]string{}, slices.Sorted(maps.Keys(set))...) }
	view := OthersView{Readers: []ReaderView{}, Silent: sorted(counts.Unsure), Alone: sorted(counts.Alone)}
	for reader, letters := range counts.Reactions {
		view.Readers = append(view.Readers, ReaderView{
			Topic: reader.Topic, Consumer: reader.Consumer,
			Done:    letters[repair.ReaderDone] + letters[repair.ReaderFailed] + letters[repair.ReaderFailedLeased],
			New:     letters[repair.ReaderRuns],
			Unknown: letters[repair.ReaderUnknown] + letters[repair.ReaderUnfinished],
		})
	}
	slices.SortFunc(view.Readers, func(a, b ReaderView) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Consumer, b.Consumer))
	})
	return &view
}

// parts returns the text output.
func (o OthersView) parts() (parts []any) {
	if len(o.Readers) > 0 {
		rows := cli.Table{{"ALSO GOES TO", "TOPIC", "HAS DONE IT", "WILL HANDLE IT", "CAN'T TELL"}}
		for _, one := range o.Readers {
			rows = append(rows, []any{one.Consumer, one.Topic, one.Done, one.New, one.Unknown})
		}
		parts = append(parts, rows, "The table is for consumers of another topic named by --to. The others ack these messages without running.",
			"If the letter's consumer was renamed, no consumer runs them: redrive with --to instead.",
			"This assumes the same keys as the consumer that dead-lettered them. A consumer with other keys may handle them as new.")
	}
	for _, topic := range o.Alone {
		parts = append(parts, fmt.Sprintf("No other consumer of topic %s has reported to this database; whether one elsewhere gets them again can't be known.", cli.OrDash(topic)))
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
