-- A row for each intent: an operation that must happen once, however often it is requested. Times are in UTC.
-- Text is compared byte by byte, so that keys that differ only in case stay distinct.
CREATE TABLE idempotency_store (
    action          VARCHAR(128) NOT NULL,
    user_id         VARCHAR(128) NOT NULL,          -- the key's scope: a user, an account, a tenant, or * for global
    idempotency_key VARCHAR(255) NOT NULL,
    fingerprint     CHAR(64)     NOT NULL,          -- SHA-256 of the compared fields, in hexadecimal
    status          VARCHAR(20)  NOT NULL DEFAULT 'PROCESSING',
    response_code   INT,
    response_body   JSON,
    lock_version    INT          NOT NULL DEFAULT 0, -- fencing token: writes with an older one are rejected
    locked_until    DATETIME(6),                    -- lease expiry: afterwards the owner is presumed dead
    created_at      DATETIME(6)  NOT NULL DEFAULT (utc_timestamp(6)),
    completed_at    DATETIME(6),
    expires_at      DATETIME(6)  NOT NULL,
    CONSTRAINT pk_idempotency PRIMARY KEY (idempotency_key, user_id, action), -- one row per intent
    CONSTRAINT chk_status CHECK (status IN ('PROCESSING', 'COMPLETED', 'FAILED')),
    CONSTRAINT chk_locked CHECK ((status = 'PROCESSING') = (locked_until IS NOT NULL)), -- every lease expires
    CONSTRAINT chk_completed CHECK ((status = 'PROCESSING') = (completed_at IS NULL))
) ENGINE = InnoDB DEFAULT CHARACTER SET utf8mb4 COLLATE utf8mb4_bin;

-- For clean-up.
CREATE INDEX idx_idempotency_expires ON idempotency_store (status, expires_at);

-- For finding expired leases.
CREATE INDEX idx_idempotency_orphan_locks ON idempotency_store (status, locked_until);
