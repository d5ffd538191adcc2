package books

import (
	"context"
	"database/sql"
	"sync"

	lru "github.com/hashicorp/golang-lru/v2"
	"go.opentelemetry.io/otel/metric"
	"gorm.io/gorm"
)

type Runner interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
	QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row
}

type Books struct {
	db      Runner
	mu      sync.Mutex
	n       int
	rates   map[string]int
	ids     map[string]int
	known   sync.Map
	cache   *lru.Cache[string, int]
	vendors memo
	written metric.Int64Counter
}

type memo struct{ all map[string]int }

func (m *memo) put(name string, id int) { m.all[name] = id }

func New(db Runner) *Books { return &Books{db: db} }

func (b *Books) Add(ctx context.Context) error {
	b.mu.Lock() // finds lock-in-handler
	defer b.mu.Unlock()
	_, err := b.db.ExecContext(ctx, `UPDATE total SET n = $1`, b.Total(ctx)+1)
	b.written.Add(ctx, 1)
	return err
}

func (b *Books) Total(ctx context.Context) (n int) {
	_ = b.db.QueryRowContext(ctx, `SELECT n FROM total`).Scan(&n)
	return n
}

func (b *Books) Count() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.n++
}

func (b *Books) Guarded(work func()) {
	b.mu.Lock() // finds lock-in-handler
	work()
	b.mu.Unlock()
}

func (b *Books) take() func() {
	b.mu.Lock()
	return b.mu.Unlock
}

func (b *Books) Move(ctx context.Context) error {
	defer b.take()() // finds lock-in-handler
	return orm().WithContext(ctx).Save(b.n).Error
}

func orm() *gorm.DB { return nil }

// Lock is held by the database.
func (b *Books) Lock(ctx context.Context) {
	_, _ = b.db.ExecContext(ctx, `SELECT FROM total FOR UPDATE`)
}

const insertCustomer = `INSERT INTO customer (name) VALUES ($1) RETURNING id`

func (b *Books) Customer(ctx context.Context, name string) (id int) {
	b.mu.Lock()
	if id, has := b.ids[name]; has {
		b.mu.Unlock()
		return id
	}
	b.mu.Unlock()
	_ = b.db.QueryRowContext(ctx, insertCustomer, name).Scan(&id)
	b.ids[name] = id // finds cache-in-handler
	own := map[string]int{}
	own[name] = id
	return id
}

func (b *Books) Rate(ctx context.Context, currency string) {
	b.rates[currency] = b.Total(ctx)
}

func (b *Books) create(ctx context.Context, name string) (id int) {
	_ = b.db.QueryRowContext(ctx, insertCustomer, name).Scan(&id)
	return id
}

func (b *Books) Product(ctx context.Context, name string) {
	b.known.Store(name, b.create(ctx, name)) // finds cache-in-handler
	b.cache.Add(name, 1)                     // finds cache-in-handler
}

func (b *Books) Vendor(ctx context.Context, name string) {
	id := b.create(ctx, name)
	b.vendors.put(name, id) // finds cache-in-handler
}

func (b *Books) Report(ctx context.Context) int { // no handler calls it
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.Total(ctx)
}
