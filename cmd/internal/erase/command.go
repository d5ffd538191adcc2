package erase

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/store"
)

const help = `Erase one person's data from all tables, and list what remains.

Pass each identifier of the person, such as a customer number, an address or a phone number. To keep them out
of the process list and the shell's history, pass none, and give them on standard input, one on each line.
You can give up to 100 identifiers, of at least four characters each. Standard input may be UTF-8 or UTF-16.
A line that looks like a comment, a title or several identifiers is refused, unless it is in double quotes.

An identifier is found in upper and lower case, and inside these encodings, even if they are nested: JSON, URL and
HTML escapes, Base64, hex, quoted-printable, gzip, zlib, UTF-16, Latin-1, protobuf, MessagePack, CBOR and Avro.
Content that unpacks to more than 32 MiB is listed as unsearched. Encrypted content needs the keyset in the environment.

A near match is only listed. That is a number of up to seven digits, or a part of a longer identifier, address or
double name. For customer-4711, customer-47112 is near, but inv_customer-4711 and customer-4711-2 are erased.

Answers, keys, error texts, the data of ended sagas and the reasons in the trail are erased. All published
messages are deleted, those of other people too. What keeps a duplicate from taking effect stays. So does unfinished
work: the exit status is then 3, and each line says what to do.

A dropped message does not run when it is redelivered, for as long as claims are kept. If the intent of an erased
record runs again, its key is stored again. Starting an erased saga again returns the ended saga with empty data.

It needs the grants for an eraser; --dry-run works with those of a reader.`

// Command returns `oncebox erase`.
func Command() *cobra.Command {
	var chosen options
	command := &cobra.Command{
		Use: "erase [identifier...]", Short: "Erase one person's data, and list what remains", Long: help, Args: cobra.ArbitraryArgs,
		Example: "  oncebox erase customer-4711 c4711@example.com --dry-run\n  oncebox erase --why 'request 2291' < identifiers.txt",
	}
	flags := command.Flags()
	flags.BoolVar(&chosen.drop, "drop", false, "also drop the person's dead, deferred, parked and delayed messages; they are never delivered")
	flags.StringSliceVar(&chosen.include, "include", nil, "IDs of near or unsearched matches that are the person's, separated by commas")
	flags.DurationVar(&chosen.wait, "wait", 10*time.Second, "how long to wait for relays, so that the person's published messages can go")
	return cli.Changes(command, func(ctx context.Context, s *cli.Session, st store.Erasing, o cli.Order, args []string) error {
		person, err := personOf(args, command.InOrStdin())
		if err != nil {
			return cli.WrongUse("%w", err)
		}
		if checking, can := st.(store.Checking); can && !o.Dry {
			if err := checking.Check(ctx, store.UseEraser); err != nil {
				return err
			}
		}
		o.Who, o.Why = person.without(o.Who), person.without(o.Why)
		return (&erasure{Order: o, options: chosen, store: st, person: person, note: s.Note}).report(ctx, s)
	})
}

// without returns an operator's words as the trail may keep them.
func (p *Person) without(words string) string {
	if words = p.Redact(words, " "); len(words) > 255 { // the replacement is longer than some identifiers
		return Redacted
	}
	return words
}

// noteTimeout bounds the entry of an erasure that was interrupted.
const noteTimeout = 10 * time.Second

// report runs the erasure, records it even if it has failed, and prints its findings.
func (e *erasure) report(ctx context.Context, s *cli.Session) error {
	failed := e.run(ctx)
	summary := fmt.Sprintf("%d erased, %d remaining, %d unsearched, %d near", e.counts[erased], e.counts[remains], e.counts[unsearched], e.counts[near])
	if failed != nil {
		summary += ", interrupted"
	}
	if !e.Dry {
		noting, cancel := context.WithTimeout(context.WithoutCancel(ctx), noteTimeout)
		defer cancel()
		failed = errors.Join(failed, e.store.NoteErasure(noting, e.Who, e.Why, summary))
	}
	if err := errors.Join(failed, e.print(s, summary)); err != nil {
		return err
	}
	for i, id := range e.include {
		if !e.included[id] {
			s.Note("ID %d of --include names nothing", i+1)
		}
	}
	if left := e.counts[remains] + e.counts[unsearched]; left > 0 {
		return cli.Found("%s; see the list, then run this again", cli.Agreeing(left, "piece remains", "pieces remain"))
	}
	return nil
}

// view is the result of an erasure.
type view struct {
	DryRun     bool          `json:"dry_run"`
	Erased     int64         `json:"erased"`
	Remaining  int64         `json:"remaining"`
	Unsearched int64         `json:"unsearched"`
	Near       int64         `json:"near"`
	Published  int64         `json:"published_deleted"`
	Findings   []findingView `json:"findings"`
}

type findingView struct {
	Result result     `json:"result"`
	Kind   string     `json:"kind"`
	ID     string     `json:"id"`
	Fields []string   `json:"fields"`
	Stays  store.Stay `json:"stays,omitempty"`
	Why    string     `json:"why,omitempty"`
}

func (e *erasure) print(s *cli.Session, summary string) error {
	whole := view{e.Dry, e.counts[erased], e.counts[remains], e.counts[unsearched], e.counts[near], e.emptied, []findingView{}}
	rows := cli.Table{{"RESULT", "WHAT", "ID", "IN", "WHY"}}
	for _, shown := range []result{erased, near, unsearched, remains} {
		for _, one := range e.listed {
			if one.result != shown {
				continue
			}
			found := findingView{one.result, one.kind, one.id, append([]string{}, one.fields...), one.stays, why(one)}
			if e.restored && (one.stays == store.StaysPublished || one.stays == store.StaysUnpublished) {
				found.Why = "the outbox was restored: run `oncebox outbox reset`, and wait for a relay"
			}
			whole.Findings = append(whole.Findings, found)
			if rows = append(rows, []any{found.Result, found.Kind, found.ID, cli.OrDash(strings.Join(found.Fields, ",")), found.Why}); e.Dry && shown == erased {
				rows[len(rows)-1][0] = "would erase"
			}
		}
		if e.counts[shown] > mostListed {
			s.Note("%s: only the first %d of %d are listed", shown, mostListed, e.counts[shown])
		}
	}
	if e.Dry {
		return s.Print(whole, rows, "a run would delete all published messages, and end with "+summary)
	}
	return s.Print(whole, rows, summary+"; "+cli.Counted(e.emptied, "published message")+" deleted, including those of other people")
}

var reasons = map[store.Stay]string{
	"":                     "it has changed meanwhile",
	store.StaysUndelivered: "it is the only copy: let it be delivered, or add --drop",
	store.StaysUnpublished: "it is not published yet: wait for a relay",
	store.StaysPublished:   "it shares a table with messages that are unpublished or in use: wait for a relay, or for a backup to end",
	store.StaysRunning:     "its intent or saga has not ended: let it finish, or see `oncebox stuck`",
	store.StaysUnresolved:  "its outcome is unknown: let its retry finish, or resolve it; see `oncebox records list`",
	store.StaysRedrivable:  "a redrive needs it: redrive or drop its dead letter",
	store.StaysNeeded:      "services or reconcilers work with this field",
	store.StaysForeign:     "the table is a broker's: delete the row once every group has read it",
	store.StaysSampled:     "pg_stats has a sample: run `oncebox migrate up`, or see docs/security.md",
}

func why(one finding) string {
	switch {
	case one.result == near:
		return "part of a longer identifier, or a short number: if it is the person's, add its ID to --include"
	case one.result == unsearched && one.cause != nil:
		return one.cause.Error()
	case one.result == unsearched:
		return "compressed in another format than gzip or zlib, or too large or deep: if it is the person's, add its ID to --include"
	case one.result == remains:
		return reasons[one.stays]
	}
	return ""
}
