package repair

import (
	"cmp"
	"context"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/store"
)

type entryView struct {
	At       cli.Instant   `json:"at"`
	About    store.Subject `json:"about"`
	Consumer string        `json:"consumer,omitempty"`
	Claim    string        `json:"claim,omitempty"`
	Letter   string        `json:"letter,omitempty"`
	Number   int64         `json:"number,omitempty"`
	Detail   string        `json:"detail,omitempty"`
	Verb     string        `json:"verb"`
	Who      string        `json:"who"`
	Why      string        `json:"why"`
}

// idOrNone is empty for the zero ID.
func idOrNone(id [16]byte) string {
	if id == [16]byte{} {
		return ""
	}
	return letterID(id)
}

func viewOfEntry(one store.TrailEntry) entryView {
	return entryView{cli.Instant(one.At), one.About, one.Consumer, idOrNone(one.ClaimID), idOrNone(one.Letter), one.Number, one.Detail, one.Verb, one.Who, one.Why}
}

// id returns the identifier that other commands accept for the entry's subject.
func (v entryView) id() string {
	if v.Number != 0 {
		return strconv.FormatInt(v.Number, 10)
	}
	return cmp.Or(v.Claim, v.Letter)
}

// TrailCommand returns `oncebox trail`.
func TrailCommand() *cobra.Command {
	var which store.TrailQuery
	var about, claim, before string
	var limit int
	command := &cobra.Command{
		Use: "trail", Short: "List who changed what and why, the newest first", Args: cli.NoArguments,
		Long: "List who changed what and why, the newest first: dead letters, claims, records, sagas and the outbox.\n" +
			"Decisions about a saga are deleted with its instance.",
	}
	flags := command.Flags()
	flags.StringVar(&about, "about", "", "only entries of this kind: letter, claim, record, saga, outbox or erasure")
	flags.StringVar(&claim, "claim", "", "only entries of this claim, or instance of a saga")
	flags.StringVar(&which.Consumer, "consumer", "", "only entries of this consumer or saga")
	flags.StringVar(&which.Who, "who", "", "only entries of this operator")
	flags.StringVar(&before, "before", "", "only entries before this time, as in 2026-01-02T15:04:05Z, or 3d for three days ago")
	flags.IntVar(&limit, "limit", 50, "maximum number of entries to list")
	return cli.Reads(command, func(ctx context.Context, s *cli.Session, st store.Auditing, _ []string) (err error) {
		which := which // each database has its own pages
		if limit < 1 {
			return cli.WrongUse("--limit is less than 1")
		}
		if which.About, err = cli.OneOf("about", about, store.Subjects()); err != nil {
			return err
		}
		if which.Before, err = cli.PastFlag("before", before); err != nil {
			return err
		}
		if claim != "" {
			if which.ClaimID, err = cli.ClaimNamed(claim); err != nil {
				return err
			}
		}
		views, rows := []entryView{}, cli.Table{{"AT", "ABOUT", "WHOSE", "ID", "VERB", "WHO", "WHY"}}
		for {
			page := min(limit-len(views), 999) + 1
			entries, err := st.Trail(ctx, which, page)
			if err != nil {
				return err
			}
			for _, one := range entries {
				if len(views) == limit {
					s.Note("there are more; see --limit and --before")
					return s.Print(views, rows)
				}
				view := viewOfEntry(one)
				views, rows = append(views, view), append(rows, []any{view.At, view.About, cmp.Or(view.Consumer, view.Detail), view.id(), view.Verb, view.Who, view.Why})
				which.Before, which.BeforeID = one.At, one.ID
			}
			if len(entries) < page {
				return s.Print(views, rows)
			}
		}
	})
}
