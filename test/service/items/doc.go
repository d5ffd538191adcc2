// Package items tests a service and the command on the stores that lack some roles: Redis and DynamoDB.
package items
