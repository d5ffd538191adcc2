package drawing

import (
	"strings"
	"unicode"
)

// Sizes of text in pixels.
const (
	fontSize   = 13
	lineHeight = 15
)

// width is how wide a text is drawn in DejaVu Sans, the widest of the fonts that a page may get.
func width(text string) (pixels float64) {
	for _, r := range text {
		switch {
		case strings.ContainsRune("ijlI|.,:;'’!", r):
			pixels += 4
		case strings.ContainsRune(" frt()[]{}-/\\\"", r):
			pixels += 5.2
		case strings.ContainsRune("mwMW@%…→←", r):
			pixels += 12
		case 'A' <= r && r <= 'Z', r == '&', r == '+':
			pixels += 9
		case r >= 0x1100: // Chinese, Japanese, Korean, drawn signs
			pixels += fontSize
		default:
			pixels += 8
		}
	}
	return pixels
}

// wrap breaks a text into lines: after one of the marks if that will do, between words, or else within them.
func wrap(text string, most float64, marks ...string) (lines []string) {
	var add func(piece string, marks []string)
	add = func(piece string, marks []string) {
		last := len(lines) - 1
		switch {
		case last >= 0 && width(strings.TrimSpace(lines[last]+piece)) <= most:
			lines[last] += piece
		case width(strings.TrimSpace(piece)) <= most || len(marks) == 0:
			lines = append(lines, piece)
		default:
			if marks[0] == "" && last >= 0 { // a word is broken last, and on a line of its own
				lines = append(lines, "")
			}
			for _, part := range strings.SplitAfter(piece, marks[0]) {
				add(part, marks[1:])
			}
		}
	}
	add(strings.Join(strings.Fields(text), " "), append(marks, " ", "_", "-", ".", ""))
	for i := range lines {
		lines[i] = strings.TrimSpace(lines[i])
	}
	return lines
}

// longest is how wide the widest piece of a text is that should stay whole.
func longest(text string) (pixels int) {
	for _, piece := range strings.FieldsFunc(strings.NewReplacer("_", "_ ", "-", "- ", ".", ". ").Replace(text), unicode.IsSpace) {
		pixels = max(pixels, int(width(piece))+1)
	}
	return pixels
}
