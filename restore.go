package oncebox

import (
	"context"
	"fmt"
	"time"

	"github.com/oncebox/oncebox/internal/restore"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/internal/text/mistake"
)

// noticeRestore says if the database seems to have gone back although no restore was begun. It must come before this process gives a sign
// of life. The service starts in any case, since a database that was moved looks the same.
func (r *run) noticeRestore(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	if !r.onDemand { // nothing could check a server between the calls of a function
		if err := r.contracts.MeetServer(ctx); err != nil {
			return mistake.Within("database", err)
		}
	}
	r.lookForSigns(ctx)
	return nil
}

func (r *run) lookForSigns(ctx context.Context) {
	now, err := r.db.store.Now(ctx)
	var state servicestate.Restore
	if err == nil {
		state, err = servicestate.NoticeRestore(ctx, r.db.roles, now, func(since time.Time) string { return r.readAhead(ctx, since) })
	}
	if state.Sign != "" && err == nil {
		err = servicestate.SuspectBackup(ctx, r.db.roles)
	}
	if state.Sign != "" {
		r.contracts.TellSign(ctx, state.Sign)
	} else if err != nil {
		r.config.Logger.DebugContext(ctx, "service can't look for signs of a restore", "error", err)
	}
}

// positionsWithin bounds the delay of a start by a broker that does not answer.
const positionsWithin = 3 * time.Second

// readAhead names a consumer that has acked a message after its last process has ended, as the database knows it.
func (r *run) readAhead(ctx context.Context, restored time.Time) (sign string) {
	positions := r.can.Positioned
	if positions == nil {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, positionsWithin)
	defer cancel()
	ranUntil, _ := r.contracts.RanUntil(ctx) // the start reports an outage
	for _, one := range r.wired {
		if one.settings.sameGroup { // the services of other databases move its position too
			continue
		}
		if until, known := ranUntil[one.name]; known && positions.HasReadSince(ctx, one.settings.Group, one.topic, restore.Later(until, restored)) {
			return fmt.Sprintf("consumer %q has acked messages after its last sign of life here", one.name)
		}
	}
	return ""
}

// replaysAnswers is handle.Links.Replays.
func (c *core) replaysAnswers(ctx context.Context) bool {
	r := c.running.Load()
	if r == nil || c.answerTopic() == "" {
		return false
	}
	is := r.can.Positioned != nil
	if is {
		ctx, cancel := context.WithTimeout(ctx, positionsWithin)
		defer cancel()
		_, err := r.can.Positioned.Newest(ctx, c.answerTopic())
		is = err == nil
	}
	return is
}
