package console_test

import (
	"log"
	"net/http"

	"github.com/oncebox/oncebox/console"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/store/postgres"
)

func ExampleNew() {
	var (
		st           *postgres.Store // with a pool of its own
		mux          *http.ServeMux
		requireLogin func(http.Handler) http.Handler
		userOf       func(*http.Request) string
		onCall       func(user string) bool
	)
	pages, err := console.New(st, console.Config{
		Name: "shop",
		Who:  userOf,
		May: func(who string, action console.Action) bool {
			return onCall(who) && action != console.RedriveAsNew
		},
		Keyers: map[string]consumer.Keyer{"shipping": consumer.Metadata("order_id")},
	})
	if err != nil {
		log.Fatal(err)
	}
	defer pages.Close()
	mux.Handle("/oncebox/", requireLogin(pages))
}

func ExampleNewFor() {
	var st console.Roles // a store without sagas, or without an outbox
	pages, err := console.NewFor(st, console.Config{Name: "payments"})
	if err != nil {
		log.Fatal(err)
	}
	defer pages.Close()
	http.Handle("/oncebox/", pages) // behind your login
}
