-- The schema that the mirror of release 0.1.2 creates for three shards, before its first load.
SET ROLE shop;
CREATE SCHEMA quorate;
SET search_path TO quorate;
CREATE TABLE _mirror (
    writer bigint NOT NULL, writer_pid int, written_at timestamptz,
    rebuilding boolean NOT NULL, types text[] NOT NULL, relations text[] NOT NULL);
INSERT INTO _mirror VALUES (1, NULL, NULL, false, '{document,order,payment,stock}',
    '{document,documents,order,order_items,orders,payment,payments,refunds,stock,stock_data}');
CREATE TABLE _cursors (
    part int PRIMARY KEY, cursor text NOT NULL, behind_ms bigint,
    in_snapshot boolean NOT NULL, updated_at timestamptz NOT NULL);
INSERT INTO _cursors SELECT generate_series(0, 2), 'snapshot', NULL, true, now();
CREATE TABLE document (
    id text PRIMARY KEY, part int NOT NULL, version bigint NOT NULL, updated_at timestamptz NOT NULL, data jsonb NOT NULL);
CREATE TABLE "order" (LIKE document INCLUDING ALL);
CREATE TABLE payment (LIKE document INCLUDING ALL);
CREATE TABLE stock_data (LIKE document INCLUDING ALL);

CREATE VIEW orders AS
SELECT id,
       data->>'number' AS number,
       data->>'status' AS status,
       data->>'payment_status' AS payment_status,
       data->>'fulfillment_status' AS fulfillment_status,
       data->>'customer_id' AS customer_id,
       data->>'email' AS email,
       data->'shipping_address'->>'country' AS shipping_country,
       data->>'currency' AS currency,
       (data->'subtotal'->>'amount')::bigint AS subtotal,
       (data->'total'->>'amount')::bigint AS total,
       (data->'refunded'->>'amount')::bigint AS refunded,
       data->>'payment_id' AS payment_id,
       data->'reason'->>'code' AS reason,
       data->'metadata' AS metadata,
       (data->>'created_at')::timestamptz AS created_at,
       (data->>'updated_at')::timestamptz AS updated_at,
       version,
       data
FROM "order";

CREATE VIEW order_items AS
SELECT o.id AS order_id,
       item.line::int AS line,
       item.data->>'sku' AS sku,
       item.data->>'name' AS name,
       (item.data->>'quantity')::bigint AS quantity,
       (item.data->>'unit_price')::bigint AS unit_price,
       (item.data->>'quantity')::bigint * (item.data->>'unit_price')::bigint AS amount,
       o.data->>'currency' AS currency,
       o.data->>'status' AS order_status,
       (o.data->>'created_at')::timestamptz AS created_at
FROM "order" AS o, jsonb_array_elements(o.data->'items') WITH ORDINALITY AS item (data, line);

CREATE VIEW payments AS
SELECT id,
       data->>'order_id' AS order_id,
       data->>'status' AS status,
       data->'amount'->>'currency' AS currency,
       (data->'amount'->>'amount')::bigint AS amount,
       (data->'captured'->>'amount')::bigint AS captured,
       (data->'refunded'->>'amount')::bigint AS refunded,
       data->>'payment_method' AS payment_method,
       data->>'gateway_reference' AS gateway_reference,
       data->>'reason' AS reason,
       data->'metadata' AS metadata,
       (data->>'created_at')::timestamptz AS created_at,
       (data->>'updated_at')::timestamptz AS updated_at,
       version,
       data
FROM payment;

CREATE VIEW refunds AS
SELECT refund.data->>'id' AS id,
       p.id AS payment_id,
       p.data->>'order_id' AS order_id,
       refund.data->>'status' AS status,
       refund.data->'amount'->>'currency' AS currency,
       (refund.data->'amount'->>'amount')::bigint AS amount,
       -- The order has the reason. The id of a repeated refund ends with a dash and a number.
       (SELECT asked.data->>'reason'
        FROM "order" AS o,
             jsonb_array_elements((o.data->'refunds') || (o.data->'returns') || (o.data->'cancellations')) AS asked (data)
        WHERE o.id = p.data->>'order_id' AND asked.data->>'id' = split_part(refund.data->>'id', '-', 1)) AS reason,
       refund.data->>'reason' AS error,
       (refund.data->>'created_at')::timestamptz AS created_at
FROM payment AS p, jsonb_array_elements(p.data->'refunds') AS refund (data);

CREATE VIEW stock AS
SELECT id,
       data->>'sku' AS sku,
       (data->>'on_hand')::bigint AS on_hand,
       (data->>'reserved')::bigint AS reserved,
       (data->>'available')::bigint AS available,
       (data->>'committed')::bigint AS committed,
       (data->>'backordered')::bigint AS backordered,
       (data->>'backorder_limit')::bigint AS backorder_limit,
       (data->>'unshipped')::bigint AS unshipped,
       coalesce((data->>'returned')::bigint, 0) AS returned,
       updated_at,
       version,
       data
FROM stock_data;

CREATE VIEW documents AS
SELECT split_part(id, ':', 1) AS collection,
       substr(id, strpos(id, ':') + 1) AS id,
       updated_at,
       version,
       data
FROM document;
