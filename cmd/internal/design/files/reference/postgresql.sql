-- A row for each intent: an operation that must happen once, however often it is requested.
CREATE TABLE idempotency_store (
    action          VARCHAR(128) NOT NULL,
    user_id         VARCHAR(128) NOT NULL,          -- the key's scope: a user, an account, a tenant, or * for global
    idempotency_key VARCHAR(255) NOT NULL,
    fingerprint     CHAR(64)     NOT NULL,          -- SHA-256 of the compared fields, in hexadecimal
    status          VARCHAR(20)  NOT NULL DEFAULT 'PROCESSING',
    response_code   INT,
    response_body   JSONB,
    lock_version    INT          NOT NULL DEFAULT 0, -- fencing token: writes with an older one are rejected
    locked_until    TIMESTAMPTZ,                    -- lease expiry: afterwards the owner is presumed dead
    created_at      TIMESTAMPTZ  NOT NULL DEFAULT now(),
    completed_at    TIMESTAMPTZ,
    expires_at      TIMESTAMPTZ  NOT NULL,
    CONSTRAINT pk_idempotency PRIMARY KEY (idempotency_key, user_id, action), -- one row per intent
    CONSTRAINT chk_status CHECK (status IN ('PROCESSING', 'COMPLETED', 'FAILED')),
    CONSTRAINT chk_locked CHECK ((status = 'PROCESSING') = (locked_until IS NOT NULL)), -- every lease expires
    CONSTRAINT chk_completed CHECK ((status = 'PROCESSING') = (completed_at IS NULL))
);

-- For clean-up, whose DELETE must have the same condition.
CREATE INDEX idx_idempotency_expires ON idempotency_store (expires_at) WHERE status <> 'PROCESSING';

-- For finding expired leases.
CREATE INDEX idx_idempotency_orphan_locks ON idempotency_store (locked_until) WHERE status = 'PROCESSING';
