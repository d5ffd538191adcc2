package console_test

import (
	"errors"
	"net/http"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/brokenshop"
)

// copyLetters adds letters with the same claims and times, for those that a condition behind it selects.
const copyLetters = `
INSERT INTO oncebox.dead_letter (id, claim_id, first_at, last_at, attempts, consumer, class, reason, topic, message_id, metadata, payload)
SELECT gen_random_uuid(), claim_id, first_at, last_at, attempts, consumer, class, reason, topic, message_id, metadata, payload
FROM oncebox.dead_letter `

// newestOfBilling ends a query for one column of that letter.
const newestOfBilling = ` FROM oncebox.dead_letter WHERE reason LIKE 'address%' ORDER BY last_at DESC LIMIT 1)`

func TestRedrive_ActsOnWhatWasShownOrNotAtAll(t *testing.T) {
	t.Parallel()
	d := setup(t, brokenshop.Config{Letters: 5})
	for _, meanwhile := range []string{
		`UPDATE oncebox.dead_letter SET last_at = now() WHERE id = (SELECT id` + newestOfBilling,
		`DELETE FROM oncebox.dead_letter WHERE id = (SELECT id` + newestOfBilling,
		`UPDATE oncebox.inbox SET failed = false WHERE claim_id = (SELECT claim_id` + newestOfBilling,
	} {
		page := d.cause("address")
		d.exec(meanwhile)
		before := d.rows()
		d.send(d.form(page, "Redrive"), http.StatusConflict)
		d.send(d.form(page, "Drop"), http.StatusConflict)
		require.Equal(t, before, d.rows())
	}
	one := d.form(d.cause("address"), "Redrive 3")
	one.Set("one", "1")
	require.NoError(t, d.StopRelay(t.Context()))
	d.send(one, http.StatusConflict)
	require.NoError(t, d.StartRelay(t.Context()))
	d.press(one, "1 handled")

	rest := d.form(d.cause("address"), "Redrive 2")
	d.exec(`UPDATE oncebox.inbox SET failed = true WHERE claim_id = (SELECT claim_id` + newestOfBilling)
	d.exec(`UPDATE oncebox.dead_letter SET last_at = now() WHERE id = (SELECT id` + newestOfBilling)
	result := d.send(rest, http.StatusSeeOther)
	require.Equal(t, result, d.send(rest, http.StatusSeeOther), "a second click leads to the result of the first")
	d.await(result, "2 handled")
	require.EqualValues(t, 3, d.Billed.Load())
	require.Contains(t, text(d.cause("address")), "1 will run", "what came later is left")
	require.Contains(t, text(d.get("trail")), "operator: it is fixed 3 handled")
	d.press(d.form(d.cause("no tariff"), "Redrive 1"), "1 came back")
}

func TestRedrive_BeginsWithTheLetterThatFailedFirst(t *testing.T) {
	t.Parallel()
	d := setup(t, brokenshop.Config{Letters: 3})
	d.exec(`UPDATE oncebox.dead_letter SET metadata = metadata || '{"oncebox_redrive": "first=2020-01-01T00:00:00Z"}' WHERE id = (SELECT id` + newestOfBilling)
	one := d.form(d.cause("address"), "Redrive 3")
	one.Set("one", "1")
	d.press(one, "1 handled")
	require.Empty(t, d.db.Counts(t, `SELECT id::text, 1 FROM %s WHERE metadata ? 'oncebox_redrive'`, "dead_letter"))
}

func TestRedrive_EndsEarlyAndSaysSo(t *testing.T) {
	t.Parallel()
	d := setup(t, brokenshop.Config{Letters: 5})
	d.store.before = func() error { return errors.New("connection lost") }
	d.press(d.form(d.cause("address"), "Redrive 5"), "Stopped by an error")

	// during presses the button, and does something while its first letter is under way.
	during := func(button string, do func(result string)) string {
		reached, held := make(chan struct{}), make(chan struct{})
		defer close(held)
		d.store.before = sync.OnceValue(func() error { close(reached); <-held; return nil })
		result := d.send(d.form(d.cause("address"), button), http.StatusSeeOther)
		<-reached
		do(result)
		return result
	}
	result := during("Redrive 5", func(result string) { d.send(d.form(d.get(result), "Stop"), http.StatusSeeOther) })
	d.await(result, "Stopped. The rest is untouched.")
	result = during("Redrive 4", func(string) {
		d.exec(`UPDATE oncebox.dead_letter SET last_at = now() WHERE id = (SELECT id` + newestOfBilling)
	})
	d.await(result, "Done. Left alone: 1 that had changed")
	d.pages.Close()
	d.send(d.form(d.cause("address"), "Redrive 1"), http.StatusServiceUnavailable)
}

func TestRedrive_AsNewNeedsTheNameAndRepeatsAnIntentOnce(t *testing.T) {
	t.Parallel()
	d := setup(t, brokenshop.Config{})
	d.exec(`UPDATE oncebox.inbox SET failed = false;` + copyLetters + `WHERE reason LIKE 'address%'`)
	again := d.form(d.cause("address"), "Run 6 letters as new")
	d.send(again, http.StatusBadRequest)
	again.Set("confirm", "billing")
	d.send(form{action: "redrive", Values: again.Values}, http.StatusBadRequest)
	d.store.before = func() error { // each message takes effect before the next letter's turn
		for {
			var waiting bool
			sql := `SELECT EXISTS (SELECT FROM ` + d.db.Schema + `.claim_audit WHERE claim_id NOT IN (SELECT claim_id FROM ` + d.db.Schema + `.inbox))`
			if err := d.db.Pool.QueryRow(t.Context(), sql).Scan(&waiting); err != nil || !waiting {
				return err
			}
		}
	}
	d.press(again, "Left alone: 3 that had changed since you looked. 3 handled")
	require.EqualValues(t, 3, d.Billed.Load())
}
