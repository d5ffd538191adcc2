// Package pb holds the generated types of the tests of the service.
package pb
