package reach

import (
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/assert"
)

func TestIsDown_TellsADatabaseBehindPgBouncerFromARefusal(t *testing.T) {
	t.Parallel()
	const failing = "server login has been failing, "
	for text, isDown := range map[string]bool{
		failing + "try again later (server_login_retry)":                              true, // as 1.18 says it, without the cause
		failing + "cached error: connect failed (server_login_retry)":                 true,
		failing + "cached error: server DNS lookup failed (server_login_retry)":       true,
		failing + "cached error: server conn crashed? (server_login_retry)":           true,
		failing + "cached error: password authentication failed (server_login_retry)": false,
		"password authentication failed":                                              false,
	} {
		assert.Equal(t, isDown, IsDown(&pgconn.PgError{Severity: "FATAL", Code: "08P01", Message: text}), text)
	}
}
