package document

import (
	"errors"
	"fmt"
	"html"
	"regexp"
	"strings"
	"time"
)

// comment keeps a text where people don't see it. It is escaped, so that no "-->" in it ends the comment.
func comment(kind, text string) string {
	return fmt.Sprintf("<!-- %s, with &lt; &gt; &amp; as in HTML\n%s\n-->\n", kind, strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;").Replace(strings.TrimRight(text, "\n")))
}

var comments = regexp.MustCompile(`<!-- ([^,\n]+), with &lt; &gt; &amp; as in HTML\r?\n([^>]*?)\r?\n-->\r?\n`)

func uncomment(text string) string {
	return html.UnescapeString(strings.ReplaceAll(text, "\r\n", "\n"))
}

// memory returns the comment that stores the document's Memory and date.
func (b *book) memory() string {
	return comment("written "+b.Date.Format(time.RFC3339), string(b.Memory))
}

// Memory returns the text of [Document.Memory] and the date that were stored in the written files.
func Memory(was []File) (memory []byte, written time.Time, err error) {
	for _, file := range was {
		for _, found := range comments.FindAllSubmatch(file.Content, -1) {
			if date, is := strings.CutPrefix(string(found[1]), "written "); is {
				written, err = time.Parse(time.RFC3339, date)
				return []byte(uncomment(string(found[2]))), written, err
			}
		}
	}
	return nil, time.Time{}, errors.New("its closing metadata comment is missing: another program wrote it, or its last lines were edited")
}
