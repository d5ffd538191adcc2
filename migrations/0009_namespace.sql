-- Keeps beside each consumer and saga the namespace of the message IDs and provider keys that it
-- derives. The new column has a constant default: it locks consumer for a moment, rewrites nothing,
-- and is safe to run online.

-- namespace is set when the row is inserted, and no program changes it. It is empty for the consumers
-- that are there, and for those that an earlier release registers, so their IDs and keys stay the same.
-- A new row takes it from a setting, so that one INSERT works with and without this column.
ALTER TABLE {{.schema}}.consumer ADD COLUMN IF NOT EXISTS namespace text NOT NULL DEFAULT '';
ALTER TABLE {{.schema}}.consumer
    ALTER COLUMN namespace SET DEFAULT coalesce(pg_catalog.current_setting('oncebox_new.namespace', true), '');
