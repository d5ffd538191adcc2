package erase

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/repair/erasure"
	"github.com/oncebox/oncebox/store"
)

const help = `Erase one person's data from all tables, and list what remains.

Pass each identifier of the person, such as a customer number, an address or a phone number. To keep them out
of the process list and the shell's history, pass none, and give them on standard input, one on each line.
You can give up to 100 identifiers, of at least four characters each. Standard input may be UTF-8 or UTF-16.
A column's title, or an identifier with a comment after it, is refused unless the line is in double quotes.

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
	var action erasure.Action
	command := &cobra.Command{
		Use: "erase [identifier...]", Short: "Erase one person's data, and list what remains", Long: help, Args: cobra.ArbitraryArgs,
		Example: "  oncebox erase customer-4711 c4711@example.com --dry-run\n  oncebox erase --why 'request 2291' < identifiers.txt",
	}
	flags := command.Flags()
	flags.BoolVar(&action.Drop, "drop", false, "also drop the person's dead, deferred, parked and delayed messages; they are never delivered")
	flags.StringSliceVar(&action.Include, "include", nil, "IDs of near or unsearched matches that are the person's, separated by commas")
	flags.DurationVar(&action.Wait, "wait", repair.DefaultEraseWait, "how long to wait for relays, so that the person's published messages can go")
	return cli.Changes(command, func(ctx context.Context, s *cli.Session, _ store.Erasing, o cli.Order, args []string) error {
		person, err := personOf(args, command.InOrStdin())
		if err != nil {
			return cli.WrongUse("%w", err)
		}
		action.Who, action.Why, action.Person = o.Who, o.Why, person
		action.Wait = cmp.Or(action.Wait, -1) // zero would be the default
		result, err := cli.Perform(ctx, s, action, o.Dry)
		if result == nil {
			return err
		}
		if err := errors.Join(err, printResult(s, result, o.Dry)); err != nil {
			return err
		}
		for i, id := range action.Include {
			if !result.Included[id] {
				s.Note("ID %d of --include names nothing", i+1)
			}
		}
		if left := result.Counts[erasure.Remains] + result.Counts[erasure.NotSearched]; left > 0 {
			return cli.Found("%s; see the list, then run this again", cli.Agreeing(left, "piece remains", "pieces remain"))
		}
		return nil
	})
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
	Result erasure.Outcome `json:"result"`
	Kind   string          `json:"kind"`
	ID     string          `json:"id"`
	Fields []string        `json:"fields"`
	Stays  store.Stay      `json:"stays,omitempty"`
	Why    string          `json:"why,omitempty"`
}

func printResult(s *cli.Session, e *erasure.Result, dry bool) error {
	if e.Restored != nil {
		s.Note("published messages stay until %s: %v", repair.Mention(repair.ResetOutbox{}), e.Restored)
	}
	whole := view{dry, e.Counts[erasure.Erased], e.Counts[erasure.Remains], e.Counts[erasure.NotSearched], e.Counts[erasure.NearMatch], e.Published, []findingView{}}
	rows := cli.Table{{"RESULT", "WHAT", "ID", "IN", "WHY"}}
	for _, shown := range []erasure.Outcome{erasure.Erased, erasure.NearMatch, erasure.NotSearched, erasure.Remains} {
		for _, one := range e.Findings {
			if one.Outcome != shown {
				continue
			}
			found := findingView{one.Outcome, one.Kind, one.ID, append([]string{}, one.Fields...), one.Stays, why(one)}
			if e.Restored != nil && (one.Stays == store.StaysPublished || one.Stays == store.StaysUnpublished) {
				found.Why = "the outbox was restored: run " + repair.Mention(repair.ResetOutbox{}) + ", and wait for a relay"
			}
			whole.Findings = append(whole.Findings, found)
			rows = append(rows, []any{found.Result, found.Kind, found.ID, cli.OrDash(strings.Join(found.Fields, ",")), found.Why})
			if dry && shown == erasure.Erased {
				rows[len(rows)-1][0] = "would erase"
			}
		}
		if e.Counts[shown] > erasure.MaxListed {
			s.Note("%s: only the first %d of %d are listed", shown, erasure.MaxListed, e.Counts[shown])
		}
	}
	if dry {
		return s.Print(whole, rows, "a run would delete all published messages, and end with "+e.Summary)
	}
	return s.Print(whole, rows, e.Summary+"; "+cli.Counted(e.Published, "published message")+" deleted, including those of other people")
}

var reasons = map[store.Stay]string{
	"":                     "it has changed meanwhile",
	store.StaysUndelivered: "it is the only copy: let it be delivered, or add --drop",
	store.StaysUnpublished: "it is not published yet: wait for a relay",
	store.StaysPublished:   "it shares a table with messages that are unpublished or in use: wait for a relay, or for a backup to end",
	store.StaysRunning:     "its intent or saga has not ended: let it finish, or see `oncebox stuck`",
	store.StaysUnresolved:  "its outcome is unknown: let its retry finish, or resolve it; see " + repair.Mention(repair.ListRecords{}),
	store.StaysRedrivable:  "a redrive needs it: redrive or drop its dead letter",
	store.StaysNeeded:      "services or reconcilers work with this field",
	store.StaysForeign:     "the table is a broker's: delete the row once every group has read it",
	store.StaysSampled:     "pg_stats has a sample: run `oncebox migrate up`, or see docs/security.md",
}

func why(one erasure.Finding) string {
	switch {
	case one.Outcome == erasure.NearMatch:
		return "part of a longer identifier, or a short number: if it is the person's, add its ID to --include"
	case one.Outcome == erasure.NotSearched && one.Cause != nil:
		return one.Cause.Error()
	case one.Outcome == erasure.NotSearched:
		return "compressed in another format than gzip or zlib, or too large or deep: if it is the person's, add its ID to --include"
	case one.Outcome == erasure.Remains:
		return reasons[one.Stays]
	}
	return ""
}
