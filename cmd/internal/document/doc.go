// Package document models a document and renders it as HTML or Markdown: as one file, or as a folder if it is long.
//
// Only the format strings of [Textf] can contain markup. Arguments are always escaped.
package document
