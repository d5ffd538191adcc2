package repair

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/repair"
	sagaletter "github.com/oncebox/oncebox/internal/sagas/letter"
	"github.com/oncebox/oncebox/internal/stored/parked"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// DeadCommand returns `oncebox dead`.
func DeadCommand() *cobra.Command {
	dead := &cobra.Command{Use: "dead", Short: "See why messages have failed for good, and redrive or drop these dead letters"}
	dead.AddCommand(causesCommand(), listLettersCommand(), showLetterCommand(), redriveCommand(), bookCommand(), releaseCommand(), dropLettersCommand())
	cli.MessageBytesFlag(dead)
	return dead
}

// letterStore is what it takes to list, show and drop letters.
type letterStore interface {
	store.Repairs
	store.Forecasting
}

type letterView struct {
	Letter    string      `json:"letter"`
	Consumer  string      `json:"consumer"`
	Class     string      `json:"class"`
	Topic     string      `json:"topic"`
	Claim     string      `json:"claim,omitempty"`
	MessageID string      `json:"message_id"`
	Attempts  int         `json:"attempts"`
	Seen      int         `json:"seen"`
	FirstAt   cli.Instant `json:"first_at"`
	LastAt    cli.Instant `json:"last_at"`
	Reason    string      `json:"reason,omitempty"`
	// Cause is what --cause takes, and Forecast what a redrive would do.
	Cause    string         `json:"cause"`
	Forecast store.Prospect `json:"forecast"`
	// Direct means that a redrive would publish nothing. Behind counts the messages that wait while it holds its key.
	Direct bool  `json:"direct"`
	Holds  bool  `json:"holds_key"`
	Behind int64 `json:"behind"`
	// Step and Instance are those of the saga to which it belongs.
	Step     string `json:"step,omitempty"`
	Instance string `json:"instance,omitempty"`
	// Type is that of its message, if a contract knows it. Pattern is its error, masked. Flaw is why it could not be read.
	Type    string      `json:"type,omitempty"`
	Pattern string      `json:"pattern"`
	Flaw    triage.Flaw `json:"flaw,omitempty"`
}

func viewOfLetter(one store.Forecast, contracts triage.Contracts) letterView {
	letter := one.Letter
	view := letterView{
		Cause: triage.CauseID(letter), Forecast: one.Prospect, Direct: one.Direct, Holds: one.Holds, Behind: one.Behind,
		Letter: letterID(letter.ID), Consumer: letter.Consumer.Name, Class: string(letter.Class), Topic: letter.Topic,
		MessageID: letter.MessageID, Attempts: letter.Attempts, Seen: letter.Seen, FirstAt: cli.Instant(letter.FirstAt), LastAt: cli.Instant(letter.LastAt),
		Step: triage.StepOf(letter), Instance: triage.InstanceOf(letter),
		Type: contracts.TypeOf(one), Pattern: triage.PatternOf(letter), Flaw: triage.FlawOf(letter),
	}
	if !letter.ClaimID.IsZero() {
		view.Claim = letter.ClaimID.String()
	}
	return view
}

// letterID has the form of a UUID, as in the table.
func letterID(id [16]byte) string { return dedup.ClaimID(id).String() }

// foretold describes what a redrive would do.
func foretold(one store.Forecast) string {
	words := repair.WordsFor(one)
	if !one.Until.IsZero() {
		words.Short += ", until " + cli.Instant(one.Until).String()
	}
	if one.Direct && one.Prospect.Sent() {
		words.Why += " " + triage.DirectWay
	}
	return words.Short + ". " + words.Why
}

// tableOfLetters has the column BEHIND only if a letter holds its key, and SAGA only if one belongs to a saga. TYPE and CAUSE
// are there if a letter has a known type or could not be read, and come last, so that no other column moves.
func tableOfLetters(views []letterView, reasons bool) cli.Table {
	rows := cli.Table{{"LETTER", "CONSUMER", "CLASS", "TOPIC", "ATTEMPTS", "SEEN", "LAST", "FORECAST"}}
	holding := slices.ContainsFunc(views, func(one letterView) bool { return one.Holds })
	if holding {
		rows[0] = append(rows[0], "BEHIND")
	}
	ofSagas := slices.ContainsFunc(views, func(one letterView) bool { return one.Step != "" })
	if ofSagas {
		rows[0] = append(rows[0], "SAGA")
	}
	if reasons {
		rows[0] = append(rows[0], "REASON")
	}
	typed := !reasons && slices.ContainsFunc(views, func(one letterView) bool { return one.Type != "" || one.Flaw != "" })
	if typed {
		rows[0] = append(rows[0], "TYPE", "CAUSE")
	}
	for _, view := range views {
		row := []any{view.Letter, view.Consumer, view.Class, view.Topic, view.Attempts, view.Seen, view.LastAt, view.Forecast}
		if view.Holds {
			row = append(row, view.Behind)
		} else if holding {
			row = append(row, "-")
		}
		if ofSagas {
			row = append(row, view.Step)
		}
		if reasons {
			row = append(row, view.Reason)
		}
		if typed {
			row = append(row, cli.OrDash(view.Type), parked.Plainly(view.Pattern))
		}
		rows = append(rows, row)
	}
	return rows
}

func listLettersCommand() *cobra.Command {
	var which letterFlags
	var limit int
	var reasons bool
	command := &cobra.Command{Use: "list", Short: "List dead letters, the newest first", Args: cli.NoArguments}
	which.add(command)
	command.Flags().IntVar(&limit, "limit", 50, "maximum number of letters to list")
	command.Flags().BoolVar(&reasons, "reasons", false, "show the errors, with their data masked")
	return cli.Reads(command, func(ctx context.Context, s *cli.Session, _ letterStore, _ []string) error {
		if limit < 1 {
			return cli.WrongUse("--limit is less than 1")
		}
		selected, err := which.selection()
		if err != nil {
			return err
		}
		found, err := repair.ListLetters{Selection: selected}.Find(ctx, s.Roles(), min(limit, math.MaxInt-1)+1)
		if err == nil && len(found) == 0 {
			err = s.Knows(ctx, selected.Consumer)
		}
		if err != nil {
			return err
		}
		contracts, err := triage.ContractsOf(ctx, s.Roles())
		if err != nil {
			return err
		}
		views := []letterView{}
		for _, one := range found[:min(len(found), limit)] {
			view := viewOfLetter(one, contracts)
			if reasons {
				view.Reason = maskedReason(one.Letter)
			}
			views = append(views, view)
		}
		if len(found) > limit {
			s.Note("there are more; see --limit")
		}
		return s.Print(views, tableOfLetters(views, reasons))
	})
}

// maskedReason also masks the words of the letter's payload, if that was read and a handler may have quoted it.
func maskedReason(letter store.StoredLetter) string {
	if letter.Class == dedup.ClassInvalidKey {
		return parked.Masked(letter.Reason, true)
	}
	return parked.Masked(letter.Reason, false, string(letter.Payload))
}

// shownReason returns the text of an error: masked, unless the operator has asked for it by a flag that is audited.
func shownReason(s *cli.Session, stored string, revealed bool, sources ...string) string {
	if revealed {
		return parked.Opened(s.Roles().Bounds().Encryption, stored)
	}
	return parked.Masked(stored, false, sources...)
}

// messageView is what a letter holds of its message.
type messageView struct {
	Metadata map[string]string `json:"metadata"`
	// Payload is text, PayloadBase64 anything else.
	Payload       string `json:"payload,omitempty"`
	PayloadBase64 string `json:"payload_base64,omitempty"`
}

func showLetterCommand() *cobra.Command {
	var whole bool
	command := &cobra.Command{
		Use: "show <letter or claim>", Short: "Show a dead letter, and why it was dead-lettered", Args: cobra.ExactArgs(1),
		Long: "Show a dead letter, and why it was dead-lettered. Pass its id, or its claim id as shown in logs.\n\n" +
			"By default, only the message's size, its metadata names and the masked error are shown. --payload shows the whole\n" +
			"message and error, including any personal or secret data.",
	}
	command.Flags().BoolVar(&whole, "payload", false, "show the message itself, and the unmasked error")
	return cli.Reads(command, func(ctx context.Context, s *cli.Session, st letterStore, args []string) error {
		id, err := letterNamed(args[0])
		if err != nil {
			return err
		}
		letter, err := st.FindLetter(ctx, id)
		if errors.Is(err, store.ErrNoLetter) {
			letter, err = letterOf(ctx, s, st, id)
		}
		if err != nil {
			return err
		}
		if letter.Unreadable != nil && whole {
			return fmt.Errorf("message: %w", letter.Unreadable)
		} else if letter.Unreadable != nil {
			s.Note("metadata and payload are left out: %v", letter.Unreadable)
		}
		forecasts, err := st.Forecast(ctx, []store.StoredLetter{letter})
		if err != nil {
			return err
		}
		forecast := forecasts[0]
		undoing, err := triage.UndoingOf(ctx, s.Roles(), letter)
		if err != nil {
			return err
		}
		contracts, err := triage.ContractsOf(ctx, s.Roles())
		if err != nil {
			return err
		}
		next := s.Here(repair.LetterText(repair.ForLetter(s.Roles(), forecast, undoing), letter))
		view := struct {
			letterView
			Metadata []string     `json:"metadata_names"`
			Size     cli.Size     `json:"payload_bytes"`
			Message  *messageView `json:"message,omitempty"`
			// Undoing says how far its saga has turned back.
			Undoing string `json:"undoing,omitempty"`
			// Next says what to do about it, with the command.
			Next string `json:"next"`
		}{viewOfLetter(forecast, contracts), append([]string{}, slices.Sorted(maps.Keys(letter.Metadata))...), cli.Size(len(letter.Payload)), nil, undoing.String(), next}
		if view.Reason, view.Type = maskedReason(letter), contracts.TypeOfWhole(forecast, letter.Payload); whole {
			view.Reason = shownReason(s, letter.Reason, true)
		}
		fields := cli.Table{
			{"FIELD", "VALUE"},
			{"letter", view.Letter}, {"consumer", view.Consumer}, {"class", view.Class}, {"reason", sagaletter.WithoutStep(view.Reason)},
			{"claim", view.Claim}, {"topic", view.Topic}, {"message id", view.MessageID}, {"attempts", view.Attempts},
			{"seen", view.Seen}, {"first", view.FirstAt}, {"last", view.LastAt}, {"metadata", view.Metadata}, {"payload", view.Size},
		}
		if view.Type != "" {
			fields = slices.Insert(fields, 3, []any{"type", view.Type})
		}
		if view.Step != "" {
			fields = append(fields, []any{"saga", view.Step}, []any{"instance", view.Instance})
		}
		if view.Undoing != "" {
			fields = append(fields, []any{"undoing", view.Undoing})
		}
		if view.Holds {
			fields = append(fields, []any{"holds its key", "with " + triage.Messages(view.Behind) + " behind, until it is redriven or dropped"})
		}
		parts := []any{append(fields, []any{"forecast", foretold(forecast)}, []any{"next", view.Next})}
		if whole {
			what := store.Reveal{Consumer: letter.Consumer.Name, ClaimID: letter.ClaimID, Letter: letter.ID, Why: "dead show --payload"}
			if err := noteReveal(ctx, s, what); err != nil {
				return err
			}
			s.Note("this is the whole message, including any personal or secret data")
			view.Message = viewOfMessage(letter)
			metadata := cli.Table{{"METADATA", "VALUE"}}
			for _, name := range view.Metadata {
				metadata = append(metadata, []any{name, letter.Metadata[name]})
			}
			parts = append(parts, metadata, view.Message.Payload+view.Message.PayloadBase64)
		}
		return s.Print(view, parts...)
	})
}

// letterOf returns the latest letter of a claim, and mentions the others.
func letterOf(ctx context.Context, s *cli.Session, st store.Repairs, claim dedup.ClaimID) (letter store.StoredLetter, err error) {
	found, err := st.ListLetters(ctx, store.LetterQuery{ClaimID: claim}, 1000)
	if err != nil {
		return letter, err
	}
	if len(found) == 0 || claim.IsZero() {
		return letter, store.ErrNoLetter
	}
	letter, err = st.FindLetter(ctx, found[0].ID)
	if more := len(found) - 1; more > 0 {
		s.Note("the latest of this claim; for %d more see `%s`", more, s.Here(repair.Line(repair.ListLetters{Selection: triage.Selection{Consumer: letter.Consumer.Name}})))
	}
	return letter, err
}

func viewOfMessage(letter store.StoredLetter) *messageView {
	if utf8.Valid(letter.Payload) {
		return &messageView{Metadata: letter.Metadata, Payload: string(letter.Payload)}
	}
	return &messageView{Metadata: letter.Metadata, PayloadBase64: base64.StdEncoding.EncodeToString(letter.Payload)}
}

// letterNamed parses a letter ID. The error does not echo invalid input.
func letterNamed(text string) ([16]byte, error) {
	id, err := dedup.ParseClaimID(text)
	if err != nil {
		return id, cli.WrongUse("an argument is not the id of a dead letter, which is a UUID; see `oncebox dead list`")
	}
	return id, nil
}
