package layouts_test

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer/sealed"
	"github.com/oncebox/oncebox/store"
)

// deliverOrders is set in the release whose consumers have a Deliver of their own.
var deliverOrders func(t *testing.T, st backend)

// TestStep is what a release with a service does.
func TestStep(t *testing.T) {
	var keys store.AEAD
	if os.Getenv(sealed.DefaultVariable) != "" {
		var err error
		keys, err = sealed.FromEnvironment(sealed.DefaultVariable)
		require.NoError(t, err)
	}
	opened := openers[*storeFlag](t, *placeFlag, keys)
	theirs := shop{T: t, st: opened.st, bank: *bankFlag, writer: *writerFlag, isRelease: true}
	if *stepFlag == "finish" { // a rollback leaves the tables as they are
		theirs.finish()
		return
	}
	require.NoError(t, opened.migrate(t.Context()))
	switch *stepFlag {
	case "migrate":
	case "write":
		theirs.writeAll()
	case "serve":
		booked, err := opened.serve(t, func(*oncebox.Settings) {}, withTwoKeys, ordinary)
		require.NoError(t, err)
		key := "17"
		if *writerFlag == withServices {
			key = "evt-1"
		}
		require.Equal(t, []string{key, "ordinary"}, booked)
	case "deliver":
		deliverOrders(t, opened.st)
	default:
		t.Fatalf("there is no step %q", *stepFlag)
	}
}
