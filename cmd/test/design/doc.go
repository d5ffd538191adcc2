// Package design checks what `oncebox design` writes with the programs that read it: Chromium, a Markdown renderer,
// an editor's schema validator and promtool. It is a module of its own, so that the library requires none of them.
package design
