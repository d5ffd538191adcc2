package console

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strings"
	"time"
	"unicode"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// command returns a shell command, or a comment if it has control characters, which are unsafe to paste even quoted.
func (c *Console) command(arguments ...string) string {
	line := triage.CommandOn(c.roles, arguments...)
	if strings.ContainsFunc(line, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return "# not shown: a name has characters that are not safe to paste"
	}
	return line
}

// order returns the command for a change. It is refused until its reason is filled in.
func (c *Console) order(action repair.Action) string {
	return c.command(action.Arguments()...) + " --why ''"
}

func idOf(id [16]byte) string { return dedup.ClaimID(id).String() }

// short is the beginning of an id, which the eye looks for, and its end, since the beginning may be a time.
func short(id [16]byte) string {
	return hex.EncodeToString(id[:4]) + "…" + hex.EncodeToString(id[14:])
}

func digest(parts ...string) string {
	sum := sha256.Sum256([]byte(dedup.JoinParts(parts...)))
	return hex.EncodeToString(sum[:16])
}

func when(at time.Time) string {
	layout := "2\u00a0Jan\u00a015:04:05"
	if time.Since(at).Abs() > 180*24*time.Hour {
		layout = "2\u00a0Jan\u00a02006"
	}
	return at.UTC().Format(layout)
}

// ago formats a time before now.
func ago(now, at time.Time) string { return triage.Age(max(now.Sub(at), time.Second)) + " ago" }

// number formats an integer with thousands separators.
func number(count any) string {
	text := fmt.Sprint(count)
	for at := len(text) - 3; at > 0; at -= 3 {
		text = text[:at] + "," + text[at:]
	}
	return text
}

// capped formats a count that stops at [store.MaxCount].
func capped(count int64) string {
	if count >= store.MaxCount {
		return number(store.MaxCount) + "+"
	}
	return number(count)
}

// plural is a count with its noun. A count that is a string is taken as it is.
func plural(count any, noun string) string {
	text, is := count.(string)
	if !is {
		text = number(count)
	}
	if text == "1" {
		return "1 " + noun
	}
	return text + " " + noun + "s"
}

// headline returns a title such as "3 dead letters" or "No dead letters".
func headline(count int64, noun string) string {
	if count == 0 {
		return "No " + noun + "s"
	}
	return plural(capped(count), noun)
}

// count is a labelled number with an icon.
type count struct {
	N          int
	What, Sign string
}

// tally counts one more.
func tally(counts []count, what, sign string) []count {
	for i := range counts {
		if counts[i].What == what {
			counts[i].N++
			return counts
		}
	}
	return append(counts, count{1, what, sign})
}

// signs are the SVG paths of 20×20 icons. They differ in shape, and always have a text label.
var signs = map[string]string{
	"go":   "M5 3l12 7-12 7z",
	"done": "M3.5 10.5L8 15l8.5-10",
	"stay": "M10 2.5a7.5 7.5 0 100 15 7.5 7.5 0 000-15zM4.8 15.2L15.2 4.8",
	"ask":  "M10 1.5l8.5 8.5-8.5 8.5L1.5 10zM8 8.3a2 2 0 113 1.7c-.7.4-1 .8-1 1.5M10 13.7v.2",
	"wait": "M10 2.5a7.5 7.5 0 100 15 7.5 7.5 0 000-15zM10 6v4.3l3 1.7",
	"back": "M16.5 10a6.5 6.5 0 11-2-4.7M15 1.5v4h-4",
	"warn": "M10 2.5L18 17H2zM10 8v4M10 14.3v.2",
}

func signOf(prospect store.Prospect) string {
	switch prospect {
	case store.Runs, store.RunsWithSameKeys:
		return "go"
	case store.WindowOver, store.NoKey:
		return "back"
	case store.AlreadyDone:
		return "done"
	case store.PartlyDone, store.TooOld:
		return "warn"
	case store.InProgress:
		return "wait"
	case store.OutcomeUnknown:
		return "ask"
	}
	return "stay"
}
