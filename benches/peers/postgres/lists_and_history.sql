-- Adds most of the lists and the history that Quorate keeps for an order. It follows baskets.sql.
-- Quorate also lists orders by number and by metadata, and keeps a history of each payment and each stock.
ALTER TABLE order_items ADD COLUMN created_at timestamptz NOT NULL DEFAULT now();
CREATE INDEX ON orders (created_at);
CREATE INDEX ON orders (status, created_at);
CREATE INDEX ON orders (customer, created_at);
CREATE INDEX ON orders (lower(email), created_at) WHERE email IS NOT NULL;
CREATE INDEX ON order_items (sku, created_at);
CREATE INDEX ON payments (created_at);
CREATE INDEX ON payments (status, created_at);

-- order_id has no foreign key, because only the triggers write this table.
CREATE TABLE order_events (
  order_id uuid NOT NULL,
  number int NOT NULL,
  kind text NOT NULL,
  amount_cents bigint,
  created_at timestamptz NOT NULL DEFAULT now(),
  PRIMARY KEY (order_id, number)
);

-- Each transaction writes its rows of the history in one statement.
CREATE FUNCTION record_opening() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  INSERT INTO order_events VALUES (NEW.id, 1, 'placed', NEW.total_cents), (NEW.id, 2, 'reserved', NULL);
  RETURN NULL;
END $$;

CREATE FUNCTION record_settlement() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  INSERT INTO order_events VALUES
    (NEW.id, 3, 'captured', NEW.total_cents), (NEW.id, 4, 'committed', NULL), (NEW.id, 5, 'confirmed', NULL);
  RETURN NULL;
END $$;

CREATE TRIGGER opening AFTER INSERT ON orders FOR EACH ROW EXECUTE FUNCTION record_opening();
CREATE TRIGGER settlement AFTER UPDATE ON orders FOR EACH ROW EXECUTE FUNCTION record_settlement();
