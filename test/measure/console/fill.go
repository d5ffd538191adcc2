package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/oncebox/oncebox/migrations"
)

const consumers = 50

// filling has a letter every 100 ms, each with its failed claim. Consumers take turns; each has two topics with a
// class each, and three errors.
var filling = []string{`
INSERT INTO oncebox.consumer (shadow, retention, name)
SELECT false, interval '7 days', 'consumer-' || n FROM generate_series(1, $consumers) AS n`, `
INSERT INTO oncebox.dead_letter (id, claim_id, first_at, last_at, attempts, consumer, class, reason, topic, message_id, metadata, payload)
SELECT md5('letter' || n)::uuid, md5('claim' || n)::uuid, at, at, 1, 1 + n % $consumers,
       (ARRAY['permanent', 'exhausted'])[1 + n / $consumers % 2],
       (ARRAY['address is not valid', 'no tariff', 'tax service does not answer'])[1 + n % 3] || ' for customer ' || n,
       (ARRAY['orders', 'returns'])[1 + n / $consumers % 2], 'message-' || n, jsonb_build_object('order_id', 'order-' || n), repeat('x', 200)::bytea
FROM generate_series(1, $letters) AS n, LATERAL (SELECT now() - ($letters - n) * interval '100 ms' AS at) AS stored`, `
INSERT INTO oncebox.inbox (at, consumer, failed, claim_id)
SELECT first_at, consumer, true, claim_id FROM oncebox.dead_letter ORDER BY claim_id`, `
VACUUM ANALYZE oncebox.consumer, oncebox.dead_letter, oncebox.inbox`,
}

func fill(ctx context.Context, conn *pgx.Conn, schema string, letters int) error {
	if err := migrations.Up(ctx, conn, migrations.Options{Schema: schema}); err != nil {
		return err
	}
	with := strings.NewReplacer("oncebox.", schema+".", "$consumers", fmt.Sprint(consumers), "$letters", fmt.Sprint(letters))
	for _, sql := range filling {
		if _, err := conn.Exec(ctx, with.Replace(sql)); err != nil {
			return fmt.Errorf("fill: %w", err)
		}
	}
	return nil
}
