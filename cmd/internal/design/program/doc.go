// Package program reads Go source to find the operations that can be repeated, and their protection.
//
// # What counts as protected
//
// A Configure counts for its own service. If it is conditional, its settings are "not verified", as is a name from the
// environment.
//
// A handler of Watermill's cqrs counts as protected if its OnHandle is a hook of oncebox. OnHandle may also choose the
// hook by the handler's name, in a switch, an if or a map.
//
// In a program without oncebox, the command recognises unique constraints, watermill-sql's transaction and Watermill's
// Forwarder. A constraint counts only if it covers every INSERT, and the handler has no other effect. Serial, random
// and partial keys don't count. watermill-sql's transaction counts only if all writes use it, and the handler neither
// publishes nor calls a service.
package program
