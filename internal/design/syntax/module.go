package syntax

import (
	"os"
	"path/filepath"
	"regexp"
)

var moduleLine = regexp.MustCompile(`(?m)^module\s+"?([^\s"]+)`)

// ModuleOf returns the module that contains dir, or "", and the relative path to the folder of its go.mod: "." or
// "../..".
func ModuleOf(dir string) (module, up string) {
	full, err := filepath.Abs(dir)
	if err != nil {
		return "", ""
	}
	for at := full; ; at = filepath.Dir(at) {
		if text, err := os.ReadFile(filepath.Join(at, "go.mod")); err == nil {
			if line := moduleLine.FindSubmatch(text); line != nil {
				up, _ = filepath.Rel(full, at)
				return string(line[1]), up
			}
			return "", ""
		}
		if at == filepath.Dir(at) {
			return "", ""
		}
	}
}
