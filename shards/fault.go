package shards

import (
	"net/netip"
	"regexp"
	"strings"

	"github.com/jackc/pgx/v5/pgxpool"
)

var (
	addresses = regexp.MustCompile("postgres(ql)?://[^\\s`'\"]+")
	numbers   = regexp.MustCompile(`\[?[0-9a-fA-F.:]*[.:][0-9a-fA-F.:]*(%\w+)?\]?(:\d+)?`)
)

// withheld replaces redacted text.
const withheld = "…"

// Withhold wraps err in an error whose text is one line, with the address and the password redacted: drivers include
// the host and port, and some the whole URL. errors.Is and errors.As still work on the result.
func (d Database) Withhold(err error) error {
	if err == nil {
		return nil
	}
	text := strings.Join(strings.Fields(err.Error()), " ") // a line, as logs want it
	withhold := func(secret string) {
		if secret != "" && secret != d.Name {
			text = strings.ReplaceAll(text, secret, withheld)
		}
	}
	withhold(d.Address)
	text = addresses.ReplaceAllString(text, withheld)
	text = numbers.ReplaceAllStringFunc(text, func(found string) string {
		bare := strings.TrimRight(found, ":.")
		_, isServer := netip.ParseAddrPort(bare)
		_, isHost := netip.ParseAddr(strings.Trim(bare, "[]"))
		if isServer != nil && isHost != nil {
			return found
		}
		return withheld + found[len(bare):]
	})
	if config, unread := pgxpool.ParseConfig(d.Address); unread == nil {
		withhold(config.ConnConfig.Password)
		withhold(config.ConnConfig.Host)
		for _, other := range config.ConnConfig.Fallbacks {
			withhold(other.Host)
		}
	}
	return &fault{text, err}
}

// fault is an error with another text.
type fault struct {
	text string
	error
}

func (f *fault) Error() string { return f.text }
func (f *fault) Unwrap() error { return f.error }
