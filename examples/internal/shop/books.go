package shop

import (
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
)

// closeTimeout bounds what is done after the example's context has ended.
const closeTimeout = 10 * time.Second

// Books holds the tables of one run.
type Books struct {
	// Pool is connected to the database with the invoice table.
	Pool *pgxpool.Pool
	// Schema holds that table, and oncebox's.
	Schema string
}
