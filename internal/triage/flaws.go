package triage

import (
	"strings"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// Flaw is why a consumer could not read a message. All have one class, invalid_key, but each has its own remedy.
type Flaw string

// The flaws. The empty one means that the message was read.
const (
	NoHandler   Flaw = "no_handler"
	UnclearType Flaw = "unclear_type"
	Undecodable Flaw = "undecodable"
	Misfit      Flaw = "wrong_field_type"
	MissingKey  Flaw = "missing_key"
	// OtherFlaw is any other, such as the error of a program's own Key or Decode.
	OtherFlaw Flaw = "unreadable"
)

// flawTexts are parts of the reasons that packages msgtype and payload write, in every release. The first that is found counts.
var flawTexts = []struct {
	text string
	flaw Flaw
}{
	{"has no handler", NoHandler},
	{"message names no type", UnclearType}, {"message names the type", UnclearType}, {"if it is that, Describe it", UnclearType},
	{"is not JSON", Undecodable}, {"is not UTF-8", Undecodable}, {" in protobuf; ", Undecodable},
	{"payload does not fit", Misfit},
	{": is missing", MissingKey},
}

// FlawOf returns what kept a letter's message from being read.
func FlawOf(letter store.StoredLetter) Flaw {
	line, _, _ := strings.Cut(letter.Reason, "\n")
	if letter.Class != dedup.ClassInvalidKey {
		if unhandledType.MatchString(line) { // it was retried for another deployment, or holds its key
			return NoHandler
		}
		return ""
	}
	for _, one := range flawTexts {
		if strings.Contains(line, one.text) {
			return one.flaw
		}
	}
	return OtherFlaw
}
