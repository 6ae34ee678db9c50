-- A basket of three SKUs with an e-mail address and a postal address, in the two transactions of two_transactions.sql.
-- The values are those of `quorate bench --workload basket`. pgbench has only numbers, so the server makes the texts.
-- Callers pass the SKUs in ascending order. Both functions lock them in that order, and last, so they never deadlock
-- and hold the locks briefly.
ALTER TABLE orders ADD COLUMN email text, ADD COLUMN ship_name text, ADD COLUMN ship_line1 text,
  ADD COLUMN ship_city text, ADD COLUMN ship_state text, ADD COLUMN ship_postal_code text, ADD COLUMN ship_country text;

CREATE OR REPLACE FUNCTION open_basket(skus int[], units int[], prices int[], buyer int, house int, zip int)
RETURNS uuid LANGUAGE plpgsql AS $$
DECLARE
  new_id uuid := gen_random_uuid();
  total bigint := units[1] * prices[1] + units[2] * prices[2] + units[3] * prices[3];
  given text := ('{Amara,Benjamin,Chloe,Diego,Elizabeth,Farid,Grace,Hiroshi}'::text[])[1 + buyer % 8];
  family text := ('{Anderson,Brown,Chen,Dubois,Evans,Fernandez,Gupta,Hoffmann}'::text[])[1 + buyer / 8 % 8];
  street text := ('{Main Street,Oak Avenue,Lakeview Drive,Mill Road,Park Lane,Sunset Boulevard}'::text[])[1 + house % 6];
  city text := ('{Austin,Boston,Chicago,Denver,Portland,San Diego}'::text[])[1 + zip % 6];
  state text := ('{TX,MA,IL,CO,OR,CA}'::text[])[1 + zip % 6];
BEGIN
  INSERT INTO orders VALUES (new_id, new_id::text, '\x00', 'cus_' || buyer, 'card', total, 'RESERVED', DEFAULT, DEFAULT,
    lower(given || '.' || family) || buyer % 10000 || '@example.com',
    given || ' ' || family, house || ' ' || street, city, state, zip, 'US');
  INSERT INTO order_items VALUES
    (new_id, 'SKU-' || skus[1], units[1], prices[1]),
    (new_id, 'SKU-' || skus[2], units[2], prices[2]),
    (new_id, 'SKU-' || skus[3], units[3], prices[3]);
  INSERT INTO payments VALUES (new_id, total, 'PENDING');
  FOR i IN 1..3 LOOP
    UPDATE inventory SET available = available - units[i], reserved = reserved + units[i]
      WHERE sku = 'SKU-' || skus[i] AND available >= units[i];
    IF NOT FOUND THEN RAISE EXCEPTION 'out of stock: %', skus[i]; END IF;
  END LOOP;
  RETURN new_id;
END $$;

CREATE OR REPLACE FUNCTION settle_basket(paid_id uuid, skus int[], units int[]) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  UPDATE orders SET status = 'CONFIRMED', updated_at = clock_timestamp() WHERE id = paid_id;
  IF NOT FOUND THEN RAISE EXCEPTION 'no such order: %', paid_id; END IF;
  UPDATE payments SET status = 'CAPTURED' WHERE order_id = paid_id;
  FOR i IN 1..3 LOOP
    UPDATE inventory SET reserved = reserved - units[i] WHERE sku = 'SKU-' || skus[i];
  END LOOP;
END $$;
