package document

// Drawings returns the Mermaid sources of the drawings in a page of HTML.
func Drawings(page []byte) []string {
	var all []string
	for _, found := range comments.FindAllSubmatch(page, -1) {
		if string(found[1]) == "mermaid" {
			all = append(all, uncomment(string(found[2])))
		}
	}
	return all
}
