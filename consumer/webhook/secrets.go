package webhook

import (
	"bytes"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/internal/text/jsontree"
)

// trimmed returns a secret without the byte order mark and the white space that it gets in a file.
func trimmed(secret string) string { return strings.TrimSpace(strings.TrimPrefix(secret, "\ufeff")) }

// forms returns each secret as it is given, since it may be binary, and trimmed if that differs.
func (s Secrets) forms() []string {
	forms := slices.Clip(s)
	for _, secret := range s {
		if plain := trimmed(secret); plain != secret && plain != "" {
			forms = append(forms, plain)
		}
	}
	return forms
}

// withoutMembers returns JSON without the members at the dotted paths, which lead through lists. A body without any is returned as it is.
func withoutMembers(body []byte, paths []string) []byte {
	if !slices.ContainsFunc(paths, func(path string) bool { return bytes.Contains(body, []byte(path[strings.LastIndex(path, ".")+1:])) }) {
		return body
	}
	root, _ := jsontree.Parse(body)
	if rest, removed := appendWithout(nil, root, paths); removed {
		return rest
	}
	return body
}

func appendWithout(into []byte, node jsontree.Node, paths []string) (_ []byte, removed bool) {
	within := false
	switch {
	case len(paths) > 0 && node.IsList():
		into = append(into, '[')
		for item := range node.Items() {
			into, within = appendWithout(into, item, paths)
			into, removed = append(into, ','), removed || within
		}
		return closed(into, ']'), removed
	case len(paths) > 0 && node.IsObject():
		into = append(into, '{')
		for name, value := range node.Members() {
			if within = slices.Contains(paths, name.Text()); !within {
				into, within = appendWithout(append(append(into, name.Raw()...), ':'), value, pathsWithin(paths, name.Text()))
				into = append(into, ',')
			}
			removed = removed || within
		}
		return closed(into, '}'), removed
	}
	return append(into, node.Raw()...), false
}
