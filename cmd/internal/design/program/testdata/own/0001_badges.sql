-- +goose Up
CREATE TABLE badge (seat_id uuid); -- not UNIQUE here
ALTER TABLE badge ADD CONSTRAINT badge_once UNIQUE (seat_id);
CREATE UNIQUE INDEX coat_once ON coat (seat_id);
CREATE UNIQUE INDEX ON visit (page) WHERE page <> 'sold';
DROP INDEX coat_once;

-- +goose Down
DROP TABLE badge;
