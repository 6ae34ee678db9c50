-- An order with a card gateway. No transaction may stay open while the gateway is asked, so one transaction reserves
-- the stock before that, and another one records the answer. The gateway itself takes no time here.
ALTER TABLE inventory ADD COLUMN reserved bigint NOT NULL DEFAULT 0;

CREATE OR REPLACE FUNCTION open_order(number int) RETURNS uuid LANGUAGE plpgsql AS $$
DECLARE
  new_id uuid := gen_random_uuid();
BEGIN
  INSERT INTO orders VALUES (new_id, new_id::text, '\x00', 'customer-1', 'card', 2100, 'RESERVED');
  UPDATE inventory SET available = available - 1, reserved = reserved + 1
    WHERE sku = 'SKU-' || number AND available >= 1;
  IF NOT FOUND THEN RAISE EXCEPTION 'out of stock: %', number; END IF;
  INSERT INTO order_items VALUES (new_id, 'SKU-' || number, 1, 2100);
  INSERT INTO payments VALUES (new_id, 2100, 'PENDING');
  RETURN new_id;
END $$;

CREATE OR REPLACE FUNCTION settle_order(paid_id uuid, number int) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  UPDATE orders SET status = 'CONFIRMED', updated_at = clock_timestamp() WHERE id = paid_id;
  IF NOT FOUND THEN RAISE EXCEPTION 'no such order: %', paid_id; END IF;
  UPDATE payments SET status = 'CAPTURED' WHERE order_id = paid_id;
  UPDATE inventory SET reserved = reserved - 1 WHERE sku = 'SKU-' || number;
END $$;
