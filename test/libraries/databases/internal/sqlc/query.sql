-- name: CreateInvoice :exec
INSERT INTO invoices (order_id, cents)
VALUES ($1, $2);
