// Package release tests `make release` in a scratch clone, and a program that fetches the result.
package release
