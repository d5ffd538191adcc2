package main

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5/pgxpool"
)

// shop is the schema of the tables that steps write to.
const shop = "oncebox_peers_shop"

// skus is how many articles there are: enough that orders seldom wait for one another.
const skus = 10_000

// inStock is how many there are of each.
const inStock = 1_000_000

// No table forbids a step that runs twice: the books must find it.
var newShop = []string{
	`DROP SCHEMA IF EXISTS ` + shop + ` CASCADE`,
	`CREATE SCHEMA ` + shop,
	`CREATE TABLE ` + shop + `.stock (sku bigint PRIMARY KEY, available int NOT NULL)`,
	`CREATE TABLE ` + shop + `.reservation (order_id bigint NOT NULL, sku bigint NOT NULL)`,
	`CREATE INDEX ON ` + shop + `.reservation (order_id)`,
	`CREATE TABLE ` + shop + `.payment (order_id bigint NOT NULL, cents bigint NOT NULL)`,
	`CREATE TABLE ` + shop + `.placed (order_id bigint NOT NULL)`,
	fmt.Sprintf(`INSERT INTO %s.stock SELECT sku, %d FROM generate_series(0, %d) AS sku`, shop, inStock, skus-1),
	`VACUUM ANALYZE ` + shop + `.stock`,
}

func openShop(ctx context.Context, pool *pgxpool.Pool) error {
	for _, statement := range newShop {
		if _, err := pool.Exec(ctx, statement); err != nil {
			return fmt.Errorf("open the shop: %w", err)
		}
	}
	return nil
}

// audit counts the orders whose rows are not what they should be, and the articles whose
// stock is not. A failed order was charged and refunded; both rows are there.
const audit = `
WITH asked AS (
  SELECT * FROM unnest($1::bigint[], $2::bigint[], $3::boolean[]) AS o (order_id, cents, fails)
), reserved AS (
  SELECT order_id, count(*) AS times FROM ` + shop + `.reservation GROUP BY order_id
), paid AS (
  SELECT order_id, count(*) AS times, sum(cents) AS cents FROM ` + shop + `.payment GROUP BY order_id
), placed AS (
  SELECT order_id, count(*) AS times FROM ` + shop + `.placed GROUP BY order_id
), sold AS (
  SELECT sku, count(*) AS pieces FROM ` + shop + `.reservation GROUP BY sku
)
SELECT
  (SELECT count(*)
   FROM asked
   FULL JOIN reserved USING (order_id)
   FULL JOIN paid USING (order_id)
   FULL JOIN placed USING (order_id)
   WHERE fails IS NULL
      OR coalesce(reserved.times, 0) <> CASE WHEN fails THEN 0 ELSE 1 END
      OR coalesce(paid.times, 0) <> CASE WHEN fails THEN 2 ELSE 1 END
      OR coalesce(paid.cents, 0) <> CASE WHEN fails THEN 0 ELSE asked.cents END
      OR coalesce(placed.times, 0) <> CASE WHEN fails THEN 0 ELSE 1 END),
  (SELECT count(*) FROM ` + shop + `.stock LEFT JOIN sold USING (sku) WHERE available + coalesce(pieces, 0) <> $4)`

// checkBooks finds steps that are missing, that ran twice, or that were not compensated.
func checkBooks(ctx context.Context, pool *pgxpool.Pool, all []order) error {
	ids, cents, fails := make([]int64, len(all)), make([]int64, len(all)), make([]bool, len(all))
	for i, o := range all {
		ids[i], cents[i], fails[i] = o.ID, o.Cents, o.Fails
	}
	var wrong, articles int
	if err := pool.QueryRow(ctx, audit, ids, cents, fails, inStock).Scan(&wrong, &articles); err != nil {
		return fmt.Errorf("check the books: %w", err)
	}
	if wrong+articles > 0 {
		return fmt.Errorf("the books are wrong for %d of %d orders and %d articles", wrong, len(all), articles)
	}
	return nil
}
