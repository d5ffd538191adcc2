package health_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"

	"github.com/oncebox/oncebox/health"
	"github.com/oncebox/oncebox/store/memory"
)

func ExampleNew() {
	st := memory.New() // postgres.New in earnest
	h, err := health.New(st, health.Config{})
	if err != nil {
		panic(err)
	}
	http.HandleFunc("/live", h.Live)       // the process answers
	http.HandleFunc("/ready", h.Ready)     // its database can be used, and has its tables
	http.HandleFunc("/details", h.Details) // and what needs attention: no relay, dead letters, no clean-up, …

	answer := httptest.NewRecorder()
	http.DefaultServeMux.ServeHTTP(answer, httptest.NewRequest(http.MethodGet, "/ready", nil))
	fmt.Println(answer.Code)
	// Output: 200
}
