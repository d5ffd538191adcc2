package top

import (
	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/internal/triage"
)

// deferralsView is what a consumer has deferred.
type deferralsView struct {
	Name     string  `json:"consumer"`
	Messages int64   `json:"messages"`
	Keys     int64   `json:"keys"`
	Held     int64   `json:"held_keys"`
	Behind   int64   `json:"behind_held_keys"`
	Oldest   cli.Age `json:"oldest_seconds"`
	Overdue  cli.Age `json:"overdue_seconds"`

	needy bool
}

// deferrals returns the consumers that have deferred messages.
func deferrals(now look) []deferralsView {
	views := []deferralsView{}
	for _, one := range now.Deferrals {
		if one.Messages > 0 {
			needy := len(triage.OfDeferrals(now.Whole.Now, one)) > 0
			views = append(views, deferralsView{one.Consumer, one.Messages, one.Keys, one.Held, one.Behind, cli.Age(one.Oldest), cli.Age(one.Overdue), needy})
		}
	}
	return views
}

func tableOfDeferrals(all []deferralsView) cli.Table {
	rows := cli.Table{{"", "DEFERRED BY", "MESSAGES", "KEYS", "HELD", "BEHIND", "OLDEST", "OVERDUE"}}
	for _, one := range all {
		mark := ""
		if one.needy {
			mark = attention
		}
		rows = append(rows, []any{mark, one.Name, one.Messages, one.Keys, one.Held, one.Behind, one.Oldest, one.Overdue})
	}
	return rows
}
