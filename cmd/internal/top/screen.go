package top

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/cmd/internal/cli"
)

// screen is where frames are drawn: one over the other on a terminal, else one after the other.
type screen struct {
	cli.Page
	terminal bool
	// keeps, if set, receives each frame, which is then not drawn.
	keeps func(View)
}

// Escape codes of terminals. Lines are wrapped and not cut: the command is at their end.
const (
	openScreen  = "\x1b[?1049h\x1b[?25l"
	closeScreen = "\x1b[?25h\x1b[?1049l"
	newFrame    = "\x1b[H\x1b[J"
	marked      = "\x1b[1;31m"
	plain       = "\x1b[0m"
)

// open takes the whole screen until the function that it returns is called.
func (s screen) open() (done func()) {
	if !s.terminal || s.JSON {
		return func() {}
	}
	_, _ = io.WriteString(s.Out, openScreen)
	return func() { _, _ = io.WriteString(s.Out, closeScreen) }
}

func (s screen) draw(view View) error {
	if s.keeps != nil {
		s.keeps(view)
		return nil
	}
	if s.JSON {
		return s.Print(view)
	}
	return s.show(view.text())
}

// show draws a frame's text.
func (s screen) show(text string) error {
	if s.terminal {
		lines := strings.Split(strings.TrimSuffix(text, "\n"), "\n")
		for i, line := range lines {
			if strings.HasPrefix(line, attention) && os.Getenv("NO_COLOR") == "" {
				lines[i] = marked + line + plain
			}
		}
		text = newFrame + strings.Join(lines, "\n") + "\n"
	} else {
		text += "\n"
	}
	_, err := io.WriteString(s.Out, text)
	return err
}

// attention begins a line that is marked.
const attention = "!"

// mostConsumers is what a screen has room for.
const mostConsumers = 30

// text is the frame for people.
func (v View) text() string {
	var out strings.Builder
	if v.Error != "" {
		fmt.Fprintf(&out, "%s the last refresh failed: %s\n", attention, cli.Printable(v.Error))
	}
	fmt.Fprint(&out, v.At)
	if len(v.Sweeps) > 0 { // a store whose items expire has none of these figures
		fmt.Fprintf(&out, "  claims %v/s  messages %v/s  connections %d of %d  oldest transaction %v",
			v.Claims, v.Messages, v.Connections, v.MaxConnections, v.OldestTransaction)
	}
	out.WriteString("\n\n")

	consumers := slices.DeleteFunc(slices.Clone(v.Consumers), func(one topConsumerView) bool {
		return slices.ContainsFunc(v.Jobs, func(job topJobView) bool { return job.Name == one.Name })
	})
	slices.SortStableFunc(consumers, func(a, b topConsumerView) int { return cmp.Compare(b.waiting(), a.waiting()) })
	rows := cli.Table{{"", "CONSUMER", "CLAIMS/S", "BEHIND", "SEEN", "RUNNING", "STUCK", "UNKNOWN", "LETTERS"}}
	sagas := slices.ContainsFunc(consumers, func(one topConsumerView) bool { return one.Sagas+one.Parked > 0 })
	if sagas { // without them it fits into 80 columns
		rows[0] = append(rows[0], "SAGAS", "PARKED")
	}
	for _, one := range consumers[:min(len(consumers), mostConsumers)] {
		mark, name := "", one.Name
		if !one.Observes && slices.ContainsFunc(v.Needs, func(need needView) bool { return need.whose == one.Name }) || one.waiting() > 0 {
			mark = attention
		}
		if one.Observes {
			name += " (observes)"
		}
		if one.Paused {
			name += " (paused)"
		}
		row := []any{mark, name, one.Claims, one.Behind, one.SeenAgo, one.Processing, one.Stuck, one.Unresolved, one.Letters}
		if one.unwatched {
			row[3] = cli.Unknown
		}
		if sagas {
			row = append(row, one.Sagas, one.Parked)
		}
		rows = append(rows, row)
	}
	switch {
	case len(v.Consumers) == 0:
		out.WriteString("no consumer has had a message yet\n")
	case len(consumers) > 0:
		out.WriteString(rows.String())
	}
	if more := len(consumers) - mostConsumers; more > 0 {
		fmt.Fprintf(&out, "   and %d more\n", more)
	}
	if len(v.Jobs) > 0 {
		if len(consumers) > 0 {
			out.WriteString("\n")
		}
		out.WriteString(tableOf(v.Jobs).String())
	}
	if len(v.Deferrals) > 0 {
		out.WriteString("\n" + tableOfDeferrals(v.Deferrals).String())
	}
	if out.WriteString("\n"); !v.lacksOutbox {
		fmt.Fprintf(&out, "outbox  oldest %v  parked %d  dead %d  delayed %d  relays %d  size %v\n",
			v.Outbox.Oldest, v.Outbox.Parked, v.Outbox.Dead, v.Outbox.Delayed, v.Outbox.Relays, v.Outbox.Bytes)
	}
	if len(v.Sweeps) > 0 {
		out.WriteString("swept ")
	} else {
		out.WriteString("what is old expires by itself")
	}
	for _, one := range v.Sweeps {
		ago := "never"
		if one.Ago != 0 {
			ago = one.Ago.String() + " ago"
		}
		fmt.Fprintf(&out, "  %s %s", one.Part, ago)
	}
	out.WriteString("\n\n")
	for _, one := range v.Needs {
		fmt.Fprintf(&out, "%s %s: %s\n", attention, cli.Printable(one.What), cli.Printable(one.Next))
	}
	if len(v.Needs) == 0 {
		out.WriteString("nothing needs attention\n")
	}
	return out.String()
}
