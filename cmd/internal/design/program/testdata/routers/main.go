// Command routers guards routes, groups of them, and whole servers.
package main

import (
	"database/sql"
	"net/http"

	"github.com/gin-gonic/gin"
	"github.com/go-chi/chi/v5"
	"github.com/gorilla/mux"
	"github.com/labstack/echo/v4"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/httpguard"
	"github.com/oncebox/oncebox/store/postgres"
)

var db *sql.DB

func write() { _, _ = db.Exec(`INSERT INTO note DEFAULT VALUES`) }

func handle(http.ResponseWriter, *http.Request) { write() }

func guard(st *postgres.Store, name string) *httpguard.Guard {
	guard, err := httpguard.New(st, httpguard.Config{Name: name, Scope: httpguard.Everyone, Recovery: consumer.Manual()})
	if err != nil {
		panic(err)
	}
	return guard
}

func withChi(st *postgres.Store) {
	r := chi.NewRouter()
	r.Use(guard(st, "all").Middleware)
	r.Route("/notes", func(r chi.Router) {
		r.Method(http.MethodPost, "/{id}", http.HandlerFunc(handle))
		r.Put("/{id}", handle) // the guard lets it pass
		r.Get("/{id}", handle)
	})
	open := chi.NewRouter()
	open.Post("/open", handle)
	open.With(guard(st, "with").Middleware).Post("/with", handle)
}

func withEcho(st *postgres.Store) {
	e := echo.New()
	group := e.Group("/group", echo.WrapMiddleware(guard(st, "group").Middleware))
	group.POST("/echo", func(echo.Context) error { write(); return nil })
	e.POST("/bare", func(echo.Context) error { write(); return nil })
}

func withGorilla(st *postgres.Store) error {
	r := mux.NewRouter()
	r.HandleFunc("/gorilla", handle).Methods(http.MethodPost)
	return http.ListenAndServe("", guard(st, "server").Middleware(r))
}

func withGin() {
	r := gin.New()
	r.POST("/gin", gin.Logger(), func(*gin.Context) { write() })
}

func main() {}
