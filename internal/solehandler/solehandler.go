// Package solehandler lets a service tell a consumer what that would otherwise read from stacks.
package solehandler

// Declare says that a consumer.Consumer or a consumer.Leased is the middleware of one handler, on one router. Call it before
// that router runs. Package consumer sets it, so that they need no exported method.
var Declare func(consumer any)
