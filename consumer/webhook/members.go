package webhook

import (
	"encoding/json"
	"strings"

	"github.com/oncebox/oncebox/dedup"
)

// members holds the raw members of a JSON object, some of which the sender signs. Parsing them is cheap enough to
// do before the request is verified.
type members map[string]json.RawMessage

func membersOf(object []byte) (found members) {
	_ = json.Unmarshal(object, &found) // anything but an object has no members
	return found
}

// text returns the signed member at a dotted path, such as "amount.value", or "" if there is no such text. ok is
// false if another member's name differs only in case: that member is unsigned, and consumers that decode with
// encoding/json may read it instead.
func (m members) text(path string) (text string, ok bool) {
	name, rest, nested := strings.Cut(path, ".")
	for other := range m {
		if other != name && strings.EqualFold(other, name) {
			return "", false
		}
	}
	value := m[name]
	switch {
	case nested:
		return membersOf(value).text(rest)
	case len(value) == 0 || value[0] == '{' || value[0] == '[': // large, perhaps
		return "", true
	}
	scalar, _ := dedup.ParseJSON(value)
	text, _ = scalar.KeyText()
	return text, true
}
