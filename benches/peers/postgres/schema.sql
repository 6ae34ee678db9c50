-- order_items.sku has no foreign key to inventory: on a hot SKU, its lock would cost milliseconds per order.
DROP TABLE IF EXISTS payments, order_items, orders, inventory;
CREATE TABLE inventory (
  sku text PRIMARY KEY,
  available bigint NOT NULL CHECK (available >= 0)
) WITH (fillfactor = 50);
CREATE TABLE orders (
  id uuid PRIMARY KEY,
  idempotency_key text NOT NULL UNIQUE,
  request_hash bytea NOT NULL,
  customer text NOT NULL,
  payment_method text NOT NULL,
  total_cents bigint NOT NULL,
  status text NOT NULL,
  created_at timestamptz NOT NULL DEFAULT clock_timestamp(),
  updated_at timestamptz NOT NULL DEFAULT clock_timestamp()
) WITH (fillfactor = 70);
CREATE TABLE order_items (
  order_id uuid NOT NULL REFERENCES orders (id),
  sku text NOT NULL,
  qty int NOT NULL CHECK (qty > 0),
  unit_price_cents bigint NOT NULL,
  PRIMARY KEY (order_id, sku)
);
CREATE TABLE payments (
  order_id uuid PRIMARY KEY REFERENCES orders (id),
  amount_cents bigint NOT NULL,
  status text NOT NULL,
  created_at timestamptz NOT NULL DEFAULT clock_timestamp()
);
INSERT INTO inventory SELECT 'SKU-' || i, 1000000000 FROM generate_series(1, 1000) i;

-- Stock, order and payment in one transaction. A card gateway needs two: two_transactions.sql.
CREATE OR REPLACE FUNCTION place_order(number int) RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE
  oid uuid := gen_random_uuid();
BEGIN
  INSERT INTO orders VALUES (oid, oid::text, '\x00', 'customer-1', 'card', 2100, 'CONFIRMED');
  UPDATE inventory SET available = available - 1 WHERE sku = 'SKU-' || number AND available >= 1;
  IF NOT FOUND THEN RAISE EXCEPTION 'out of stock: %', number; END IF;
  INSERT INTO order_items VALUES (oid, 'SKU-' || number, 1, 2100);
  INSERT INTO payments VALUES (oid, 2100, 'AUTHORIZED');
  RETURN true;
END $$;
-- With statistics of the empty tables, a connection would plan to scan all orders, and keep that plan as they grow.
ANALYZE inventory;
