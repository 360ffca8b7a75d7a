CREATE TABLE orders (
  id        TEXT PRIMARY KEY,
  cents     INTEGER NOT NULL,
  charge_id TEXT,                      -- NULL until the order is paid
  token     BIGINT NOT NULL DEFAULT 0  -- the greatest fencing token so far
);
