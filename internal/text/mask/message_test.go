package mask_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/text/mask"
)

func TestWithout_MasksWhatTheMessageHas(t *testing.T) {
	t.Parallel()
	for pattern, want := range map[string]string{
		"no account of Ann Müller":                  "no account of # #",
		"login ann.mueller is locked":               "login # is locked",
		"customer is not valid":                     "customer is not valid",
		`shop.Ann: JSON field "Ann" does not fit #`: `shop.Ann: JSON field "Ann" does not fit #`,
		"key acme is taken":                         "key # is taken",
	} {
		require.Equal(t, want, mask.Without(pattern, `{"customer": "Ann Müller", "login":"ann.mueller"}`, "acme-17"))
	}
}

func TestWithout_MasksWhatJSONHasEscaped(t *testing.T) {
	t.Parallel()
	require.Equal(t, "no customer # # in #, or a #", mask.Without("no customer Jörg Müller in 東京, or a Lane", `["J\u00f6rg M\u00FCller", "\u6771\u4eac", "a\nLane"]`))
}
