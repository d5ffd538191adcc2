package kafka

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// ofRights are the authorization errors. They don't name the missing permission.
var ofRights = []error{kerr.TopicAuthorizationFailed, kerr.TransactionalIDAuthorizationFailed, kerr.ClusterAuthorizationFailed}

// forbidden adds the required operations and the resource to an authorization error.
func forbidden(err error, resource string, operations ...kadm.ACLOperation) error {
	if !oneOf(err, ofRights) {
		return err
	}
	if errors.Is(err, kerr.ClusterAuthorizationFailed) {
		resource += ", or before Kafka 3.0 IDEMPOTENT_WRITE on the cluster"
	}
	names := make([]string, len(operations))
	for i, one := range operations {
		names[i] = one.String()
	}
	return fmt.Errorf("the relay's user lacks %s on %s: %w", strings.Join(names, ", "), resource, err)
}

// lacking names the operations that the relay's user may not do on a topic.
func lacking(on kadm.TopicDetail, operations ...kadm.ACLOperation) error {
	granted := func(one kadm.ACLOperation) bool { return slices.Contains(on.AuthorizedOperations, one) }
	// Describing it succeeded, so a broker that does not list OpDescribe does not report permissions.
	if missing := slices.DeleteFunc(operations, granted); len(missing) > 0 && granted(kadm.OpDescribe) {
		return forbidden(kerr.TopicAuthorizationFailed, "topic "+on.Topic, missing...)
	}
	return nil
}
