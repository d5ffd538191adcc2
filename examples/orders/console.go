//go:build !noconsole

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/oncebox/oncebox/console"
	"github.com/oncebox/oncebox/internal/reach/loopback"
	"github.com/oncebox/oncebox/internal/testing/openshop"
)

// showConsole serves a console until ctx ends. The demo leaves nothing to repair, so the console shows a separate shop.
// Its customers keep ordering, and most causes of its troubles are fixed, so a redrive takes effect.
func showConsole(ctx context.Context, dsn string, out io.Writer) (err error) {
	fmt.Fprintln(out, "\nconsole: a small shop opens, and not all goes well …")
	db, err := openPostgres(ctx, dsn, fmt.Sprint("shop_", time.Now().UnixMilli()), 12)
	if err != nil {
		return err
	}
	defer db.close()
	if err := db.prepare(ctx); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, db.drop(context.WithoutCancel(ctx))) }()
	shop, err := openshop.Open(ctx, db.pool, db.schema)
	if err != nil {
		return err
	}
	defer shop.Close()
	pages, err := console.New(shop.Store, console.Config{
		Name: "demo shop",
		Who:  func(*http.Request) string { return "operator" },
		May:  func(string, console.Action) bool { return true },
	})
	if err != nil {
		return err
	}
	defer pages.Close()
	return loopback.Serve(ctx, 0, pages, func(link string) error {
		_, err := fmt.Fprintf(out, "console: try to find order 17, or 23\nconsole: open this link, which works once; Ctrl-C ends the demo\n%s\n", link)
		return err
	})
}
