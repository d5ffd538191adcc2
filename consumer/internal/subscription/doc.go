// Package subscription holds the code that all brokers' subscribers share: starting and stopping
// subscriptions, delivering messages to handlers, and converting broker headers to metadata. [Handover] delivers
// messages in turn; [Lanes] runs many of those at once, in order per key.
//
//	Start ─► deliver ─► deliver ─► …
//	                       │
//	     Close, or ctx ends ▼
//	                   stopping ends: nothing more is handed over; running handlers go on
//	                       │
//	        CloseTimeout   ▼
//	                   patience ends: they are waited for no longer
package subscription
