package brokenshop

import (
	"html"
	"regexp"
)

var (
	tags     = regexp.MustCompile(`<[^>]*>`)
	links    = regexp.MustCompile(`<a [^>]*href="([^"#]+)"`)
	commands = regexp.MustCompile(`(?s)<code class="command">(.*?)</code>`)
)

// Crawl returns every console page that is reachable from the first, by relative URL.
func Crawl(get func(address string) string) map[string]string {
	pages := make(map[string]string)
	for todo := []string{"./"}; len(todo) > 0; todo = todo[1:] {
		if _, known := pages[todo[0]]; !known {
			pages[todo[0]] = get(todo[0])
			todo = append(todo, texts(links, pages[todo[0]])...)
		}
	}
	return pages
}

// Commands returns the shell commands that a page shows.
func Commands(page string) []string { return texts(commands, page) }

func texts(pattern *regexp.Regexp, page string) (found []string) {
	for _, match := range pattern.FindAllStringSubmatch(page, -1) {
		found = append(found, html.UnescapeString(tags.ReplaceAllString(match[1], "")))
	}
	return found
}
