package roles

import (
	"fmt"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
)

const library = "github.com/oncebox/oncebox"

// released matches the version of a release, and not that of a commit.
var released = regexp.MustCompile(`^v\d+\.\d+\.\d+$`)

// CheckRelease refuses a program with modules of different releases. A store of an earlier one lacks what the library relies on.
var CheckRelease = sync.OnceValue(func() error {
	if built, known := debug.ReadBuildInfo(); known {
		return checkModules(built.Deps)
	}
	return nil
})

func checkModules(modules []*debug.Module) error {
	at := slices.IndexFunc(modules, func(module *debug.Module) bool { return module.Path == library && module.Replace == nil })
	if at < 0 || !released.MatchString(modules[at].Version) {
		return nil
	}
	for _, module := range modules {
		if wanted := modules[at].Version; strings.HasPrefix(module.Path, library+"/") && module.Replace == nil && module.Version != wanted {
			return fmt.Errorf("oncebox is %s, and one of its modules is %s: run go get %s@%s", wanted, module.Version, module.Path, wanted)
		}
	}
	return nil
}
