package horizon

import (
	"context"
	"time"
)

// Watched is the role of a broker's connection that can tell where a group stands.
type Watched interface {
	// Standing asks the broker now. last is the Mark of an earlier answer, or zero. It is safe for concurrent use.
	Standing(ctx context.Context, group, topic string, last Mark) (Standing, error)
}

// Standing is what a broker says about a group in a topic. The zero value says nothing.
type Standing struct {
	// Unread counts the messages that the group has not acked. It is nil if the broker does not know the group.
	Unread *int64
	// Rough means that Unread is an estimate, or leaves out the messages in flight. So 0 does not prove that all are finished.
	Rough bool
	// Waiting counts the messages of a queue that no process has taken. Only a broker whose subscriber feeds a feedback.Intake sets it.
	Waiting *int64
	// Oldest is the timestamp of the oldest unread message, or zero if the broker does not tell.
	Oldest time.Time
	// Members counts the group's readers, or is nil if the broker does not tell.
	Members *int
	// Backlog has the topic's limits. Filled is the share of its limit of size that the unread messages take, or 0.
	Backlog Backlog
	Filled  float64
	// Risks are the settings by which the broker can lose a message of the group, each as a clause about its consumer.
	Risks []string

	// Gap is what the broker has deleted unread since the last mark.
	Gap  Gap
	Mark Mark
}

// Gap describes messages that were deleted before a group had acked them. The zero value means none.
type Gap struct {
	// Count is the most that there were, and Where names their positions.
	Count int64
	Where string
	// Doubtful means that the positions may have had no message for this group. If it has kept up, they had none.
	Doubtful bool
	// Unsure counts deleted positions of which nobody can know whether they had a message for this group. They are no loss.
	Unsure int64
	// Remade means that the topic is another one of the same name. Nobody can count what that has cost.
	Remade bool
}

// Mark is what a broker needs to know of an earlier answer to find a [Gap]. It moves a group past deleted messages, and forgets that.
//
// Invariant: it is stored in JSON.
type Mark struct {
	// Topic identifies the topic. It is empty in the zero Mark.
	Topic string `json:"topic,omitempty"`
	// Next has, for each partition, the first position that was neither acked nor deleted.
	Next map[int32]int64 `json:"next,omitempty"`
	// These are for brokers whose positions are not enough: the number of acks, that of unread messages, the topic's first and last
	// position, a time that each broker names, and whether the message at Next was holding the group up.
	Acks   int64     `json:"acks,omitempty"`
	Unread int64     `json:"unread,omitempty"`
	First  int64     `json:"first,omitempty"`
	Last   int64     `json:"last,omitempty"`
	At     time.Time `json:"at,omitzero"`
	Stuck  bool      `json:"stuck,omitempty"`
	// These are for a topic that shares its positions with others: that of its oldest unread message or 0, and how many messages
	// the others have, or nil.
	Own    int64  `json:"own,omitempty"`
	Others *int64 `json:"others,omitempty"`

	// The caller sets these. Paused means that no handler has started since. Starting means that the caller has not subscribed yet, and
	// Unclean that the last process to look has not stopped in order, unless it still runs. Swept means that the service deletes what is read.
	Paused, Starting, Unclean, Swept bool `json:"-"`
}
