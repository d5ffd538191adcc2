package databases_test

import (
	"context"
	"database/sql"
	"errors"
	"strings"
	"testing"

	"entgo.io/ent/dialect"
	entsql "entgo.io/ent/dialect/sql"
	"github.com/jmoiron/sqlx"
	"github.com/stretchr/testify/require"
	"github.com/uptrace/bun"
	"github.com/uptrace/bun/dialect/pgdialect"
	gormpostgres "gorm.io/driver/postgres"
	"gorm.io/gorm"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/internal/testing/client"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/migrations"
	"github.com/oncebox/oncebox/test/libraries/databases/internal/ent"
	"github.com/oncebox/oncebox/test/libraries/databases/internal/sqlc/onsql"
)

func onGORM(t *testing.T, db *sql.DB, driver string, config *gorm.Config) bill {
	orm, err := gorm.Open(gormpostgres.New(gormpostgres.Config{Conn: db}), config)
	require.NoError(t, err)
	type note struct{ ID int }
	require.NoError(t, orm.AutoMigrate(&note{}))
	if driver == "pgx" { // it reads the types of the columns, with an argument that only this driver takes
		require.NoError(t, orm.AutoMigrate(&note{}))
	}
	return func(ctx context.Context, o order) error {
		if err := orm.WithContext(ctx).Create(&Invoice{OrderID: o.ID}).Error; err != nil {
			return err
		}
		return orm.WithContext(ctx).Transaction(func(tx *gorm.DB) error {
			_ = tx.Transaction(func(nested *gorm.DB) error {
				return errors.Join(nested.Create(&Invoice{OrderID: "undone"}).Error, sql.ErrNoRows)
			})
			return tx.Model(&Invoice{OrderID: o.ID}).Update("cents", o.Cents).Error
		})
	}
}

// repositories know nothing of oncebox. Each writes outside of a transaction of its own, and in one.
var repositories = map[string]func(t *testing.T, db *sql.DB, driver string) bill{
	"GORM": func(t *testing.T, db *sql.DB, driver string) bill { return onGORM(t, db, driver, &gorm.Config{}) },
	"GORM with prepared statements": func(t *testing.T, db *sql.DB, driver string) bill {
		return onGORM(t, db, driver, &gorm.Config{PrepareStmt: true})
	},
	"sqlx": func(_ *testing.T, db *sql.DB, _ string) bill {
		orm := sqlx.NewDb(db, "postgres")
		return func(ctx context.Context, o order) error {
			if _, err := orm.NamedExecContext(ctx, `INSERT INTO invoices VALUES (:id, 0)`, o); err != nil {
				return err
			}
			tx := orm.MustBeginTx(ctx, nil)
			_, err := tx.NamedExec(`UPDATE invoices SET cents = :cents WHERE order_id = :id`, o)
			return errors.Join(err, tx.Commit())
		}
	},
	"ent": func(_ *testing.T, db *sql.DB, _ string) bill {
		client := ent.NewClient(ent.Driver(entsql.OpenDB(dialect.Postgres, db)))
		return func(ctx context.Context, o order) error {
			return errors.Join(client.Invoice.Create().SetID(o.ID).SetCents(0).Exec(ctx), client.Invoice.UpdateOneID(o.ID).SetCents(o.Cents).Exec(ctx))
		}
	},
	"bun": func(_ *testing.T, db *sql.DB, _ string) bill {
		orm := bun.NewDB(db, pgdialect.New())
		return func(ctx context.Context, o order) error {
			_, err := orm.NewInsert().Model(&Invoice{OrderID: o.ID}).Exec(ctx)
			return errors.Join(err, orm.RunInTx(ctx, nil, func(ctx context.Context, tx bun.Tx) error {
				_, err := tx.NewUpdate().Model(&Invoice{OrderID: o.ID, Cents: o.Cents}).WherePK().Exec(ctx)
				return err
			}))
		}
	},
	"sqlc": func(_ *testing.T, db *sql.DB, _ string) bill {
		queries := onsql.New(db)
		return func(ctx context.Context, o order) error {
			return inOwn(ctx, db, nil, func(tx *sql.Tx) error {
				return queries.WithTx(tx).CreateInvoice(ctx, onsql.CreateInvoiceParams{OrderID: o.ID, Cents: o.Cents})
			})
		}
	},
}

func TestJoined_RepositoriesStayAsTheyAre(t *testing.T) {
	t.Parallel()
	for name, open := range repositories {
		t.Run(name, func(t *testing.T) {
			onEachDriver(t, func(t *testing.T, j *joined) {
				j.warnings = j.logger()
				bill := open(t, j.db, j.driver)
				j.billsOnce(t, j.st, bill)
				require.NoError(t, bill(t.Context(), order{"by HTTP", 1}))
				j.has("o1", "o2", "by HTTP")
				require.NotContains(t, j.log.String(), "outside of its claim")
			})
		})
	}
}

func TestJoined_ARepositoryThatTakesNoContextIsRefused(t *testing.T) {
	t.Parallel()
	for name, open := range repositories {
		t.Run(name, func(t *testing.T) {
			onEachDriver(t, func(t *testing.T, j *joined) {
				bill := open(t, j.db, j.driver)
				billing, err := consumer.New(j.st, consumer.Config{Name: "billing", Key: consumer.MessageUUID(), MaxAttempts: 1, Logger: j.logger()})
				require.NoError(t, err)
				require.NoError(t, client.Deliver(t.Context(), billing, consumer.Delivery{Topic: "orders", ID: "o1"}, func(ctx context.Context) error {
					return errors.Join(bill(ctx, order{"o1", 1}), bill(context.Background(), order{"o1 again", 1}))
				}))
				letters, err := j.st.Letters(t.Context(), "billing", 1)
				require.NoError(t, err)
				require.Len(t, letters, 1)
				require.Contains(t, letters[0].Reason, "the handler has run INSERT invoices without its context")
			})
		})
	}
}

func TestUpSQL_MigratesOnEachDriverAlsoInSeveralProcessesAtOnce(t *testing.T) {
	t.Parallel()
	for _, driver := range []string{"pgx", "postgres"} {
		db := (&shop{dsn: pgtest.Empty(t)}).sql(t, driver)
		ended := make(chan error)
		for range 3 {
			go func() { ended <- migrations.UpSQL(t.Context(), db, migrations.Options{Schema: "Odd, schema"}) }()
		}
		require.NoError(t, errors.Join(<-ended, <-ended, <-ended))
		var version int
		require.NoError(t, db.QueryRowContext(t.Context(), `SELECT version FROM "Odd, schema".schema_version`).Scan(&version))
		var printed strings.Builder
		require.NoError(t, migrations.Print(&printed, migrations.Options{}))
		require.Equal(t, strings.Count(printed.String(), ".sql\n\n"), version)
	}
}
