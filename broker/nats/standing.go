package nats

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/oncebox/oncebox/internal/horizon"
)

var _ horizon.Watched = (*connection)(nil)

// Standing reads the stream and the durable; see [horizon.Watched]. Its mark has the consumer sequence of the ack floor in Acks, and the
// time of the last ack in At.
func (c *connection) Standing(ctx context.Context, group, topic string, last horizon.Mark) (found horizon.Standing, err error) {
	stream, err := c.streamOf(ctx, topic)
	if errors.Is(err, errNoStream) {
		return horizon.Standing{Mark: last}, nil
	} else if err != nil {
		return found, err
	}
	about := stream.CachedInfo()
	durable := new(jetstream.ConsumerInfo)
	switch opened, err := stream.Consumer(ctx, group); {
	case err == nil:
		durable = opened.CachedInfo()
		found.Unread = new(number(durable.NumPending) + int64(durable.NumAckPending))
	case !errors.Is(err, jetstream.ErrConsumerNotFound):
		return found, fmt.Errorf("look up its durable: %w", err)
	}
	found.Backlog, found.Mark = backlogOf(about.Config), horizon.Mark{Topic: about.Created.UTC().Format(time.RFC3339Nano), Acks: number(durable.AckFloor.Consumer)}
	found.Risks, found.Mark.Others = c.risksOf(about.Config, durable.Config, topic), c.othersIn(ctx, about, topic)
	remade := isRemade(last, about)
	if remade {
		last = horizon.Mark{}
	}
	if durable.AckFloor.Last != nil {
		found.Mark.At = *durable.AckFloor.Last
	}
	next := max(number(durable.AckFloor.Stream)+1, number(about.State.FirstSeq))
	switch {
	case found.Unread == nil:
		next = max(next, last.Next[0])
	case *found.Unread == 0: // the stream was read first
		next = max(next, number(about.State.LastSeq)+1)
	default:
		found.Mark.Unread, found.Mark.Stuck = *found.Unread, durable.NumAckPending > 0 && last.Unread > 0 && next == last.Next[0]
		found.Oldest, found.Mark.Own = c.firstFrom(ctx, stream, topic, durable.AckFloor.Stream+1)
		if found.Filled = filledFrom(next, about); replaces(about.Config) && !strings.ContainsAny(topic, "*>") {
			found.Filled = max(found.Filled, float64(*found.Unread)/float64(about.Config.MaxMsgsPerSubject))
		}
	}
	found.Mark.Next, found.Mark.Last = map[int32]int64{0: next}, number(about.State.LastSeq)
	last.Unclean = last.Unclean && durable.NumWaiting+durable.NumAckPending == 0 // or a process still reads
	found.Gap = gapBetween(last, found, about, number(durable.AckFloor.Stream)+1, isOnly(about.Config, topic))
	found.Gap.Remade = remade
	return found, nil
}

func (c *connection) risksOf(stream jetstream.StreamConfig, durable jetstream.ConsumerConfig, topic string) (risks []string) {
	if stream.Replicas < 2 && c.js.Conn().ConnectedClusterName() != "" {
		risks = append(risks, "its stream has one replica in a cluster")
	}
	if stream.Discard == jetstream.DiscardOld && (stream.MaxMsgs > 0 || stream.MaxBytes > 0) {
		risks = append(risks, "its stream has a limit of size, at which Discard: old drops unread messages")
	}
	if replaces(stream) {
		risks = append(risks, fmt.Sprintf("its stream keeps %d messages of each subject, and drops older ones even if they are unread", stream.MaxMsgsPerSubject))
	}
	if stream.AllowMsgTTL || stream.AllowRollup {
		risks = append(risks, "its stream lets publishers delete messages, by a TTL or a rollup, and such a loss may not be reported")
	}
	if hasLimit(stream) && !isOnly(stream, topic) {
		risks = append(risks, "its stream has a limit and other subjects, so messages that come and go while no process runs may not be reported as lost")
	}
	if stream.Retention == jetstream.InterestPolicy && durable.InactiveThreshold > 0 {
		risks = append(risks, "its durable has an InactiveThreshold, after which an interest stream keeps no message for it")
	}
	if durable.MaxDeliver > 0 {
		risks = append(risks, fmt.Sprintf("its durable drops a message after MaxDeliver, %d deliveries", durable.MaxDeliver))
	}
	return risks
}

// replaces reports whether a new message may push out an older one of its subject.
func replaces(stream jetstream.StreamConfig) bool {
	return stream.MaxMsgsPerSubject > 0 && !stream.DiscardNewPerSubject
}

// hasLimit reports whether a stream deletes unread messages by itself; see https://docs.nats.io/nats-concepts/jetstream/streams
func hasLimit(stream jetstream.StreamConfig) bool { return backlogOf(stream) != horizon.Backlog{} }

// mostSubjects bounds the answer that othersIn asks for.
const mostSubjects = 1000

// othersIn counts the messages of other subjects in a stream that replaces messages. It returns nil if one of those is full too,
// since only then does their number tell how many have come.
func (c *connection) othersIn(ctx context.Context, about *jetstream.StreamInfo, topic string) *int64 {
	config := about.Config
	if !replaces(config) || isOnly(config, topic) || config.Retention != jetstream.LimitsPolicy || about.State.NumSubjects > mostSubjects || strings.ContainsAny(topic, "*>") {
		return nil
	}
	stream, err := c.js.Stream(ctx, config.Name) // Info changes what its receiver has cached
	if err != nil {
		return nil
	}
	now, err := stream.Info(ctx, jetstream.WithSubjectFilter(">"))
	if err != nil || now.State.LastSeq != about.State.LastSeq {
		return nil
	}
	for subject, count := range now.State.Subjects {
		if subject != topic && number(count) >= config.MaxMsgsPerSubject {
			return nil
		}
	}
	return new(number(now.State.Msgs - now.State.Subjects[topic]))
}

// isRemade reports whether a stream is another than that of a mark. One that was restored or moved may have a new time of creation too,
// but its sequence goes on, and it has older messages or none.
func isRemade(last horizon.Mark, stream *jetstream.StreamInfo) bool {
	created, err := time.Parse(time.RFC3339Nano, last.Topic)
	if err != nil || created.Equal(stream.Created) {
		return false
	}
	state := stream.State
	return number(state.LastSeq)+1 < last.Next[0] || state.FirstSeq <= 1 && (state.Msgs == 0 || !state.FirstTime.Before(stream.Created))
}

func number(unsigned uint64) int64 { return int64(min(unsigned, math.MaxInt64)) }

// isOnly reports whether each message of a stream is one of the topic.
func isOnly(config jetstream.StreamConfig, topic string) bool {
	return slices.Equal(config.Subjects, []string{topic}) && config.Mirror == nil && len(config.Sources) == 0
}

// gapBetween finds the messages that were deleted unread between two looks. floor is the sequence after the durable's ack floor.
//
// The server moves that floor past deleted messages (checkAckFloor and purge in its consumer.go). So only the number of acks shows how
// much of the way the durable has read. That number includes deleted messages that were delivered and not acked, so it proves nothing after
// a kill, or for a message that kept failing.
func gapBetween(last horizon.Mark, now horizon.Standing, stream *jetstream.StreamInfo, floor int64, only bool) (gap horizon.Gap) {
	from, first := last.Next[0], number(stream.State.FirstSeq)
	hasAcked := !now.Mark.At.IsZero() && !now.Mark.At.Equal(last.At)
	acks := now.Mark.Acks - last.Acks // it is negative after a reset
	switch {
	case now.Unread == nil, last.Paused, !hasAcked && !now.Mark.At.IsZero():
		acks = 0
	case !hasAcked && !last.Starting && floor > from: // a reset forgets the acks
		acks = -1
	}
	switch keeps := stream.Config.Retention == jetstream.LimitsPolicy; {
	case last.Topic == "":
		return gap
	case first <= from:
	case !only && keeps && (acks < 0 || last.Unclean && acks != 0):
		gap.Unsure = first - from
	case last.Unclean && acks != 0 && keeps:
		gap.Count = first - from
	case acks < 0 && keeps:
		gap.Count, gap.Doubtful = first-from, true
	case only && (keeps || acks == 0 && !hasAcked):
		gap.Count = min(first-from, max(floor, first)-from-acks)
	case acks == 0 && !hasAcked && last.Unread > 0 && first > cmp.Or(last.Own, last.Last):
		gap.Count = first - from
	case acks == 0 && !hasAcked: // the deleted ones may be of other subjects. Without a limit they are, since an ack has deleted them
		if hasLimit(stream.Config) || now.Unread == nil && stream.Config.Retention == jetstream.InterestPolicy {
			gap.Unsure = first - from
		}
	case keeps:
		gap.Count = min(first-from, last.Unread-acks)
	}
	if last.Stuck && only && first > from && stream.Config.Retention == jetstream.LimitsPolicy {
		gap.Count = max(gap.Count, min(last.Unread, first-from))
	}
	if gap.Count > 0 {
		gap.Where = fmt.Sprintf("among the sequences %d to %d", from, first-1)
		return gap
	}
	if now.Unread == nil || hasAcked || now.Mark.Acks != last.Acks || floor > from && (only || acks != 0) {
		return horizon.Gap{Unsure: gap.Unsure}
	}
	expected := last.Unread // less is left after a purge of its subject, or a deletion from the middle
	if only && stream.Config.Retention == jetstream.LimitsPolicy {
		expected += now.Mark.Last - last.Last
	} else if last.Others != nil && now.Mark.Others != nil && *now.Unread >= stream.Config.MaxMsgsPerSubject {
		expected += now.Mark.Last - last.Last - max(*now.Mark.Others-*last.Others, 0)
	} else if stream.Config.Retention == jetstream.LimitsPolicy && last.Own > 0 && now.Mark.Own > last.Own { // later ones have taken its place
		expected = max(expected, *now.Unread+1)
	}
	// The stream and the durable are read at two moments, so a message that arrives between them may seem to be missing.
	missing := number(stream.State.LastSeq) + 1 - min(first, from) - number(stream.State.Msgs)
	return horizon.Gap{Count: max(min(expected-*now.Unread, missing), 0), Unsure: gap.Unsure}
}

// filledFrom returns the share of the stream's limits that its messages from a sequence on take.
func filledFrom(next int64, stream *jetstream.StreamInfo) (filled float64) {
	config, state := stream.Config, stream.State
	if config.Discard != jetstream.DiscardOld || state.Msgs == 0 {
		return 0
	}
	ahead := float64(min(number(state.LastSeq)+1-next, number(state.Msgs)))
	if config.MaxMsgs > 0 {
		filled = ahead / float64(config.MaxMsgs)
	}
	if config.MaxBytes > 0 {
		filled = max(filled, ahead*float64(state.Bytes)/float64(state.Msgs)/float64(config.MaxBytes))
	}
	return filled
}

// peekTimeout ends a request that is forbidden, and so gets no answer.
const peekTimeout = 2 * time.Second

// firstFrom returns the time and the sequence of the topic's first message from a sequence on, or zeros. After a refusal it does not ask again.
func (c *connection) firstFrom(ctx context.Context, stream jetstream.Stream, topic string, sequence uint64) (time.Time, int64) {
	about := stream.CachedInfo()
	if sequence <= about.State.FirstSeq && about.State.Msgs > 0 && isOnly(about.Config, topic) {
		return about.State.FirstTime, number(about.State.FirstSeq)
	}
	if _, refused := c.noPeeking.Load(about.Config.Name); refused {
		return time.Time{}, 0
	}
	ctx, cancel := context.WithTimeout(ctx, peekTimeout)
	defer cancel()
	first, err := stream.GetMsg(ctx, sequence, jetstream.WithGetMsgSubject(topic))
	if err == nil {
		return first.Time, number(first.Sequence)
	}
	if ctx.Err() != nil && errors.Is(c.js.Conn().LastError(), natsgo.ErrPermissionViolation) {
		c.noPeeking.Store(about.Config.Name, true)
	}
	return time.Time{}, 0
}
