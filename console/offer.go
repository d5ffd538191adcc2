package console

import (
	"context"
	"encoding/hex"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/oncebox/oncebox/internal/stored/parked"
	"github.com/oncebox/oncebox/store"
)

// offer is a button and a description of its effect. Operators without permission see everything but the form.
type offer struct {
	// Action is the right that it needs, and where its form is sent.
	Action Action
	// Label names the choice, and Then describes its effect. Button is the button's text, if not Label.
	Label, Then, Button string
	// Fields are form values that identify what was shown.
	Fields   map[string]string
	Commands []string
	// Confirm has to be typed, unless it is empty.
	Confirm string
	// Open expands the offer, Grave marks it as irreversible, and TryOne adds a button for only the oldest letter.
	Open, Grave, TryOne bool

	Allowed bool
	From    string
}

// verbWords are the Label and Then of a verb's offer, and the Done of its run.
type verbWords struct{ label, done, then string }

func (v *visit) offer(o offer) offer {
	o.Allowed, o.From = v.may(o.Action), v.here()
	return o
}

// hidden is what a page shows only on request: either the offer to do so, or the texts.
type hidden struct {
	Offer offer
	Texts []secret
}

type secret struct{ Name, Text string }

// maxShownBytes is as much of one text as a browser lays out at once.
const maxShownBytes = 64 << 10

// reveal shows a page with what it hides.
func (v *visit) reveal(ctx context.Context) error {
	switch v.form.Get("page") {
	case "letter":
		return v.letter(ctx)
	case "story":
		return v.story(ctx)
	case "saga":
		return v.saga(ctx)
	}
	return malformed("page")
}

// hide returns texts only for a reveal request, after recording it in the audit trail. what.Why describes them.
func (v *visit) hide(ctx context.Context, page, id, command string, what store.Reveal, texts []secret) (*hidden, error) {
	if v.name != string(Reveal) {
		return &hidden{Offer: v.offer(offer{
			Action: Reveal, Label: "Show " + what.Why, Fields: map[string]string{"page": page, "id": id}, Commands: []string{command},
		})}, nil
	}
	what.Who = v.who
	if err := v.store.NoteReveal(ctx, what); err != nil {
		return nil, err
	}
	for i := range texts {
		texts[i].Text = legible(parked.Opened(v.roles.Bounds().Encryption, texts[i].Text))
	}
	return &hidden{Texts: texts}, nil
}

// legible is a text as it is, or a dump if it is binary.
func legible(text string) string {
	shown := text[:min(len(text), maxShownBytes)]
	if !utf8.ValidString(text) || strings.ContainsFunc(shown, func(r rune) bool { return unicode.IsControl(r) && !unicode.IsSpace(r) }) {
		shown = hex.Dump([]byte(shown))
	}
	if len(text) > maxShownBytes {
		shown = strings.ToValidUTF8(shown, "") + "\n… and " + plural(len(text)-maxShownBytes, "more byte")
	}
	return shown
}

// readable returns content, or else why it could not be decrypted.
func readable(content []byte, unreadable error) string {
	if unreadable != nil {
		return "Not shown: " + unreadable.Error()
	}
	return string(content)
}
