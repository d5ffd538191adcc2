package console

import (
	"context"
	"slices"

	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// deferred is the page of the messages that wait for a retry: their counts, their causes, and the first of each key.
func (v *visit) deferred(ctx context.Context) error {
	l, err := v.look(ctx)
	if err != nil {
		return err
	}
	var body struct {
		Consumer      string
		Sums          []store.Deferrals
		Lanes         []store.DeferredLane
		Groups        []triage.LaneGroup
		More, Partial bool
		Retries       []string
	}
	body.Consumer = v.form.Get("consumer")
	if _, known := l.consumer(body.Consumer); !known && body.Consumer != "" {
		return errNoConsumer
	}
	body.Sums = slices.DeleteFunc(slices.Clone(l.Deferrals), func(one store.Deferrals) bool { return body.Consumer != "" && one.Consumer != body.Consumer })
	if v.roles.LaneLister != nil {
		if body.Lanes, err = triage.LanesOf(ctx, v.roles, body.Consumer, triage.MostGrouped); err != nil {
			return err
		}
	}
	body.Groups = triage.GroupLanes(body.Lanes)
	body.Groups, body.Partial = body.Groups[:min(len(body.Groups), pageSize)], len(body.Lanes) == triage.MostGrouped || len(body.Groups) > pageSize
	body.Lanes, body.More = body.Lanes[:min(len(body.Lanes), pageSize)], len(body.Lanes) > pageSize
	var count int64
	for _, one := range body.Sums {
		if count += waiting(one); one.Keys > one.Held && len(body.Retries) < maxNamed {
			body.Retries = append(body.Retries, v.order(repair.RetryDeferred{Consumer: one.Consumer}))
		}
	}
	if len(body.Sums) == 0 { // the counts may be older than the list
		count = int64(len(body.Lanes))
	}
	return v.show(ctx, "deferred", page{
		Title: headline(count, "deferred message"), Body: body,
		Commands: []string{v.command(flags("deferred list", "consumer", body.Consumer)...)},
	})
}
