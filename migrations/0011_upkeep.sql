-- Keeps beside a call to a provider what it was meant to move. The new columns have no default: this
-- locks provider_key for a moment, rewrites nothing, and is safe to run online.

-- amount is in minor units of currency, an ISO 4217 code. Both are NULL if the handler has stated none.
ALTER TABLE {{.schema}}.provider_key ADD COLUMN IF NOT EXISTS amount bigint, ADD COLUMN IF NOT EXISTS currency text;
