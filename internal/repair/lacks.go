package repair

import (
	"fmt"
	"reflect"
)

// needRole returns an error that names a role of package store if that field of the store is nil.
func needRole[Role any](role Role) error {
	if any(role) != nil {
		return nil
	}
	return fmt.Errorf("this store lacks the role %v, which the command needs", reflect.TypeFor[Role]())
}
