package jetstream

import (
	"encoding/json"
	"fmt"
)

// mark holds one message per stream. Everything that the bucket has published there and not saved is later.
type mark map[string]milestone

// milestone is a message ID with its sequence. The ID reveals a stream that was recreated, and also one
// that was restored from a backup or lost its tail, which keeps its creation time.
type milestone struct {
	Sequence uint64 `json:"seq"`
	ID       string `json:"id,omitempty"`
	// Shared means that two different messages of the stream have had one ID.
	Shared bool `json:"shared,omitempty"`
}

func (m milestone) is(one sent) bool {
	return one.sequence == m.Sequence && one.id == m.ID
}

// UnmarshalJSON also accepts a bare sequence, the older format of marks.
func (m *milestone) UnmarshalJSON(data []byte) error {
	if json.Unmarshal(data, &m.Sequence) == nil {
		return nil
	}
	type plain milestone
	return json.Unmarshal(data, (*plain)(m))
}

func parseMark(text string) mark {
	m := make(mark)
	if json.Unmarshal([]byte(text), &m) != nil {
		return make(mark) // another sink's
	}
	return m
}

// note records that a message was stored. before is the mark at the time it was sent: later messages
// have higher sequences, unless the stream was recreated or rolled back.
func (s *Sink) note(id string, at stored, before mark) {
	s.mu.Lock()
	last, earlier := s.latest[at.stream], before[at.stream]
	back := !at.duplicate && at.sequence <= earlier.Sequence && last.Sequence >= earlier.Sequence
	if back || at.sequence > last.Sequence {
		s.latest[at.stream] = milestone{Sequence: at.sequence, ID: id}
	}
	s.mu.Unlock()
	if back {
		s.warn("the stream has gone back: it was made again, was restored, or has lost its end. What it had confirmed and does not hold is not published again",
			"stream", at.stream, "from", fmt.Sprint(last.Sequence), "to", fmt.Sprint(at.sequence))
	}
}

// Mark returns the last message that this sink has stored in each stream. The bucket has none in
// flight, so its later messages get higher sequences; see [outbox.Resumer].
func (s *Sink) Mark(int) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	saved := make(mark, len(s.latest))
	for stream, last := range s.latest {
		_, last.Shared = s.shared.Load(stream)
		saved[stream] = last
	}
	encoded, _ := json.Marshal(saved) // can't fail
	return string(encoded)
}
