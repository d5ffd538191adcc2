// Package clients tests the HTTP guard, with its defaults, from the other side: by real libraries that
// retry, and by the page of docs/http.md in a real Chromium.
package clients
