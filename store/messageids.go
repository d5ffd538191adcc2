package store

import "github.com/oncebox/oncebox/dedup"

// MessageIDs assigns ids to the messages of one unit of work. All backends use it, so they derive the same ids.
type MessageIDs struct {
	// Claim is the unit's claim.
	Claim dedup.ClaimID

	// Namespace is that of the claim's consumer; see [dedup.NamespacedID].
	Namespace string

	// Repeats keeps messages that are appended again, because a rollback to a savepoint may have discarded the first
	// copy. A duplicate is better than a lost message.
	Repeats bool

	derived int
	topics  map[string]string // by id: its first topic
}

// Assign returns the messages that are new in the unit, with their ids; see
// [Appender.Append].
func (m *MessageIDs) Assign(messages []Message) (added []Message) {
	if m.topics == nil {
		m.topics = make(map[string]string, len(messages))
	}
	for _, one := range messages {
		if one.ID == "" {
			one.ID = dedup.NewMessageID(dedup.NamespacedID(m.Claim, m.Namespace), m.derived)
			m.derived++
		}
		if first, known := m.topics[one.ID]; known && first != one.Topic {
			one.ID = dedup.CopyMessageID(one.ID, one.Topic)
		}
		if _, known := m.topics[one.ID]; known && !m.Repeats {
			continue
		}
		m.topics[one.ID] = one.Topic
		added = append(added, one)
	}
	return added
}
