package simulation

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// books compares the sagas' states with the actual charges, stock and confirmations.
type books struct {
	sagas, completed, rolledBack, parked int
	chargedTwice                         int // orders
	leaked                               int // pieces that are neither in stock nor with an order that should have them
	wrong                                []error
}

// doBooks checks every order.
func (w *world) doBooks(ctx context.Context) (b books, err error) {
	charges := w.bank.Charges() // and refunds
	confirmed, err := count(ctx, w.pools["shop"], `SELECT order_id, count(*) FROM confirmed GROUP BY order_id`)
	if err != nil {
		return b, err
	}
	reserved, err := count(ctx, w.pools["depot"], `SELECT order_id, sum(pieces) FROM reservation GROUP BY order_id`)
	if err != nil {
		return b, err
	}
	left, err := count(ctx, w.pools["depot"], `SELECT '', sum(pieces) FROM stock`)
	if err != nil {
		return b, err
	}
	b.leaked = items*w.stock() - left[""]
	for number := range w.orders {
		o, _ := makeOrder(w.seed, number)
		id, err := dedup.NewSagaID("checkout", dedup.Key{Scope: dedup.Global, ID: o.ID})
		if err != nil {
			return b, err
		}
		found, err := w.sagas.FindSaga(ctx, id)
		if err != nil {
			return b, err
		}
		b.enter(o, found, charges[o.ID], charges[RefundOf(o.ID)], confirmed[o.ID], reserved[o.ID])
	}
	return b, nil
}

// enter adds an order.
func (b *books) enter(o Order, found store.Saga, charges, refunds, confirmed, reserved int) {
	b.sagas++
	b.leaked -= reserved
	if charges > 1 {
		b.chargedTwice++
	}
	right := false
	switch found.Status {
	case store.SagaCompleted:
		b.completed++
		right = charges == 1 && refunds == 0 && confirmed == 1 && reserved == o.Pieces
	case store.SagaRolledBack:
		b.rolledBack++
		b.leaked += reserved
		right = charges == refunds && confirmed == 0 && reserved == 0
	default: // an operator will resolve it
		b.parked++
		right = found.Status.Parked() && refunds <= charges && confirmed == 0
		fmt.Printf("%s is parked, %s at step %s: %s\n", o.ID, found.Status, found.Step, found.Reason)
	}
	if !right {
		b.wrong = append(b.wrong, fmt.Errorf("%s is %s, and was charged %d times, refunded %d times, confirmed %d times and has %d of %d pieces",
			o.ID, found.Status, charges, refunds, confirmed, reserved, o.Pieces))
	}
}

// report prints the result, and returns an error if the books are wrong.
func (b books) report() error {
	fmt.Printf("\nRESULT sagas=%d completed=%d rolled_back=%d parked=%d charged_twice=%d stock_leaked=%d\n",
		b.sagas, b.completed, b.rolledBack, b.parked, b.chargedTwice, b.leaked)
	if b.chargedTwice > 0 || b.leaked != 0 {
		b.wrong = append(b.wrong, errors.New("the books don't balance"))
	}
	return errors.Join(b.wrong...)
}

// count reads numbers by name.
func count(ctx context.Context, pool *pgxpool.Pool, query string) (map[string]int, error) {
	rows, err := pool.Query(ctx, query)
	if err != nil {
		return nil, err
	}
	counts := make(map[string]int)
	var name string
	var number int
	_, err = pgx.ForEachRow(rows, []any{&name, &number}, func() error { counts[name] = number; return nil })
	return counts, err
}
