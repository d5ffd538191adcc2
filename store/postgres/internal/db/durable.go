package db

// Durable is an expression that is always true, and makes its transaction's COMMIT wait for the disk even if the session has
// synchronous_commit off. Each transaction that is followed by an ack, an answer or a call has it, since a crash would otherwise
// lose what was confirmed.
const Durable = `(current_setting('synchronous_commit') <> 'off' OR set_config('synchronous_commit', 'on', true) IS NOT NULL)`
