package answers

import (
	"errors"
	"fmt"
	"strings"
)

// pathOf is a question's ID in parts. An action's name may have dots, too.
func pathOf(id string) []string {
	path := strings.Split(id, ".")
	if last := len(path) - 1; path[0] == "actions" && last > 1 {
		return []string{"actions", strings.Join(path[1:last], "."), path[last]}
	}
	return path
}

// formAt is what may stand at a path of the file.
func formAt(path []string) (form, error) {
	var at form = file
	for _, part := range path {
		if part == "" {
			return nil, errors.New("a name is missing")
		}
		switch here := at.(type) {
		case fields:
			one, known := here.named(part)
			if !known {
				return nil, fmt.Errorf("`%s` is unknown: %s", short(part), here.proposal(part))
			}
			at = one.form
		case names:
			at = here.each
		default:
			return nil, fmt.Errorf("`%s` has no parts", short(strings.Join(path, ".")))
		}
	}
	return at, nil
}
